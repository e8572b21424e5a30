//! Writes out the keys of an app: `environment` goes into each group and job, and `release` becomes a group that runs once.

use super::diagnostic::{Wrong, Wrongs};
use super::short_forms::{map, member, members, scalar, take};
use super::tree::{Member, Node, Scalar, Value};
use regrow_model::limits::SPEC_BYTES_MAX;
use regrow_model::spec::{EnvironmentSecret, EnvironmentValue, Group, Spec};
use regrow_model::{Kind, Name, Ref};
use std::collections::{BTreeMap, BTreeSet};

/// The keys of a group that the release command takes over.
const INHERITED: [&str; 24] = [
    "provider",
    "image",
    "build",
    "pull",
    "registry",
    "entrypoint",
    "directory",
    "environment",
    "user",
    "sandbox",
    "limits",
    "init",
    "networks",
    "volumes",
    "data",
    "after",
    "shm_size",
    "tmpfs",
    "read_only",
    "cap_add",
    "cap_drop",
    "devices",
    "sysctls",
    "extra_hosts",
];

pub(super) fn expand(root: &mut Node, wrong: &mut Wrongs) {
    let app = root.member("app").map(|it| it.node.clone()).filter(|it| !it.is_nothing());
    if let Some(app) = app.clone().filter(|_| root.member("cluster").is_none()) {
        members(root).into_iter().for_each(|sections| sections.push(member("cluster", app.clone())));
    }
    for key in
        ["release", "build", "builder", "packages", "external", "inherited_files", "sandbox", "firewall", "databases"]
            .into_iter()
            .filter_map(|key| root.member(key))
            .filter(|_| app.is_none())
    {
        let message = format!("`{}` is for the spec of an app", key.key);
        wrong.push(Wrong::new(key.key_place, message).path(&key.key).help("add the app's name: `app: shop`"));
    }
    let (environment, release, mut none) = (take(root, "environment"), take(root, "release"), Vec::new());
    let jobs = match root.member("jobs").map(|it| &it.node.value) {
        Some(Value::Map(jobs)) if app.is_some() => jobs.len(),
        _ => 0,
    };
    let section = members(root).into_iter().flatten().find(|section| section.key == "groups");
    let groups = section.and_then(|it| members(&mut it.node)).unwrap_or(&mut none);
    if let Some(Err(error)) = environment.map(|environment| share(&environment, groups, jobs)) {
        wrong.push(error.path("environment"));
    }
    if let Some((release, Node { value: Value::Scalar(app, _), .. })) = release.zip(app) {
        match release_group(&app, release.node, groups) {
            Ok(group) => groups.push(group),
            Err(error) => wrong.push(error.path("release")),
        }
    }
}

/// The variables of `environment`, for [`complete`]. Mistakes in them are reported with the groups.
pub(super) fn variables(root: &Node) -> BTreeMap<String, EnvironmentValue> {
    let Some(Value::Map(members)) = root.member("environment").map(|it| &it.node.value) else { return BTreeMap::new() };
    let value = |node: &Node| match (&node.value, node.member("secret").map(|it| &it.node.value)) {
        (Value::Scalar(text, _), _) => Some(EnvironmentValue::Text(text.clone())),
        (_, Some(Value::Scalar(name, _))) => {
            let is_true = |flag: &Member| matches!(flag.node.value, Value::Scalar(_, Scalar::Flag(true)));
            let as_file = node.member("as_file").is_some_and(is_true);
            Some(EnvironmentValue::Secret(EnvironmentSecret { secret: Name::new(name).ok()?, as_file }))
        }
        (Value::List(_) | Value::Map(_), _) => None,
    };
    members.iter().filter_map(|it| Some((it.key.clone(), value(&it.node)?))).collect()
}

pub(super) fn complete(spec: &mut Spec, variables: &BTreeMap<String, EnvironmentValue>) {
    if spec.app.is_some() {
        spec.jobs.values_mut().for_each(|job| job.add_variables(variables));
    }
    wait_for_databases(spec);
}

