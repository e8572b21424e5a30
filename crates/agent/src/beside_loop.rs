//! Reports and dry runs work on a snapshot, beside the loop: any reader can ask for them, and repairs must not wait.

use super::Agent;
use regrow_api::AgentError;
use regrow_control::reconcile::{Reconciler, Snapshot};
use tokio::sync::Semaphore;

/// One of each kind runs at a time, so that `status` never waits for somebody's plan.
static REPORT: Semaphore = Semaphore::const_new(1);
static DRY_RUN: Semaphore = Semaphore::const_new(1);

impl Agent {
    /// Computes something whose cost follows the size of the cluster.
    pub async fn report<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Snapshot) -> T + Send + 'static,
    ) -> Result<T, AgentError> {
        self.in_turn(&REPORT, work).await
    }

    /// Computes something that plans or renders, and so may take seconds.
    pub async fn dry_run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Snapshot) -> T + Send + 'static,
    ) -> Result<T, AgentError> {
        self.in_turn(&DRY_RUN, |snapshot| {
            regrow_node::allocator::trim();
            work(snapshot)
        })
        .await
    }

    async fn in_turn<T: Send + 'static>(
        &self,
        turns: &'static Semaphore,
        work: impl FnOnce(&Snapshot) -> T + Send + 'static,
    ) -> Result<T, AgentError> {
        let turn = turns.acquire().await;
        let snapshot = self.inspect(Reconciler::snapshot).await?;
        let result = tokio::task::spawn_blocking(move || {
            // The work goes on when its caller has gone, so it keeps the turn.
            let _turn = turn;
            work(&snapshot)
        });
        result.await.map_err(|error| AgentError::Unavailable(format!("the agent failed to answer: {error}")))
    }
}
