//! What the turn of a group reads besides its own records and those of the nodes that it has instances on.

use regrow_model::plan::Rule;
use regrow_model::{Held, Kind, Name, spec};
use std::collections::BTreeSet;

/// Records that only some turns read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// The records of any node.
    Nodes,
    /// The nodes, memory, processors and ports that are free.
    Room,
    /// What templates and proxies have loaded.
    Pools,
    /// The states and releases of deploys.
    Deploys,
    /// The registered endpoints of any service.
    Registry,
    /// The spec and the status of another group.
    Group(Name),
    /// The instances of another group.
    Instances(Name),
    /// The endpoints of a service.
    Service(Name),
}

/// The topics of a turn without actions, as far as they follow from the spec and from what the turn waits for.
pub(super) fn of(spec: Option<&spec::Group>, held: &[Held], is_deferred: bool) -> BTreeSet<Topic> {
    let after = |kind| {
        spec.into_iter().flat_map(|spec| &spec.after).filter(move |it| it.kind == kind).map(|it| it.name.clone())
    };
    let mut topics: BTreeSet<Topic> = after(Kind::Group).map(Topic::Group).collect();
    topics.extend(spec.filter(|spec| spec.placement.per_node.is_some() || spec.at_most_one).map(|_| Topic::Nodes));
    topics.extend(spec.and_then(|spec| spec.update.canary).map(|_| Topic::Deploys));
    let mut waits_to_start = is_deferred;
    for held in held {
        match held.rule {
            Rule::After => waits_to_start = true,
            Rule::Placement | Rule::Data => {
                waits_to_start = true;
                topics.insert(Topic::Room);
            }
            Rule::Drain => topics.extend([Topic::Pools, Topic::Nodes]),
            Rule::SecondSource
            | Rule::MinHealthy
            | Rule::Pause
            | Rule::Backoff
            | Rule::KnownBad
            | Rule::Image
            | Rule::UnknownRecord => {}
            // The rules of other planners.
            Rule::Budget | Rule::Freeze | Rule::Quarantine | Rule::Guard | Rule::Wave => {}
        }
    }
    // Also when all of `after` is ready: it may fail again before the group has begun.
    if waits_to_start {
        topics.extend(after(Kind::Group).map(Topic::Instances));
        topics.extend(after(Kind::Service).flat_map(|name| [Topic::Service(name), Topic::Registry, Topic::Nodes]));
        topics.extend(after(Kind::Template).map(|_| Topic::Pools));
    }
    topics
}