/// A migration needs its database, so the release command waits for the servers that have data and no domain.
fn wait_for_databases(spec: &mut Spec) {
    let Some(name) = spec.app.as_ref().and_then(|app| Name::new(&group_name(app.as_str())).ok()) else { return };
    let Some(release) = spec.groups.get(&name).filter(|it| it.once && it.after.is_empty()) else { return };
    let public: BTreeSet<&Name> =
        spec.routes.values().filter(|it| it.port.is_none()).flat_map(|it| &it.service).collect();
    let is_database = |group: &Group| {
        let has_own_data = group.has_data() && (&group.data, &group.volumes) != (&release.data, &release.volumes);
        let is_server = group.service.as_ref().map_or(group.port.fixed().is_some(), |it| !public.contains(it));
        has_own_data && is_server && group.after.is_empty() && !group.once
    };
    let databases = spec.groups.iter().filter(|(_, group)| is_database(group));
    let databases = databases.map(|(name, _)| Ref::new(Kind::Group, name)).collect();
    spec.groups.entry(name).and_modify(|release| release.after = databases);
}

/// A group's own variables come first. `jobs`: how many of those get a copy too.
fn share(environment: &Member, groups: &mut [Member], jobs: usize) -> Result<(), Wrong> {
    let Value::Map(shared) = &environment.node.value else {
        let message = format!("`environment` is a map of variables, found {}", environment.node.found());
        return Err(Wrong::new(environment.node.place, message).help("for example `environment: {TZ: UTC}`"));
    };
    if bytes(&environment.node).saturating_mul(groups.len() + jobs) > SPEC_BYTES_MAX {
        let message = format!("with `environment` in each group, the spec is larger than {SPEC_BYTES_MAX} bytes");
        return Err(
            Wrong::new(environment.key_place, message).help("give large values only to the groups that need them")
        );
    }
    for group in groups.iter_mut().filter(|group| group.node.member("ec2").is_none()) {
        let mut own = take(&mut group.node, "environment").unwrap_or_else(|| environment.clone());
        if let Some(variables) = members(&mut own.node) {
            let known: BTreeSet<String> = variables.iter().map(|it| it.key.clone()).collect();
            variables.extend(shared.iter().filter(|it| !known.contains(&it.key)).cloned());
        }
        if let Some(keys) = members(&mut group.node) {
            keys.push(own);
        }
    }
    Ok(())
}

fn release_group(app: &str, mut release: Node, groups: &[Member]) -> Result<Member, Wrong> {
    let (name, place) = (group_name(app), release.place);
    let refuse = |message: String, help: &str| Wrong::new(place, message).help(help);
    if groups.iter().any(|group| group.key == name) {
        return Err(refuse(
            format!("`release` runs as the group `{name}`, which the spec has already"),
            "rename that group",
        ));
    }
    let example = "write `release: {in: GROUP, command: [PROGRAM, ARGUMENT…]}`";
    let group = match take(&mut release, "in").map(|it| it.node.value) {
        Some(Value::Scalar(named, _)) => groups.iter().find(|group| group.key == named),
        Some(Value::List(_) | Value::Map(_)) => None,
        None => main_group(groups),
    };
    let group = group.ok_or_else(|| refuse("`release` names none of the groups to run like".to_owned(), example))?;
    let command = match release.value {
        Value::Map(keys) if matches!(&keys[..], [only] if only.key == "command") => keys,
        Value::Map(_) => return Err(refuse("`release` has the keys `in` and `command`".to_owned(), example)),
        Value::List(_) | Value::Scalar(..) => vec![member("command", release)],
    };
    let mut keys: Vec<Member> =
        INHERITED.iter().filter_map(|key| group.node.member(key)).cloned().chain(command).collect();
    let nodes = group.node.member("placement").and_then(|placement| placement.node.member("nodes"));
    keys.extend(nodes.map(|nodes| member("placement", map(nodes.clone()))));
    keys.push(member("once", scalar("true", Scalar::Flag(true), place)));
    Ok(member(&name, Node { place, value: Value::Map(keys) }))
}

/// `web`, else the first with a domain, else the only one.
fn main_group(groups: &[Member]) -> Option<&Member> {
    let with_domain = || groups.iter().find(|group| group.node.member("domain").is_some());
    groups.iter().find(|group| group.key == "web").or_else(with_domain).or(groups.first().filter(|_| groups.len() == 1))
}

pub(super) fn group_name(app: &str) -> String {
    format!("{app}-release")
}

/// The memory that a copy takes.
fn bytes(node: &Node) -> usize {
    size_of::<Member>()
        + match &node.value {
            Value::Scalar(text, _) => text.len(),
            Value::List(items) => items.iter().map(bytes).sum(),
            Value::Map(members) => members.iter().map(|it| it.key.len() + bytes(&it.node)).sum(),
        }
}
