//! Writes out `check`, `primary` and `domain` of a group, `host` of a check, a database's engine and `proxy.page_domain`, so that no record has them.
//!
//! It works on the tree, in which values keep their places: an error in what they stand for points at the user's own line.

use super::diagnostic::{Wrong, Wrongs};
use super::surge;
use super::tree::At;
use super::tree::{Member, Node, Position, Scalar, Value};
use regrow_model::Name;
use regrow_model::spec::{CheckKind, Group, Https, Route, Spec, TimeLimit};
use std::collections::{BTreeMap, BTreeSet};

/// The route that `proxy.page_domain` stands for.
const PAGE_ROUTE: &str = "regrow-page";

/// Moves `check`, `primary` and `domain` of each group to a service and a route.
pub(super) fn expand(root: &mut Node, wrong: &mut Wrongs) {
    expand_databases(root);
    let (mut services, mut routes) = (Section::take(root, "services"), Section::take(root, "routes"));
    let groups = members(root).into_iter().flatten().find(|section| section.key == "groups");
    for group in groups.and_then(|it| members(&mut it.node)).into_iter().flatten() {
        if group.node.member("ec2").is_none() && Name::new(&group.key).is_ok() {
            expand_group(group, &mut services, &mut routes, wrong);
        }
    }
    expand_page_domain(root, &mut routes, wrong);
    members(root).into_iter().for_each(|sections| {
        sections.extend([&mut services, &mut routes].into_iter().filter_map(|it| it.member.take()))
    });
}

fn expand_page_domain(root: &mut Node, routes: &mut Section, wrong: &mut Wrongs) {
    let proxy = members(root).into_iter().flatten().find(|section| section.key == "proxy");
    let Some(domain) = proxy.and_then(|proxy| take(&mut proxy.node, "page_domain")) else { return };
    let place = domain.key_place;
    if !routes.add(PAGE_ROUTE, Member { key: "domain".to_owned(), ..domain }) {
        let message = format!("the page's domain is given here and in `routes.{PAGE_ROUTE}`");
        wrong.push(Wrong::new(place, message).path("proxy.page_domain").help("leave one of them out"));
    }
    routes.add(PAGE_ROUTE, member("page", scalar("true", Scalar::Flag(true), place)));
}

/// A single value is the engine.
fn expand_databases(root: &mut Node) {
    let section = members(root).into_iter().flatten().find(|section| section.key == "databases");
    for database in section.and_then(|section| members(&mut section.node)).into_iter().flatten() {
        if matches!(database.node.value, Value::Scalar(..)) {
            database.node = map(member("engine", database.node.clone()));
        }
    }
}

fn expand_group(group: &mut Member, services: &mut Section, routes: &mut Section, wrong: &mut Wrongs) {
    let (check, domain) = (take(&mut group.node, "check"), take(&mut group.node, "domain"));
    let primary = take(&mut group.node, "primary");
    let Some(place) = check.as_ref().or(domain.as_ref()).or(primary.as_ref()).map(|it| it.key_place) else { return };
    let named = take(&mut group.node, "service");
    let service = named.clone().unwrap_or_else(|| member("service", scalar(&group.key, Scalar::Text, place)));
    members(&mut group.node).into_iter().for_each(|keys| keys.push(service.clone()));
    let Value::Scalar(name, _) = &service.node.value else { return };

    let check = match check.map(|it| it.node) {
        Some(check) => Some(whole_check(check)),
        // Without a check, an instance would get requests before it listens. A replica also has to catch up, which a port does not show.
        None if named.is_none() && primary.is_none() && !services.has(name) => {
            Some(map(member("tcp", scalar("true", Scalar::Flag(true), place))))
        }
        None => None,
    };
    let mut twice = |key: &str, place, object: String| {
        let message = format!("`{key}` is given for the group and in `{object}`");
        wrong.push(
            Wrong::new(place, message).path(&format!("groups.{}.{key}", group.key)).help("leave one of them out"),
        );
    };
    let checks = check.map(|check| member("checks", Node { place: check.place, value: Value::List(vec![check]) }));
    if checks.is_some_and(|checks| !services.add(name, checks)) {
        twice("check", place, format!("services.{name}"));
    }
    if let Some(primary) = primary {
        let place = primary.key_place;
        if !services.add(name, Member { node: whole_check(primary.node), ..primary }) {
            twice("primary", place, format!("services.{name}"));
        }
    }
    if let Some(domain) = domain {
        let place = domain.key_place;
        if !routes.add(&group.key, domain) {
            twice("domain", place, format!("routes.{}", group.key));
        }
        routes.add(&group.key, service.clone());
    }
}

/// A single value is the path of an HTTP check.
fn whole_check(written: Node) -> Node {
    match written.value {
        Value::Scalar(..) => map(member("http", written)),
        Value::List(_) | Value::Map(_) => written,
    }
}

