//! Messages to the reconciler's loop.

use crate::task::spawn;
use crate::workers::FeedRequest;
use regrow_control::reconcile::{Answer, Command, CommandError, Input, Reconciler};
use regrow_model::desired::NodeGoal;
use regrow_model::{Name, Revision};
use regrow_plan::StoreChange;
use tokio::sync::{mpsc, oneshot};

/// A message to the reconciler's loop.
pub(crate) enum Message {
    /// For the reconciler.
    Input(Input),
    /// The whole content of the store, after changes were missed.
    Reloaded(Vec<StoreChange>, Revision),
    /// A command, and who wants the answer.
    Ask(Box<Command>, oneshot::Sender<Result<Answer, CommandError>>),
    /// Reads from the reconciler.
    Look(Box<dyn FnOnce(&Reconciler) + Send>),
    /// Is answered when the loop has published next.
    AfterPublishing(oneshot::Sender<()>),
    /// Changes the feed of a worker.
    Feed(Name, Box<FeedRequest>),
    /// Ends the loop; instances keep running.
    Leave,
}

impl Message {
    /// A stop of this node that nobody waits for.
    pub(crate) fn stop(node: &Name) -> Message {
        let command = Command::NodeGoal { node: node.clone(), goal: Some(NodeGoal::Stop), why: None };
        Message::Ask(Box::new(command), oneshot::channel().0)
    }

    /// A halt that nobody waits for.
    pub(crate) fn halt() -> Message {
        Message::Ask(Box::new(Command::Halt), oneshot::channel().0)
    }
}

/// Messages waiting for the loop; a full inbox holds its senders up.
pub(super) const INBOX: usize = 4_096;

/// How an agent ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// Everything was stopped, in order.
    Halted,
    /// The node has left the cluster: its instances have moved to other nodes, or stopped.
    Removed,
    /// Instances go on.
    Left,
}

/// Starts a task that feeds the loop. It cannot be restarted without missing inputs, so its panic ends the agent.
pub(crate) fn spawn_essential(inbox: &mpsc::Sender<Message>, task: impl Future<Output = ()> + Send + 'static) {
    let (task, inbox) = (spawn(task), inbox.clone());
    spawn(async move {
        if task.await.is_err_and(|error| error.is_panic()) {
            tracing::error!(
                "a task that the agent cannot do without has panicked; the agent ends, and its instances keep running"
            );
            let _ = inbox.send(Message::Leave).await;
        }
    });
}
