//! From the definition of one object to its record.

use crate::applied::Applied;
use crate::difference::Difference;
use regrow_model::definition::SpecFolder;
use regrow_model::desired::Source;
use regrow_model::key::Record;
use regrow_model::secret::Pins;
use regrow_model::{CauseId, Definition, Digest, Key, Kind, Name, Ref, Revision, Time, View, desired, spec};
use std::collections::BTreeMap;

impl Applied {
    /// Writes an object, unless it is so already.
    pub fn define(&mut self, view: &View, object: &Ref, definition: &Definition, cause: &CauseId, now: Time) {
        let writer = Writer { view, object, cause };
        let write = match definition {
            Definition::Service(spec) => writer.service(spec),
            Definition::Group { spec, folder, pinned } => writer.group(spec, folder, pinned.as_ref()),
            Definition::Machines { spec, root } => writer.machines(spec, root),
            Definition::Template { spec, folder, sources } => writer.template(spec, folder, sources),
            Definition::Job { spec, root } => writer.job(spec, root),
            Definition::Schedule(spec) => writer.schedule(spec, now),
            Definition::Route(spec) => writer.route(spec),
        };
        if let Some((difference, record)) = write {
            // A group that changes between instances and machines has another key.
            match (&record, view.definition(object)) {
                (Record::DesiredGroup(..), Some(Definition::Machines { .. }))
                | (Record::DesiredMachines(..), Some(Definition::Group { .. })) => self.undefine(view, object, cause),
                _ => {}
            }
            self.put(difference, record);
        }
    }

    /// Removes an object, if it is there.
    pub fn undefine(&mut self, view: &View, object: &Ref, cause: &CauseId) {
        let key = match object.kind {
            Kind::Service => Key::DesiredService,
            Kind::Group if view.machine_groups.contains_key(&object.name) => Key::DesiredMachines,
            Kind::Group => Key::DesiredGroup,
            Kind::Template => Key::DesiredTemplate,
            Kind::Job => Key::DesiredJob,
            Kind::Schedule => Key::DesiredSchedule,
            Kind::Route => Key::DesiredRoute,
            Kind::Deploy => Key::DesiredApp,
            Kind::Cluster | Kind::Node | Kind::Instance | Kind::Image | Kind::Secret | Kind::Pool | Kind::Cache => {
                return;
            }
        };
        let key = key(object.name.clone());
        if view.revision_of(&key) != Revision::ZERO {
            self.remove(object, key, cause);
        }
    }
}

/// What an image's name is pinned to for a group. It stays so for as long as the name does, whatever its tag means by now.
pub fn pinned<'a>(view: &'a View, group: &Name, image: &str) -> Option<&'a String> {
    view.groups.get(group).filter(|group| group.spec.image.as_deref() == Some(image))?.value.pinned.as_ref()
}

/// A group with an absolute `directory` runs in the same folder wherever the spec is applied from: no new version.
pub fn keep_folder(view: &View, name: &Name, definition: &mut Definition) {
    if let (Definition::Group { spec, folder, .. }, Some(old)) = (definition, view.groups.get(name))
        && spec.directory.as_ref().is_some_and(|directory| directory.starts_with('/'))
    {
        *folder = SpecFolder { root: old.root.clone(), real_root: old.real_root.clone() };
    }
}

/// What differs and the new record; `None` if nothing does.
type Write = Option<(Difference, Record)>;

struct Writer<'a> {
    view: &'a View,
    object: &'a Ref,
    cause: &'a CauseId,
}

