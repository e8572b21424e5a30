//! The changes of release 0.4.0 that concern one cluster. `CHANGELOG.md` has them all.

use super::super::{Records, below};
use super::{CLUSTER, DATA, DEPLOYS, EDITION, Form, RELEASES, STATES, ignores_primary_groups, is_unconfirmed};
use serde_json::Value;
use std::collections::BTreeSet;

const GROUPS: &str = "/regrow/desired/group/";
const MACHINES: &str = "/regrow/desired/machines/";
const ROUTES: &str = "/regrow/desired/route/";
const DEFAULT_NETWORK: &str = "/regrow/desired/network";
/// Most objects that one line names.
const NAMES_MAX: usize = 10;

pub(in crate::migration) fn notices(records: &Records) -> Vec<String> {
    let apps = BTreeSet::from_iter(below(records, DEPLOYS).into_iter().map(|(app, _)| app));
    let first_apps = BTreeSet::from_iter(apps.iter().copied().filter(|app| has_first_edition(records, app)));
    let is_first_cluster = records.get(EDITION).is_none_or(|edition| *edition == 1);

    let mut lines = vec![
        "scripts and specs: remove `edition` and `--edition`; `deploy back` is `rollback`, `deploy rm` is `app rm`, \
         and Serf's commands need `serf`"
            .to_owned(),
        "on a node without TLS keys, other users of the machine reach the store only with `local-users: keys`"
            .to_owned(),
    ];
    lines.extend(about(
        "deploy",
        &apps,
        "no deploy, commit or rollback is carried out until the last node is upgraded",
    ));
    lines.extend(about(
        "deploy",
        &first_apps,
        "edition 1: it keeps its names, and gets no sandbox until you agree; from its next release on, its routes buffer \
         requests, and new instances must work",
    ));
    if is_first_cluster {
        lines
            .push("new apps run in a sandbox, and the next `apply` makes the spec's routes buffer requests".to_owned());
    }
    lines.extend(about(
        "group",
        &groups_without_user(records),
        "the next `apply` restarts it as an unprivileged user, unless you add `user: root`",
    ));
    lines.extend(about(
        "group",
        &open_groups(records),
        "after the next `apply`, only nodes reach its ports, unless you add `public: true`",
    ));
    lines.extend(about(
        "deploy",
        &first_apps.iter().copied().filter(|app| has_unlimited_previews(records, app)).collect(),
        "its previews run in a sandbox, and one that needs root is refused, unless `previews` has `allow: [root]`",
    ));
    let scripts = records.get(CLUSTER).and_then(|cluster| cluster["scripts"].as_object());
    if scripts.is_some_and(|scripts| scripts.values().any(|folder| folder["user"].is_null())) {
        lines.push(
            "after the next `apply`, scripts run as an unprivileged user, unless you add `user: root`".to_owned(),
        );
    }
    if !has_private_network(records) {
        lines.extend(about(
            "deploy",
            &(&apps - &first_apps),
            "only nodes reach the ports of its sandbox; other hosts need a route or `firewall.public_ports`",
        ));
    }
    let has_backup_settings = records.get(CLUSTER).is_some_and(|cluster| cluster["backups"].is_object());
    if !has_backup_settings {
        let of_first_apps = groups_of_apps(records, &first_apps);
        let of_all_apps = groups_of_apps(records, &apps);
        let had_no_backup = |slot: &&str| {
            let (group, _) = slot.rsplit_once('-').unwrap_or_default();
            of_first_apps.contains(group) || is_first_cluster && !of_all_apps.contains(group)
        };
        let slots = below(records, DATA).into_iter().map(|(slot, _)| slot).filter(had_no_backup).collect();
        lines.extend(about("instance", &slots, "the data is backed up each hour, which takes room on another node"));
    }
    lines.extend(of_safe_defaults(records, &apps));
    if ignores_primary_groups(records) {
        lines.push(
            "primary groups of LDAP give a role after the next `apply`, unless it has `primary_groups: false`"
                .to_owned(),
        );
    }
    if is_unconfirmed(records, "watches") {
        lines.push("the `watches` in each node's folder of --services run without a confirmation".to_owned());
    }
    lines
}

