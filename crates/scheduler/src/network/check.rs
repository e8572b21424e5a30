//! Refuses names that lead nowhere, and changes of the private network that would cut instances off.

use super::links::Addresses;
use regrow_model::app::{Release, owner, stays};
use regrow_model::limits::NAMED_INSTANCES_MAX;
use regrow_model::spec::{AddressRange, Group, LinkVariable, NodeNetwork};
use regrow_model::{Definition, InstanceId, Kind, Name, Ref, View};
use regrow_plan::Resolved;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

/// Why a spec is refused. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum NetworkError {
    #[error("{caller} has `{variable}`, but {why}")]
    Variable { caller: Ref, variable: LinkVariable, why: String },
    #[error("`network.range` {range} contains {address}, the address of node {node}; choose another range")]
    RangeHasNode { range: AddressRange, node: Name, address: Ipv4Addr },
    #[error("`network.range` {range} has too few addresses for {nodes} nodes; choose a larger one")]
    RangeTooSmall { range: AddressRange, nodes: usize },
    #[error(
        "the private network uses {0}; to change `network.range`, apply `private: false` first, and wait until `regrow status` no longer shows the network"
    )]
    RangeInUse(AddressRange),
    #[error(
        "{caller} reaches {callee} only through the private network; keep `network: {{private: true}}`, or first put both on one node with `placement.nodes`, or for a Compose file with `regrow deploy --spread=false`"
    )]
    StillNeeded { caller: InstanceId, callee: InstanceId },
}

/// The objects of the cluster as they will be.
struct Objects<'a> {
    view: &'a View,
    services: BTreeSet<&'a Name>,
    groups: BTreeMap<&'a Name, &'a Group>,
    /// The variables of each group and job.
    callers: BTreeMap<Ref, BTreeSet<LinkVariable>>,
}

/// Refuses a spec whose names, calls or range do not fit the cluster.
pub fn check_spec(view: &View, resolved: &Resolved) -> Result<(), NetworkError> {
    let spec = &resolved.spec;
    let mut objects = Objects::kept(view, |owner| owner.is_some_and(|it| stays(view, &resolved.spec, it)));
    objects.services.extend(spec.services.keys());
    spec.groups.iter().for_each(|(name, group)| objects.add_group(name, group));
    objects.callers.extend(spec.jobs.iter().map(|(name, job)| (Ref::new(Kind::Job, name), job.link_variables())));
    objects.check()?;
    let network = super::resolve(view, &spec.network);
    if network.private { check_range(view, &network) } else { check_unneeded(view) }
}

/// The same for the release of an app.
pub fn check_release(view: &View, deploy: &Name, release: &Release) -> Result<(), NetworkError> {
    let mut objects = Objects::kept(view, |owner| owner != Some(deploy));
    for (object, released) in release.all() {
        match &released.definition {
            Definition::Service(_) => _ = objects.services.insert(&object.name),
            Definition::Group { spec, .. } => objects.add_group(&object.name, spec),
            Definition::Job { spec, .. } => _ = objects.callers.insert(object.clone(), spec.link_variables()),
            Definition::Machines { .. }
            | Definition::Template { .. }
            | Definition::Schedule(_)
            | Definition::Route(_) => {}
        }
    }
    objects.check()
}