impl Writer<'_> {
    fn service(self, spec: &spec::Service) -> Write {
        let Writer { view, object, cause } = self;
        let old = view.services.get(&object.name).map(|old| &old.spec);
        (old != Some(spec)).then(|| {
            let record = desired::Service { spec: spec.clone(), cause: cause.clone() };
            (Difference::between(object.clone(), old, spec), Record::DesiredService(object.name.clone(), record))
        })
    }

    fn route(self, spec: &spec::Route) -> Write {
        let Writer { view, object, cause } = self;
        let old = view.routes.get(&object.name).map(|old| &old.spec);
        (old != Some(spec)).then(|| {
            let record = Box::new(desired::Route { spec: spec.clone(), cause: cause.clone() });
            (Difference::between(object.clone(), old, spec), Record::DesiredRoute(object.name.clone(), record))
        })
    }

    fn group(self, spec: &spec::Group, folder: &SpecFolder, looked_up: Option<&String>) -> Write {
        let Writer { view, object, cause } = self;
        let old = view.groups.get(&object.name);
        let spec = with_size(view, old.map(|old| &*old.value), spec);
        let folder = (&folder.root, &folder.real_root);
        let pinned = spec.image.as_ref().and_then(|image| pinned(view, &object.name, image).or(looked_up)).cloned();
        let secrets = pins(view, spec.secrets().iter());
        let in_folder = old.filter(|old| (&old.root, &old.real_root) == folder);
        if in_folder.is_some_and(|old| old.spec == spec && old.pinned == pinned && old.secrets == secrets) {
            return None;
        }
        let (root, real_root, replace) = (folder.0.clone(), folder.1.clone(), old.map_or(0, |old| old.replace));
        let record = desired::Group { spec, root, real_root, pinned, replace, secrets, cause: cause.clone() };
        let difference = Difference::between(object.clone(), old.map(|old| &old.spec), &record.spec);
        let difference = difference.with("folder", old.map(|old| old.folder()), record.folder());
        Some((difference, Record::DesiredGroup(object.name.clone(), Box::new(record))))
    }

    fn machines(self, spec: &spec::MachineGroup, root: &str) -> Write {
        let Writer { view, object, cause } = self;
        let old = view.machine_groups.get(&object.name);
        // Only the file of a secret is looked for in the folder.
        old.is_none_or(|old| old.spec != *spec || old.root != root && spec.secret().is_some()).then(|| {
            let (root, replace) = (root.to_owned(), old.map_or(0, |old| old.replace));
            let record = desired::MachineGroup { spec: spec.clone(), root, replace, cause: cause.clone() };
            let difference = Difference::between(object.clone(), old.map(|old| &old.spec), spec);
            (difference, Record::DesiredMachines(object.name.clone(), Box::new(record)))
        })
    }

    fn template(self, spec: &spec::Template, folder: &SpecFolder, sources: &[Source]) -> Write {
        let Writer { view, object, cause } = self;
        let old = view.templates.get(&object.name);
        let in_folder = old.filter(|old| old.root == folder.root && old.real_root == folder.real_root);
        let secrets = pins(view, spec.secrets.values().map(|it| &it.secret));
        if in_folder.is_some_and(|old| old.spec == *spec && old.sources == sources && old.secrets == secrets) {
            return None;
        }
        let texts = |sources: &[Source]| -> BTreeMap<String, Digest> {
            sources.iter().map(|source| (source.name.clone(), Digest::of([source.text.as_bytes()]))).collect()
        };
        let was = old.map(|old| (&old.spec, texts(&old.sources)));
        let difference = Difference::between(object.clone(), was.as_ref(), &(spec, texts(sources)));
        let (SpecFolder { root, real_root }, sources) = (folder.clone(), sources.to_vec());
        let record = desired::Template { spec: spec.clone(), root, real_root, sources, secrets, cause: cause.clone() };
        let difference = difference.with("folder", old.map(|old| old.folder()), record.folder());
        Some((difference, Record::DesiredTemplate(object.name.clone(), Box::new(record))))
    }

    fn job(self, spec: &spec::Job, root: &str) -> Write {
        let Writer { view, object, cause } = self;
        let old = view.jobs.get(&object.name);
        old.is_none_or(|old| old.spec != *spec || old.root != root).then(|| {
            let difference = Difference::between(object.clone(), old.map(|old| &old.spec), spec);
            let difference = difference.with("folder", old.map(|old| old.root.as_str()), root);
            let record = desired::Job { spec: spec.clone(), root: root.to_owned(), cause: cause.clone() };
            (difference, Record::DesiredJob(object.name.clone(), Box::new(record)))
        })
    }

    fn schedule(self, spec: &spec::Schedule, now: Time) -> Write {
        let Writer { view, object, cause } = self;
        let old = view.schedules.get(&object.name).map(|old| &old.spec);
        (old != Some(spec)).then(|| {
            let record = Box::new(desired::Schedule { spec: spec.clone(), cause: cause.clone(), at: now });
            (Difference::between(object.clone(), old, spec), Record::DesiredSchedule(object.name.clone(), record))
        })
    }
}

/// The size of a group with `per_node` follows the number of nodes, and the group planner keeps it right.
fn with_size(view: &View, old: Option<&desired::Group>, spec: &spec::Group) -> spec::Group {
    let Some(per_node) = spec.placement.per_node else { return spec.clone() };
    let known = old.filter(|old| old.spec.placement == spec.placement).map(|old| old.spec.size);
    let nodes = u32::try_from(view.nodes.len()).unwrap_or(u32::MAX);
    let size = known.unwrap_or_else(|| per_node.saturating_mul(nodes));
    spec::Group { size, ..spec.clone() }
}

/// The newest versions of these secrets.
pub fn pins<'a>(view: &View, names: impl Iterator<Item = &'a Name>) -> Pins {
    names.map(|name| (name.clone(), view.secrets.get(name).map_or(0, |secret| secret.newest()))).collect()
}
