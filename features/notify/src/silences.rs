//! The backend of `regrow notify silence`.

use crate::Notifier;
use crate::api::SilenceRequest;
use crate::decide::{Silence, Silences};
use regrow_agent::json_key::JsonKey;
use regrow_api::AgentError;
use regrow_model::{Kind, Ref};
use regrow_node::clock::now;

const KEY: &str = "/regrow/silences";
/// A change is tried again when another has come between its read and its write.
const ATTEMPTS_MAX: usize = 100;

impl Notifier {
    pub(crate) async fn read_silences(&self) -> Result<(JsonKey, Silences), AgentError> {
        let (key, silences) = JsonKey::read(&self.agent.store, KEY.to_owned()).await.map_err(unavailable)?;
        Ok((key, silences.unwrap_or_default()))
    }

    /// Errors: `NotFound`, there is no such object; `Usage`, it exceeds a limit; `Refused`, a node would ignore it.
    pub(crate) async fn silence(&self, request: SilenceRequest, by: String) -> Result<Silence, AgentError> {
        let SilenceRequest { object, length, reason } = request;
        if let Some(id) = object.instance_id() {
            return Err(AgentError::Usage(format!(
                "the instances of a group share their incident: silence group/{}",
                id.group
            )));
        }
        self.check_exists(&object).await?;
        let start = now();
        let silence = Silence { object, until: start.after(length.0), by, reason };
        self.change_silences(|all| all.add(silence.clone(), start).map_err(AgentError::Usage)).await?;
        Ok(silence)
    }

    /// Errors: `NotFound`, the object has no silence.
    pub(crate) async fn unsilence(&self, object: Ref) -> Result<Silence, AgentError> {
        let unknown = || AgentError::NotFound(format!("{object} has no silence: `regrow notify silences` lists them"));
        self.change_silences(|all| all.remove(&object, now()).ok_or_else(unknown)).await
    }

    /// A silence with a typo would let the pager ring.
    async fn check_exists(&self, object: &Ref) -> Result<(), AgentError> {
        if object.kind != Kind::Cluster {
            return self.agent.explain(object.clone()).await.map(drop);
        }
        let own =
            self.agent.inspect(|it| it.view().cluster.as_ref().map(|it| Ref::new(Kind::Cluster, &it.name))).await?;
        let unknown =
            || AgentError::NotFound(format!("this is not {object}: `regrow status` shows the cluster's name"));
        own.filter(|own| own == object).map(drop).ok_or_else(unknown)
    }

    async fn change_silences<T>(
        &self,
        change: impl Fn(&mut Silences) -> Result<T, AgentError>,
    ) -> Result<T, AgentError> {
        for _ in 0..ATTEMPTS_MAX {
            let (mut key, mut silences) = self.read_silences().await?;
            let result = change(&mut silences)?;
            if key.write(&silences).await.map_err(unavailable)? {
                return Ok(result);
            }
        }
        Err(unavailable("others are changing the silences; try again"))
    }
}

fn unavailable(why: impl ToString) -> AgentError {
    AgentError::Unavailable(why.to_string())
}
