//! The index from an object to its app.

use super::App;
use crate::key::Record;
use crate::{Key, Name, Ref, View};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Follows [`App::owns`] for all apps of a view.
#[derive(Clone, Debug, Default)]
pub struct Owners {
    /// The records of a transaction arrive one by one, so an object that changes hands has two apps in between.
    by_object: BTreeMap<Ref, BTreeSet<Name>>,
    by_app: BTreeMap<Name, BTreeSet<Ref>>,
}

impl Owners {
    pub(super) fn of(&self, object: &Ref) -> Option<&Name> {
        self.by_object.get(object)?.first()
    }

    /// The app whose objects depend on a record.
    pub(crate) fn concerned_by_put(record: &Record) -> Option<Name> {
        match record {
            Record::DesiredApp(app, _) | Record::App(app, _) | Record::Release(app, ..) => Some(app.clone()),
            _ => None,
        }
    }

    pub(crate) fn concerned_by_delete(key: &Key) -> Option<&Name> {
        match key {
            Key::DesiredApp(app) | Key::App(app) | Key::Release(app, _) => Some(app),
            _ => None,
        }
    }

    /// Reads the objects of one app again.
    pub(crate) fn update(view: &mut View, name: &Name) {
        let owned = |app: App<'_>| app.objects().filter(|object| app.owns(object)).cloned().collect();
        let objects: Option<BTreeSet<Ref>> = App::of(view, name).map(owned);
        if view.owners.by_app.get(name) == objects.as_ref() {
            return;
        }
        let index = Arc::make_mut(&mut view.owners);
        index.remove(name);
        let Some(objects) = objects else { return };
        for object in &objects {
            index.by_object.entry(object.clone()).or_default().insert(name.clone());
        }
        index.by_app.insert(name.clone(), objects);
    }

    fn remove(&mut self, app: &Name) {
        for object in self.by_app.remove(app).unwrap_or_default() {
            let Some(apps) = self.by_object.get_mut(&object) else { continue };
            apps.remove(app);
            if apps.is_empty() {
                self.by_object.remove(&object);
            }
        }
    }
}
