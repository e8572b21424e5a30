//! Refuses a change after which the instances of an app would write to one path on several nodes, so that each sees a part
//! of the uploads. A `placement`, or a variable in the path, shows that the author has thought of it.

use super::deploy::Deploy;
use regrow_model::app::Release;
use regrow_model::data::names_file;
use regrow_model::spec::Group;
use regrow_model::{Definition, Kind, Name, Ref};
use regrow_scheduler::proxies::has_domain;
use std::collections::{BTreeMap, BTreeSet};

/// Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error(
    "group/{group} would not share {path} with the instances on other nodes\n  \
     run one instance, or give each group with that path the same `placement: {{nodes: [NODE]}}`"
)]
pub struct SplitData {
    group: Name,
    path: String,
}

type Groups = BTreeMap<Name, Group>;

impl Deploy<'_> {
    /// A rollback is never held up by this.
    pub(super) fn check_splits(self, release: &Release) -> Result<(), SplitData> {
        if self.is_going_back() || self.state.back.is_some() {
            return Ok(());
        }
        self.check_new_splits(&self.groups_with_data(release), release)
    }

    /// The same for a new size of one group.
    pub(super) fn check_size_splits_nothing(self, group: &Name, size: u32) -> Result<(), SplitData> {
        let mut groups = self.groups_with_data(self.current());
        groups.entry(group.clone()).and_modify(|group| group.size = size);
        self.check_new_splits(&groups, self.current())
    }

    /// Data that is split already does not block a release, which may be the repair of something else.
    fn check_new_splits(self, groups: &Groups, release: &Release) -> Result<(), SplitData> {
        let known = splits(&self.groups_with_data(self.current()), self.current());
        let new = splits(groups, release).into_iter().find(|split| !known.contains(split));
        new.filter(|_| self.view.nodes.len() > 1).map_or(Ok(()), Err)
    }

    /// With the sizes that they were scaled to.
    fn groups_with_data(self, release: &Release) -> Groups {
        let with_data = release.own_groups().filter(|(_, group)| group.has_data() && !group.once);
        let sized = with_data.filter_map(|(name, _)| {
            let object = Ref::new(Kind::Group, name);
            match self.sized(&object, &release.get(&object)?.definition).into_owned() {
                Definition::Group { spec, .. } => Some((name.clone(), *spec)),
                _ => None,
            }
        });
        sized.collect()
    }
}

/// Several instances without a domain are taken for a database, which replicates its folders itself.
fn splits(groups: &Groups, release: &Release) -> BTreeSet<SplitData> {
    let mut found = BTreeSet::new();
    for (name, group) in groups.iter().filter(|(_, group)| group.placement.is_default()) {
        let has_visitors = has_domain(release.routes().map(|(_, route)| route), group);
        let others = Vec::from_iter(groups.iter().filter(|(other, _)| *other != name).flat_map(|(_, it)| paths(it)));
        let is_split = |path: &&String| others.contains(path) || group.size > 1 && (has_visitors || names_file(path));
        found.extend(paths(group).filter(is_split).map(|path| SplitData { group: name.clone(), path: path.clone() }));
    }
    found
}

/// Those that are the same for all its instances.
fn paths(group: &Group) -> impl Iterator<Item = &String> {
    let volumes = group.volumes.iter().filter(|volume| volume.is_data()).map(|volume| &volume.source);
    group.data.iter().chain(volumes).filter(|path| !path.contains("${"))
}
