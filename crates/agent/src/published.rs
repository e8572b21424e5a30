//! The state that the reconciler's loop publishes, so that APIs and tasks need not ask it.

use crate::workers::Outboxes;
use regrow_control::metrics::HealthyCount;
use regrow_control::reconcile::{Input, Overlay, Reconciler};
use regrow_model::desired::Cluster;
use regrow_model::{Key, Revision, Time, View};
use regrow_scheduler::registry::{Catalog, Stale};
use regrow_sys::lock;
use std::sync::{Arc, Mutex};
use tokio::sync::{oneshot, watch};

/// The leadership and the spec, which decide the background tasks that run.
#[derive(Clone, Default)]
pub struct Role {
    pub leads: bool,
    /// `None`: no spec was applied.
    pub cluster: Option<Arc<Cluster>>,
}

/// The loop's side.
#[derive(Default)]
pub(crate) struct Publisher {
    catalog: watch::Sender<Arc<Catalog>>,
    revision: watch::Sender<Revision>,
    pub(crate) role: watch::Sender<Role>,
    pub(crate) changes: watch::Sender<()>,
    pub(crate) other_changes: watch::Sender<()>,
    /// The outdated parts of the catalog; `None`: there is no catalog yet.
    stale: Option<Stale>,
    /// The facts in the catalog that the store lacks.
    overlay: Overlay,
    healthy: Arc<Mutex<HealthyCount>>,
    was_fed: bool,
    has_other_changes: bool,
    /// Callers who wait for the next publication.
    pub(crate) waiting: Vec<oneshot::Sender<()>>,
    pub(crate) workers: Outboxes,
}

/// The side of the readers. The channels close when the loop ends.
#[derive(Clone)]
pub struct Published {
    /// The services and their endpoints.
    pub catalogs: watch::Receiver<Arc<Catalog>>,
    /// The view, the catalog and the outboxes of workers have every change up to this revision.
    pub revision: watch::Receiver<Revision>,
    pub role: watch::Receiver<Role>,
    pub changes: watch::Receiver<()>,
    /// Those `changes` that concern more than instances.
    pub other_changes: watch::Receiver<()>,
    pub(crate) healthy: Arc<Mutex<HealthyCount>>,
}

impl Publisher {
    pub(crate) fn subscribe(&self) -> Published {
        Published {
            catalogs: self.catalog.subscribe(),
            revision: self.revision.subscribe(),
            role: self.role.subscribe(),
            changes: self.changes.subscribe(),
            other_changes: self.other_changes.subscribe(),
            healthy: self.healthy.clone(),
        }
    }

    /// Gives the reconciler an input, and notes what that outdates.
    pub(crate) fn feed(&mut self, reconciler: &mut Reconciler, input: Input, now: Time) {
        let changes = if let Input::Changed { changes, .. } = &input { &changes[..] } else { &[] };
        let keys: Vec<Key> = changes.iter().filter_map(|change| Key::parse(&change.key)).collect();
        let is_from_store = matches!(input, Input::Changed { .. } | Input::Committed { .. });
        self.has_other_changes |=
            !is_from_store || keys.iter().filter(|key| is_of_instances(key)).count() < changes.len();
        let stale = self.stale.as_mut().expect("the first view is published before the first input");
        self.workers.feeds.note_user_keys(changes);
        let mut note = |view: &View| {
            for key in &keys {
                stale.note(view, key);
                self.workers.feeds.note(view, key);
            }
        };
        note(reconciler.view());
        reconciler.input(input, now);
        note(reconciler.view());
        let mut healthy = lock(&self.healthy);
        keys.iter().for_each(|key| healthy.note(reconciler.view(), key));
        self.was_fed = true;
    }

    /// Publishes what has changed since the last call.
    pub(crate) fn publish(&mut self, reconciler: &Reconciler) {
        let view = reconciler.view();
        let is_restored = view.revision < *self.revision.borrow();
        let overlay = reconciler.overlay();
        let is_same = std::mem::replace(&mut self.overlay, overlay) == self.overlay;
        let next = match self.stale.replace(Stale::default()) {
            Some(_) if !self.overlay.is_empty() && is_same && view.revision == *self.revision.borrow() => None,
            _ if !self.overlay.is_empty() || !is_same => Some(Catalog::of(&reconciler.local_view())),
            Some(stale) if !is_restored => self.catalog.borrow().updated(view, stale),
            _ => Some(Catalog::of(view)),
        };
        if let Some(next) = next {
            self.catalog.send_replace(Arc::new(next));
        }
        // Before the revision: a reply to a worker names that as delivered.
        self.workers.flush(view);
        self.revision.send_if_modified(|old| std::mem::replace(old, view.revision) != view.revision);
        let role = Role { leads: reconciler.leads(), cluster: view.cluster.as_ref().map(|it| it.value.clone()) };
        let identity = |role: &Role| (role.leads, role.cluster.as_ref().map(Arc::as_ptr));
        self.role.send_if_modified(|old| identity(&std::mem::replace(old, role)) != identity(old));
        if std::mem::take(&mut self.was_fed) {
            self.changes.send_replace(());
        }
        if std::mem::take(&mut self.has_other_changes) {
            self.other_changes.send_replace(());
        }
        self.waiting.drain(..).for_each(|sender| _ = sender.send(()));
    }
}

/// Whether it is among the records that each start and exit writes.
fn is_of_instances(key: &Key) -> bool {
    matches!(key, Key::Assignment(_) | Key::Instance(_) | Key::Endpoint(..) | Key::Service(_) | Key::Event(_))
}