fn of_safe_defaults(records: &Records, apps: &BTreeSet<&str>) -> impl Iterator<Item = String> {
    let with_spec = |prefix, is_concerned: fn(&Value) -> bool| {
        let found = below(records, prefix).into_iter().filter(|(_, record)| is_concerned(&record["spec"]));
        BTreeSet::from_iter(found.map(|(name, _)| name))
    };
    let copies = with_spec(DEPLOYS, |spec| !spec["as"].is_null());
    let machines = with_spec(MACHINES, |spec| spec["join"].is_object() && spec["join"]["store"].is_null());
    let databases = with_spec(GROUPS, |spec| {
        let image = spec["image"].as_str().unwrap_or_default();
        spec["backup"].is_null() && ["mongo:", "elasticsearch", "opensearch"].iter().any(|name| image.contains(name))
    });
    let with_database = with_spec(GROUPS, |spec| spec["app_sandbox"]["is_database"] == true);
    let unverified = with_spec(ROUTES, |spec| spec["protocol"] == "https" && spec["verify"].is_null());
    let containers = with_spec(GROUPS, |spec| spec["provider"] == "docker");
    let lines = [
        about("group", &with_database, "the database gets new programs, with one switchover or one restart"),
        about("route", &unverified, "if its service is outside its spec, the next change needs `verify`"),
        about("group", &containers, "a renamed group or a copy must name each `VOLUME` of its image"),
        about(
            "deploy",
            apps,
            "a release is refused if it would drop files that the app has written outside its `data`",
        ),
        about(
            "deploy",
            &copies,
            "from its next release on, it has only those secret files and schedules that `copies` names",
        ),
        about("group", &machines, "its new machines are workers, unless you add `control: true` to `join`"),
        about("group", &databases, "its backups fail until you set `backup: stop`, or a `backup.command` with a dump"),
    ];
    lines.into_iter().flatten()
}

/// Those of the cluster's spec that run as the agent's user.
fn groups_without_user(records: &Records) -> BTreeSet<&str> {
    groups_of_cluster(records, |spec| spec["user"].is_null() && spec["provider"] != "docker" && spec["once"] != true)
}

/// Those of the cluster's spec that have a port.
fn open_groups(records: &Records) -> BTreeSet<&str> {
    let has_port = |spec: &Value| spec["service"].is_string() || spec["port"].is_number();
    groups_of_cluster(records, |spec| has_port(spec) && spec["host_address"].is_null())
}

fn groups_of_cluster(records: &Records, is_concerned: impl Fn(&Value) -> bool) -> BTreeSet<&str> {
    let apps = below(records, DEPLOYS).into_iter().map(|(app, _)| app).collect();
    let of_apps = groups_of_apps(records, &apps);
    let groups = below(records, GROUPS).into_iter().filter(|(_, group)| is_concerned(&group["spec"]));
    groups.map(|(name, _)| name).filter(|name| !of_apps.contains(name)).collect()
}

/// The groups of all their releases.
fn groups_of_apps<'a>(records: &'a Records, apps: &BTreeSet<&str>) -> BTreeSet<&'a str> {
    let is_of_apps = |key: &str| key.split_once('/').is_some_and(|(app, _)| apps.contains(app));
    let releases = below(records, RELEASES).into_iter().filter(|(key, _)| is_of_apps(key));
    let objects = releases.filter_map(|(_, release)| release["objects"].as_object()).flatten();
    objects.filter_map(|(object, _)| object.strip_prefix("group/")).collect()
}

fn has_unlimited_previews(records: &Records, app: &str) -> bool {
    let previews = &records[&format!("{DEPLOYS}{app}")]["spec"]["previews"];
    previews.is_object() && previews["allow"].is_null()
}

fn has_private_network(records: &Records) -> bool {
    match records.get(CLUSTER) {
        Some(cluster) => cluster["network"]["private"] == true,
        None => records.contains_key(DEFAULT_NETWORK),
    }
}

fn has_first_edition(records: &Records, app: &str) -> bool {
    let current = records.get(&format!("{STATES}{app}")).and_then(|state| state["current"]["release"].as_str());
    let release: Option<&Value> = current.and_then(|id| records.get(&format!("{RELEASES}{app}/{id}")));
    release.is_some_and(|release| Form::of(&release["settings"]) == Form::FirstEdition)
}

/// `None`: the change concerns no object.
fn about(kind: &str, names: &BTreeSet<&str>, change: &str) -> Option<String> {
    let shown = Vec::from_iter(names.iter().take(NAMES_MAX).map(|name| format!("{kind}/{name}")));
    let more = match names.len() - shown.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    (!shown.is_empty()).then(|| format!("{}{more}: {change}", shown.join(", ")))
}
