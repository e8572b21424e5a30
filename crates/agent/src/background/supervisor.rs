//! Starts, stops and restarts the bodies of background tasks.

use super::status::{Status, Statuses};
use super::task::Task;
use super::ticker::Ticker;
use crate::published::{Published, Role};
use crate::task::TaskSet;
use futures_util::FutureExt;
use regrow_backoff::Backoff;
use regrow_node::clock::now;
use std::panic::AssertUnwindSafe;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// The pause before the restart after a panic.
const RESTART: Backoff = Backoff::secs(1, 60);

/// The background tasks of an agent. They end when this is dropped.
pub(crate) struct Tasks {
    running: TaskSet,
    published: Published,
    pub(crate) statuses: Statuses,
}

impl Tasks {
    pub(crate) fn new(published: Published) -> Tasks {
        Tasks { running: TaskSet::new(), published, statuses: Statuses::default() }
    }

    pub(crate) fn start(&mut self, task: Task) {
        let status = watch::Sender::new(Status { is_leaders: task.is_leaders, ..Status::default() });
        self.statuses.add(task.name, status.subscribe());
        let Published { changes, other_changes, .. } = self.published.clone();
        let ticker = Ticker { schedule: task.schedule, changes, other_changes, status, woke: Instant::now() };
        self.running.spawn(supervise(task, self.published.role.clone(), ticker));
    }
}

async fn supervise(task: Task, mut roles: watch::Receiver<Role>, ticker: Ticker) {
    let mut panics_in_a_row = 0;
    while roles.has_changed().is_ok() {
        let (role, started) = (roles.borrow_and_update().clone(), Instant::now());
        let run = async {
            if let Some(body) = task.start(&role, ticker.clone()) {
                ticker.status.send_modify(|status| (status.is_running, status.error) = (true, None));
                body.await;
            }
            ticker.status.send_modify(|status| status.is_running = false);
            std::future::pending::<()>().await;
        };
        let outdated = async {
            // When the reconciler's loop has ended, a node's own tasks go on until the agent exits: logs are still shipped.
            if roles.wait_for(|new| !task.is_unaffected(&role, new)).await.is_err() && !task.is_leaders {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            () = outdated => continue,
            _ = AssertUnwindSafe(run).catch_unwind() => {}
        }
        panics_in_a_row = if started.elapsed() > RESTART.max { 1 } else { panics_in_a_row + 1 };
        let pause = RESTART.after(panics_in_a_row);
        tracing::error!("task {} panicked, and restarts in {pause:?}", task.name);
        ticker.status.send_modify(|status| (status.panics, status.last_panic) = (status.panics + 1, Some(now())));
        sleep(pause).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::published::Publisher;
    use regrow_control::doctor::Severity;
    use regrow_control::metrics::Page;
    use std::time::Duration;
    use tokio::sync::{mpsc, oneshot};

    #[tokio::test]
    async fn a_task_that_panics_is_restarted_and_reported() {
        let (publisher, (started, mut starts)) = (Publisher::default(), mpsc::unbounded_channel());
        let (mut tasks, count) = (Tasks::new(publisher.subscribe()), watch::Sender::new(0));
        tasks.start(Task::new("fragile", (started, count), async |(started, count), ticker: Ticker| {
            count.send_modify(|count| *count += 1);
            assert!(*count.borrow() > 1, "the first start fails");
            ticker.report(&Err::<(), _>("the disk is full"));
            ticker.ran();
            started.send(*count.borrow()).expect("the test listens");
            std::future::pending().await
        }));

        assert_eq!(starts.recv().await, Some(2));
        let [finding] = &tasks.statuses.findings(now())[..] else { panic!("one task") };
        assert_eq!(finding.severity, Severity::Problem);
        assert!(finding.text.starts_with("task fragile panicked "), "{finding:?}");
        let later = tasks.statuses.findings(now().after(Duration::from_secs(3_600)));
        assert_eq!(later[0].text, "task fragile failed in its last run: the disk is full");
        let mut page = Page::default();
        tasks.statuses.write(&mut page);
        let page = page.into_text();
        for line in ["panics_total{task=\"fragile\"} 1", "failing{task=\"fragile\"} 1", "seconds{task=\"fragile\"} 1"] {
            assert!(page.contains(line), "{line}: {page}");
        }
    }

    #[tokio::test]
    async fn a_task_that_ignores_instances_wakes_only_for_other_changes() {
        let (publisher, (woken, mut wakes)) = (Publisher::default(), mpsc::unbounded_channel());
        let mut tasks = Tasks::new(publisher.subscribe());
        let body = async |woken: mpsc::UnboundedSender<()>, mut ticker: Ticker| loop {
            woken.send(()).expect("the test listens");
            ticker.ignore_instances(true);
            ticker.tick().await;
        };
        tasks.start(Task::new("quiet", woken, body).every(Duration::MAX).on_change(Duration::ZERO));
        wakes.recv().await.expect("it starts");

        publisher.changes.send_replace(());
        sleep(Duration::from_millis(50)).await;
        assert!(wakes.is_empty());
        publisher.other_changes.send_replace(());
        wakes.recv().await.expect("it wakes");
    }

    #[tokio::test]
    async fn a_task_of_the_leader_follows_the_leadership_and_wakes_on_change() {
        let (publisher, (woken, mut wakes)) = (Publisher::default(), mpsc::unbounded_channel());
        let mut tasks = Tasks::new(publisher.subscribe());
        let body = async |woken: mpsc::UnboundedSender<oneshot::Receiver<()>>, mut ticker: Ticker| loop {
            let (_until_stopped, stopped) = oneshot::channel();
            woken.send(stopped).expect("the test listens");
            ticker.tick().await;
        };
        tasks.start(Task::new("leader", woken, body).on_leader().every(Duration::MAX).on_change(Duration::ZERO));
        tokio::task::yield_now().await;
        assert!(wakes.is_empty());

        publisher.role.send_modify(|role| role.leads = true);
        wakes.recv().await.expect("it starts");
        publisher.changes.send_replace(());
        let stopped = wakes.recv().await.expect("it wakes");
        publisher.role.send_modify(|role| role.leads = false);
        assert!(stopped.await.is_err());
        assert!(wakes.is_empty());
    }
}