/// Gives the checks and groups of a valid spec the defaults that follow from its routes. Returns [`crate::AppSpec::may_surge`].
pub(super) fn complete(spec: &mut Spec, root: &At<'_>) -> BTreeSet<Name> {
    let mut routes: BTreeMap<&Name, &Route> = BTreeMap::new();
    for (name, route) in &spec.routes {
        // The route of the service's own name comes first.
        if let Some(service) = route.service.as_ref().filter(|it| *it == name || !routes.contains_key(it)) {
            routes.insert(service, route);
        }
    }
    for (name, service) in &mut spec.services {
        let route = routes.get(name);
        let domain = route.and_then(|route| route.domain.iter().find(|domain| !domain.is_wildcard()));
        for check in service.all_checks_mut() {
            let is_path = matches!(check.kind(), CheckKind::Http(target) if target.starts_with('/'));
            let host = check.host.take().or(domain.filter(|_| is_path).map(ToString::to_string));
            // Apps that insist on HTTPS would answer with a redirect.
            let is_secure =
                is_path && route.is_some_and(|it| it.https == Https::Required && it.secure_domains().next().is_some());
            for (header, value) in [("Host", host), ("X-Forwarded-Proto", is_secure.then(|| "https".to_owned()))] {
                if !check.headers.keys().any(|known| known.eq_ignore_ascii_case(header)) {
                    check.headers.extend(value.map(|value| (header.to_owned(), value)));
                }
            }
        }
    }
    let written = root.get("groups").entries();
    for (name, group) in &mut spec.groups {
        if group.once {
            group.size = 0;
        }
        if let Some(at) = written.get(name.as_str()).filter(|_| group.has_data()) {
            group.explicit_limits = explicit_limits(group, at);
        }
    }
    surge::complete(&mut spec.groups, &routes, &root.get("groups"))
}

/// See [`Group::explicit_limits`].
fn explicit_limits(group: &Group, at: &At<'_>) -> Vec<TimeLimit> {
    let keys = [
        (TimeLimit::HealthWithin, at.get("update").get("health_within").is_written()),
        (TimeLimit::ReplaceFailing, at.get("replace_failing").is_written()),
        (TimeLimit::StopGrace, at.get("stop").get("grace").is_written()),
    ];
    let explicit = keys.into_iter().filter(|(limit, is_written)| *is_written && limit.is_default_in(group));
    explicit.map(|(limit, _)| limit).collect()
}

/// A section that is taken out of the tree, with the places of its objects in it.
struct Section {
    key: &'static str,
    member: Option<Member>,
    indexes: BTreeMap<String, usize>,
}

impl Section {
    fn take(root: &mut Node, key: &'static str) -> Section {
        let mut member = take(root, key);
        let objects = member.as_mut().and_then(|it| members(&mut it.node)).into_iter().flatten();
        let indexes = objects.enumerate().map(|(index, object)| (object.key.clone(), index)).collect();
        Section { key, member, indexes }
    }

    fn has(&self, name: &str) -> bool {
        self.indexes.contains_key(name)
    }

    /// Adds a key to an object, which is created if need be. `false`: it has that key already.
    fn add(&mut self, name: &str, key: Member) -> bool {
        let empty = Node { place: key.key_place, value: Value::Map(Vec::new()) };
        let section = self.member.get_or_insert_with(|| member(self.key, empty.clone()));
        // A section or an object of another type gets its error later.
        let Some(objects) = members(&mut section.node) else { return true };
        let index = *self.indexes.entry(name.to_owned()).or_insert_with(|| {
            objects.push(member(name, empty.clone()));
            objects.len() - 1
        });
        let object = &mut objects[index].node;
        if object.is_nothing() {
            *object = empty;
        }
        let is_new = object.member(&key.key).is_none();
        if let Some(keys) = members(object).filter(|_| is_new) {
            keys.push(key);
        }
        is_new
    }
}

pub(super) fn members(node: &mut Node) -> Option<&mut Vec<Member>> {
    match &mut node.value {
        Value::Map(members) => Some(members),
        Value::Scalar(..) | Value::List(_) => None,
    }
}

/// Removes a key. One without a value counts as missing.
pub(super) fn take(node: &mut Node, key: &str) -> Option<Member> {
    let members = members(node)?;
    Some(members.remove(members.iter().position(|it| it.key == key)?)).filter(|it| !it.node.is_nothing())
}

pub(super) fn member(key: &str, node: Node) -> Member {
    Member { key: key.to_owned(), key_place: node.place, node }
}

pub(super) fn scalar(text: &str, scalar: Scalar, place: Position) -> Node {
    Node { place, value: Value::Scalar(text.to_owned(), scalar) }
}

pub(super) fn map(only: Member) -> Node {
    Node { place: only.node.place, value: Value::Map(vec![only]) }
}