impl<'a> Objects<'a> {
    fn kept(view: &'a View, is_kept: impl Fn(Option<&Name>) -> bool) -> Objects<'a> {
        let is_kept = |kind, name: &Name| is_kept(owner(view, &Ref::new(kind, name)));
        let services = view.services.keys().filter(|name| is_kept(Kind::Service, name)).collect();
        let mut objects = Objects { view, services, groups: BTreeMap::new(), callers: BTreeMap::new() };
        for (name, group) in view.groups.iter().filter(|(name, _)| is_kept(Kind::Group, name)) {
            objects.groups.insert(name, &group.value.spec);
            // Others must not remove a service that it calls. One that is gone already, as a registered one can be, holds up nobody.
            let mut variables = group.spec.link_variables();
            variables.retain(|it| matches!(it, LinkVariable::Service(name) if view.services.contains_key(name)));
            objects.callers.insert(Ref::new(Kind::Group, name), variables);
        }
        objects
    }

    fn add_group(&mut self, name: &'a Name, group: &'a Group) {
        self.groups.insert(name, group);
        self.callers.insert(Ref::new(Kind::Group, name), group.link_variables());
    }

    fn check(&self) -> Result<(), NetworkError> {
        let mut checked = BTreeSet::new();
        let mut addresses = BTreeMap::new();
        for (caller, variables) in &self.callers {
            for variable in variables.iter().filter(|variable| checked.insert(*variable)) {
                let why = match variable {
                    LinkVariable::Service(name) => self.service_fault(name).or_else(|| {
                        let other = addresses.insert(Addresses::on(self.view, &caller.name).service(name), name)?;
                        Some(format!("its address would be that of the service `{other}`; rename one of the two"))
                    }),
                    LinkVariable::Instance(id) => self.group_fault(&id.group, Some(id.slot)),
                    LinkVariable::Members(group) => self.group_fault(group, None),
                };
                if let Some(why) = why {
                    return Err(NetworkError::Variable { caller: caller.clone(), variable: variable.clone(), why });
                }
            }
        }
        Ok(())
    }

    fn service_fault(&self, name: &Name) -> Option<String> {
        if self.services.contains(name) {
            let has_no_port =
                |it: &Group| it.service.as_ref() == Some(name) && it.is_bridged() && it.port.fixed().is_none();
            let (group, _) = self.groups.iter().find(|(_, group)| has_no_port(group))?;
            return Some(format!("the containers of group/{group} have no `port`; add the one that they listen on"));
        }
        if self.view.registrations.of(name.as_str()).next().is_some() {
            return None;
        }
        let hint = match self.groups.get(name).map(|group| &group.service) {
            Some(None) => format!("give group/{name} a `check`, which makes it one"),
            Some(Some(service)) => format!("the service of group/{name} is `{service}`"),
            None if self.services.is_empty() => "give the group that it means a `check`".to_owned(),
            None => {
                format!("there are {}", Vec::from_iter(self.services.iter().take(10).map(|it| it.as_str())).join(", "))
            }
        };
        Some(format!("there would be no service `{name}`; {hint}"))
    }

    fn group_fault(&self, name: &Name, slot: Option<u32>) -> Option<String> {
        let Some(group) = self.groups.get(name) else { return Some(format!("there is no group `{name}`")) };
        if group.service.is_none() {
            Some(format!("group/{name} has no service; give it a `check`"))
        } else if group.placement.per_node.is_some() {
            Some(format!("the instances of group/{name} follow the nodes; give it a `size`"))
        } else if slot.is_some_and(|slot| slot >= group.size) {
            Some(format!(
                "group/{name} has only {}, from {name}-0 on",
                regrow_text::counted(group.size as usize, "instance")
            ))
        } else if slot.map_or(group.size, |slot| slot + 1) > NAMED_INSTANCES_MAX {
            Some(format!("only {NAMED_INSTANCES_MAX} instances of a group have addresses"))
        } else {
            None
        }
    }
}

pub(super) fn check_range(view: &View, &NodeNetwork { range, .. }: &NodeNetwork) -> Result<(), NetworkError> {
    if let Some(tunnel) = view.tunnels.values().find(|tunnel| tunnel.range != range) {
        return Err(NetworkError::RangeInUse(tunnel.range));
    }
    for node in view.nodes.keys() {
        if let Some(IpAddr::V4(address)) = super::public_address(view, node)
            && range.0.contains(&address)
        {
            return Err(NetworkError::RangeHasNode { range, node: node.clone(), address });
        }
    }
    match view.nodes.len() {
        nodes if range.0.hosts().take(nodes).count() < nodes => Err(NetworkError::RangeTooSmall { range, nodes }),
        _ => Ok(()),
    }
}

/// Without the private network, other nodes reach only the ports that a container publishes.
fn check_unneeded(view: &View) -> Result<(), NetworkError> {
    let is_unpublished = |id: &InstanceId| {
        view.groups.get(&id.group).is_some_and(|group| group.spec.is_bridged() && group.spec.port.fixed().is_none())
    };
    for (caller, assignment) in super::is_in_use(view).then(|| view.active_assignments()).into_iter().flatten() {
        let mut callees =
            assignment.workload.connectivity().links.values().flat_map(|link| view.healthy(&link.service));
        if let Some((callee, _)) = callees.find(|(id, endpoint)| endpoint.node != assignment.node && is_unpublished(id))
        {
            return Err(NetworkError::StillNeeded { caller: caller.clone(), callee: callee.clone() });
        }
    }
    Ok(())
}
