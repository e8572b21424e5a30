//! The plain names in a container, such as `db` and `db-0`.
//!
//! A container knows the groups in its `networks`. Without networks, it knows those of its app. It also knows those that its
//! variables name. A name that is left out here is Docker's to answer.

use super::links::{Addresses, add};
use regrow_model::app::App;
use regrow_model::limits::NAMED_GROUPS_MAX;
use regrow_model::link::{Connectivity, ServiceLink, instance_address};
use regrow_model::spec::{Group, LinkVariable, is_host_name};
use regrow_model::{Digest, InstanceId, Kind, Name, Ref, View};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

/// A group that a container may call.
struct Neighbour<'a> {
    name: &'a Name,
    group: &'a Group,
    is_of_own_app: bool,
    hosts: BTreeSet<&'a str>,
}

impl Addresses<'_> {
    /// All that an instance of a group needs on this node.
    pub fn connectivity(self, name: &Name, group: &Group) -> Connectivity {
        let mut connectivity = self.names(name, group);
        self.links(group.link_variables()).into_iter().for_each(|link| add(&mut connectivity.links, link));
        Connectivity { private_address: super::private_address(self.view, self.node), ..connectivity }
    }

    /// The plain names in a group's containers, with their links.
    pub fn names(self, name: &Name, group: &Group) -> Connectivity {
        match group.is_bridged() && !self.is_unprivileged() {
            true => plain_names(self, name, group),
            false => Connectivity::default(),
        }
    }
}

fn plain_names(addresses: Addresses<'_>, name: &Name, group: &Group) -> Connectivity {
    let view = addresses.view;
    let neighbours = neighbours(view, name, group);
    let mut groups_of: BTreeMap<&Name, usize> = BTreeMap::new();
    if neighbours.iter().any(|it| it.name != name) {
        view.groups.values().flat_map(|it| &it.spec.service).for_each(|it| *groups_of.entry(it).or_default() += 1);
    }
    let (mut links, mut claims, is_required) = (BTreeMap::new(), Claims::default(), super::is_in_use(view));
    for other in &neighbours {
        let is_wanted = links.len() < NAMED_GROUPS_MAX && (other.name != name || group.size > 1);
        let Some((address, link)) = addresses.group(other.name, other.group).filter(|_| is_wanted) else {
            other.hosts.iter().for_each(|host| claims.add(other, (*host).to_owned(), None));
            continue;
        };
        let whole = match other.name == name {
            // Programs listen on their own name, and call it before they are ready.
            true => None,
            false if are_members_of_one_cluster(group, other.group) => {
                Some(instance_address(address, &InstanceId { group: other.name.clone(), slot: 0 }))
            }
            false => (groups_of.get(&link.service) == Some(&1)).then_some(address),
        };
        for host in &other.hosts {
            claims.add(other, (*host).to_owned(), whole);
            link.instances()
                .for_each(|it| claims.add(other, format!("{host}-{}", it.slot), Some(instance_address(address, &it))));
        }
        add(&mut links, (address, ServiceLink { is_required, ..link }));
    }
    let hosts = claims.0.into_iter().filter(|(host, _)| is_host_name(host) && !group.extra_hosts.contains_key(host));
    Connectivity {
        links,
        hosts: hosts.filter_map(|(host, (_, it))| Some((host, it?))).collect(),
        private_address: None,
    }
}

/// Changes when other groups get other names for this one.
pub fn footprint(group: &Group) -> Digest {
    let size = group.is_bridged().then_some(group.size);
    let cluster_image = group.image.as_ref().filter(|_| group.has_data());
    Digest::of_json(&(
        &group.service,
        &group.networks,
        &group.aliases,
        group.port,
        group.host_address,
        size,
        cluster_image,
    ))
}

/// Those of its own app come first. The group itself is among them.
fn neighbours<'a>(view: &'a View, name: &Name, group: &Group) -> Vec<Neighbour<'a>> {
    let app = App::owning(view, &Ref::new(Kind::Group, name));
    let variables = group.link_variables();
    if app.is_none() && group.networks.is_empty() && variables.is_empty() {
        return Vec::new();
    }
    let prefix = app.and_then(|app| Some(format!("{}-", app.wanted.copy()?))).unwrap_or_default();
    let mut all = Vec::new();
    for (other_name, other) in view.groups.iter().map(|(name, it)| (name, &it.value.spec)) {
        let is_of_own_app = app.is_some_and(|app| app.owns(&Ref::new(Kind::Group, other_name)));
        let shares_network = other.networks.iter().any(|network| group.networks.contains(network));
        let is_named = variables.iter().any(|variable| match variable {
            LinkVariable::Service(service) => other.service.as_ref() == Some(service),
            LinkVariable::Instance(_) | LinkVariable::Members(_) => variable.group() == Some(other_name),
        });
        if shares_network || is_named || is_of_own_app && group.networks.is_empty() && other.networks.is_empty() {
            let in_spec = other_name.as_str().strip_prefix(&prefix).filter(|_| is_of_own_app);
            let aliases = other.aliases.iter().map(String::as_str).filter(|_| shares_network);
            let hosts = aliases.chain(in_spec).chain([other_name.as_str()]).collect();
            all.push(Neighbour { name: other_name, group: other, is_of_own_app, hosts });
        }
    }
    all.sort_by_key(|it| !it.is_of_own_app);
    all
}

/// Compose files have a service for each member of a cluster, such as `zoo1` and `zoo2`. None of them becomes healthy before it
/// has reached the others, so their names must not wait for that.
fn are_members_of_one_cluster(one: &Group, other: &Group) -> bool {
    one.image == other.image && [one, other].iter().all(|it| it.has_data() && it.size == 1 && it.service.is_some())
}

/// For each name, whether it is of the caller's own app, and its address. A name that two groups have gets none, unless only one
/// of them is of that app.
#[derive(Default)]
struct Claims(BTreeMap<String, (bool, Option<Ipv4Addr>)>);

impl Claims {
    fn add(&mut self, by: &Neighbour<'_>, host: String, address: Option<Ipv4Addr>) {
        let (is_of_own_app, known) = self.0.entry(host).or_insert((by.is_of_own_app, address));
        known.take_if(|known| *is_of_own_app == by.is_of_own_app && Some(*known) != address);
    }
}
