//! Keeps the catalog in step with the view, inside the agent's loop.

use regrow_api::registry::Catalogs;
use regrow_control::features::registry::{Catalog, Stale};
use regrow_control::reconcile::{Input, Reconciler};
use regrow_model::{Key, Revision, Time};
use std::sync::Arc;
use tokio::sync::watch;

/// See the module.
pub(crate) struct Publisher {
    catalog: watch::Sender<Arc<Catalog>>,
    revision: watch::Sender<Revision>,
    leads: watch::Sender<bool>,
    stale: Stale,
}

/// What the loop publishes.
pub(crate) struct Published {
    pub(super) catalogs: Catalogs,
    /// The catalog has every change up to this revision.
    pub(super) revision: watch::Receiver<Revision>,
    pub(super) leads: watch::Receiver<bool>,
}

impl Publisher {
    pub(crate) fn new(reconciler: &Reconciler) -> Publisher {
        Publisher {
            catalog: watch::Sender::new(Arc::new(Catalog::of(reconciler.view()))),
            revision: watch::Sender::new(reconciler.view().revision),
            leads: watch::Sender::new(reconciler.leads()),
            stale: Stale::default(),
        }
    }

    pub(crate) fn subscribe(&self) -> Published {
        Published {
            catalogs: self.catalog.subscribe(),
            revision: self.revision.subscribe(),
            leads: self.leads.subscribe(),
        }
    }

    /// Gives the reconciler an input, and notes what that outdates.
    pub(crate) fn feed(&mut self, reconciler: &mut Reconciler, input: Input, now: Time) {
        let changes = if let Input::Changed { changes, .. } = &input { &changes[..] } else { &[] };
        let keys: Vec<Key> = changes.iter().filter_map(|change| Key::parse(&change.key)).collect();
        keys.iter().for_each(|key| self.stale.note(reconciler.view(), key));
        reconciler.input(input, now);
        keys.iter().for_each(|key| self.stale.note(reconciler.view(), key));
    }

    /// Publishes what has changed since the last call.
    pub(crate) fn publish(&mut self, reconciler: &Reconciler) {
        let (view, stale) = (reconciler.view(), std::mem::take(&mut self.stale));
        let is_restored = view.revision < *self.revision.borrow();
        let next = if is_restored { Some(Catalog::of(view)) } else { self.catalog.borrow().updated(view, stale) };
        if let Some(next) = next {
            self.catalog.send_replace(Arc::new(next));
        }
        set(&self.revision, view.revision);
        set(&self.leads, reconciler.leads());
    }
}

fn set<T: Copy + PartialEq>(channel: &watch::Sender<T>, value: T) {
    channel.send_if_modified(|old| std::mem::replace(old, value) != value);
}
