//! Which plans a record concerns.

use regrow_model::{InstanceId, Key, Name, Resources, View};
use regrow_scheduler::group::{self, Topic};

/// The cached plans that depend on a record. It is taken before and after a change: if the two differ, the change also
/// concerns other groups.
#[derive(Debug, PartialEq)]
pub(super) enum Scope {
    /// No cached plan reads it.
    Nothing,
    /// A record of an instance.
    Slot {
        id: InstanceId,
        /// The node that the record names.
        node: Option<Name>,
        /// The service of an endpoint.
        service: Option<Name>,
        place: Option<Place>,
    },
    /// A record of a group as a whole.
    Group(Name, Option<Footprint>),
    /// A record of a node.
    Node(Name),
    /// Only the groups that have this topic read it.
    Topic(Topic),
    /// No group reads it, but other planners may.
    NoGroup,
    /// Any plan may read it.
    Everything,
}

/// What other groups see of a slot. A restart does not change it.
#[derive(Debug, PartialEq)]
pub(super) struct Place {
    pub(super) node: Name,
    pub(super) address: String,
    port: u16,
    is_parked: bool,
    delays_leave: bool,
}

/// The parts of a group's spec on which the placement and the names of other groups depend.
#[derive(Debug, PartialEq)]
pub(super) struct Footprint {
    reserved: Resources,
    expected: Resources,
    is_per_node: bool,
    names: regrow_model::Digest,
}

impl Scope {
    pub(super) fn of(view: &View, key: &Key) -> Scope {
        let slot = |id: &InstanceId, node: Option<&Name>, service: Option<&Name>| Scope::Slot {
            id: id.clone(),
            node: node.cloned(),
            service: service.cloned(),
            place: Place::of(view, id),
        };
        match key {
            Key::Event(_) | Key::Service(_) | Key::Listing(_) | Key::Query(_) => Scope::Nothing,
            Key::Assignment(id) => slot(id, view.assignments.get(id).map(|it| &it.node), None),
            Key::Instance(id) => slot(id, view.instances.get(id).map(|it| &it.node), None),
            // A slot of a lost node names its newest backup, which can be that of a group with the same data.
            Key::DataBackup(id) => match view.data.get(id) {
                Some(data) if !view.nodes.contains_key(&data.node) => Scope::Everything,
                Some(_) | None => Scope::NoGroup,
            },
            Key::Data(id) => slot(id, None, None),
            Key::Endpoint(service, id) => {
                let endpoint = view.endpoints.get(service).and_then(|all| all.get(id));
                slot(id, endpoint.map(|it| &it.node), Some(service))
            }
            Key::DesiredGroup(name)
            | Key::Group(name)
            | Key::Governor(name)
            | Key::DesiredMachines(name)
            | Key::Machines(name) => Scope::Group(name.clone(), Footprint::of(view, name)),
            // Without any node, no instance counts as misplaced.
            Key::Node(_) if view.nodes.is_empty() => Scope::Everything,
            Key::Node(node)
            | Key::Member(node)
            | Key::DesiredNode(node)
            | Key::Condition(node)
            | Key::Images(node)
            | Key::Tunnel(node) => Scope::Node(node.clone()),
            Key::Template(..) | Key::Proxy(_) => Scope::Topic(Topic::Pools),
            Key::Registration(..) | Key::RegisteredNode(_) => Scope::Topic(Topic::Registry),
            Key::DesiredApp(_) | Key::App(_) | Key::Release(..) | Key::Commit(..) => Scope::Topic(Topic::Deploys),
            Key::DesiredSchedule(_)
            | Key::StoreMembers
            | Key::StoreMember(_)
            | Key::Notice(_)
            | Key::Pool(_)
            | Key::Backup(_)
            | Key::ClusterBackups
            | Key::Database(_)
            | Key::RecoveryKey
            | Key::Checkout(..)
            | Key::Certificate(_)
            | Key::DnsName(_)
            | Key::ProxyKeys
            | Key::Keyring
            | Key::DesiredWorker(_)
            | Key::Session(_)
            | Key::NodeKeys(_) => Scope::NoGroup,
            // The first active one changes the names in all containers.
            Key::DesiredTunnel(_) => Scope::Everything,
            // This is right for any record, and slow only for one that changes often.
            _ => Scope::Everything,
        }
    }

    pub(super) fn place(&self) -> Option<&Place> {
        let Scope::Slot { place, .. } = self else { return None };
        place.as_ref()
    }
}

impl Place {
    fn of(view: &View, id: &InstanceId) -> Option<Place> {
        let assignment = view.assignments.get(id)?;
        Some(Place {
            node: assignment.node.clone(),
            address: assignment.address.clone(),
            port: assignment.port,
            is_parked: view.is_parked(id, assignment),
            delays_leave: group::delays_leave(view, id),
        })
    }
}

impl Footprint {
    fn of(view: &View, group: &Name) -> Option<Footprint> {
        let spec = &view.groups.get(group)?.spec;
        Some(Footprint {
            reserved: spec.reserved(),
            expected: spec.expected(),
            is_per_node: spec.placement.per_node.is_some(),
            names: regrow_scheduler::network::footprint(spec),
        })
    }
}
