//! What an etcd cluster needs when its files have reached the quota.

use super::{Remote, endpoints::Kind, maintenance, revision};
use crate::{
    Result, Revision,
    proto::{
        RequestInfo,
        etcdserverpb::{self as pb, alarm_request::AlarmAction},
    },
};

impl Remote {
    /// The revision of a cluster that refuses writes for lack of space; `None` if it takes them.
    ///
    /// # Errors
    /// `Unavailable`, and those of who may ask.
    pub async fn out_of_space_at(&self) -> Result<Option<Revision>> {
        // A question for the alarms themselves would be written to the log of every member.
        let call = |way| async move { maintenance(way).status(pb::StatusRequest {}).await };
        let status = self.0.call(Kind::Read, RequestInfo::default(), call).await?;
        Ok(status.errors.iter().any(|alarm| alarm.contains("NOSPACE")).then(|| revision(status.header)))
    }

    /// Lets the member that is asked give back the space that it does not use. It answers nothing else meanwhile.
    ///
    /// # Errors
    /// `Unavailable`, and those of who may ask.
    pub async fn defragment(&self) -> Result<()> {
        let call = |way| async move { maintenance(way).defragment(pb::DefragmentRequest {}).await };
        self.0.call(Kind::Write, RequestInfo::default(), call).await.map(drop)
    }

    /// Ends the alarms for lack of space, during which the cluster takes no writes. Other alarms stay.
    ///
    /// # Errors
    /// `Unavailable`, and those of who may ask.
    pub async fn disarm_no_space(&self) -> Result<()> {
        for raised in self.alarm(AlarmAction::Get, 0).await? {
            if raised.alarm() == pb::AlarmType::Nospace {
                self.alarm(AlarmAction::Deactivate, raised.member_id).await?;
            }
        }
        Ok(())
    }

    async fn alarm(&self, action: AlarmAction, member_id: u64) -> Result<Vec<pb::AlarmMember>> {
        let request = pb::AlarmRequest { action: action.into(), member_id, alarm: pb::AlarmType::Nospace.into() };
        let call = |way| async move { maintenance(way).alarm(request).await };
        Ok(self.0.call(Kind::Read, RequestInfo::default(), call).await?.alarms)
    }
}
