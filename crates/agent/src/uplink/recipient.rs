//! Gives the events of the uplink to the parts of an agent.

use super::{CallError, Recipient, UplinkEvent};
use crate::inbox::Message;
use crate::store_contact::StoreContact;
use crate::{claim, revocation};
use regrow_api::BoxFuture;
use regrow_client::keys::Folder;
use regrow_control::reconcile::Input;
use regrow_node::fence::Fence;
use tokio::sync::{mpsc, watch};

/// The recipient of a real agent.
pub(crate) struct LoopRecipient {
    pub(crate) inbox: mpsc::Sender<Message>,
    pub(crate) fence: Fence,
    pub(crate) contact: StoreContact,
    pub(crate) keys: Option<Folder>,
    /// Why there is no session, for the agent's start.
    pub(crate) failure: watch::Sender<Option<CallError>>,
}

impl Recipient for LoopRecipient {
    fn take(&mut self, event: UplinkEvent) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // The inbox closes only when the agent ends.
            match event {
                UplinkEvent::Snapshot(records, revision) => {
                    _ = self.inbox.send(Message::Reloaded(records, revision)).await
                }
                UplinkEvent::Changes(changes, revision) => {
                    _ = self.inbox.send(Message::Input(Input::Changed { changes, revision })).await;
                }
                UplinkEvent::Connected(control) => {
                    self.failure.send_replace(None);
                    tracing::info!("connected to the control node {control}");
                }
                UplinkEvent::Renewed(asked, lease) => {
                    claim::extend_fence(&self.fence, asked + lease);
                    self.contact.record_renewal(lease);
                }
                UplinkEvent::Revocations(list) => {
                    if let Some(Err(failure)) =
                        self.keys.as_ref().map(|keys| revocation::compare(keys, list.as_bytes()))
                    {
                        tracing::warn!("cannot install the list of revoked certificates: {failure}");
                    }
                }
                UplinkEvent::CutOff(error) => {
                    self.contact.record(Some(error.to_string()));
                    if self.failure.send_replace(Some(error.clone())).as_ref() != Some(&error) {
                        tracing::warn!("{error}; running instances are not affected");
                    }
                }
            }
        })
    }
}
