//! Rules of groups of machines.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::{Written, access, field, schedule};
use regrow_model::Name;
use regrow_model::limits::{CAPACITY_POOLS_MAX, MACHINE_GROUP_NAME_LENGTH_MAX, USER_DATA_BYTES_MAX};
use regrow_model::machines::HOOK_VARIABLES;
use regrow_model::spec::command::expand;
use regrow_model::spec::quoted::quoted;
use regrow_model::spec::{Ec2, Join, MachineGroup, Scaling, Spec};
use std::collections::BTreeSet;

pub(super) fn check(spec: &Spec, name: &Name, at: &At<'_>, written: &Written<'_>, wrong: &mut Wrongs) {
    let group = &spec.machine_groups[name];
    if name.as_str().len() > MACHINE_GROUP_NAME_LENGTH_MAX {
        let help = format!("it may have {MACHINE_GROUP_NAME_LENGTH_MAX}: the names of its machines are longer");
        wrong.key(at, format!("the group's name has {} characters", name.as_str().len()), help);
    }
    ec2(&group.ec2, &at.get("ec2"), wrong);
    queue(spec, name, &at.get("ec2").get("queue"), wrong);
    user_data(group, &at.get("ec2").get("user_data"), wrong);
    group.join.iter().for_each(|settings| join(settings, &at.get("join"), wrong));
    group.scaling.iter().for_each(|settings| scaling(settings, &at.get("scaling"), wrong));
    if let Some(at) = at.get("capacity").entries().get("spot").filter(|_| group.capacity.spot.is_none()) {
        wrong.key(at, "`spot` has no value", "write `spot: {}` for spot instances, or leave it out");
    }
    field::positive(&at.get("boot_within"), group.boot_within, wrong);
    field::positive(&at.get("replace_failing"), group.replace_failing, wrong);
    field::span(&at.get("drain"), group.drain, wrong);
    if let Some(pool) = &group.pool {
        field::reference(&at.get("pool"), "pool", pool, &written.pools, wrong);
        let region = spec.pools.get(pool).and_then(|pool| pool.elastic.as_ref());
        if let Some(other) = region.filter(|region| **region != group.ec2.region) {
            wrong.value(&at.get("pool"), format!("the pool is in {other}"), "elastic IPs work only in their region");
        }
    }
    if let Some(hook) = &group.hooks.on_boot {
        let at = at.get("hooks").get("on_boot");
        field::reference(&at.get("job"), "job", &hook.job, &written.jobs, wrong);
        field::positive(&at.get("within"), hook.within, wrong);
        for (name, value) in &hook.parameters {
            let known = |name: &str| HOOK_VARIABLES.contains(&name).then_some("");
            if let Some(Err(error)) = value.as_str().map(|text| expand(text, known)) {
                let help = "the hook of a machine knows ${INSTANCE}, ${ADDRESS}, ${NODE} and ${GROUP}";
                wrong.value(&at.get("parameters").get(name), error.to_string(), help);
            }
        }
    }
}

/// A region becomes part of a host name.
pub(super) fn region(at: &At<'_>, region: &str, wrong: &mut Wrongs) {
    let is_plain = region.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-');
    if !is_plain || !region.contains('-') || !region.ends_with(|c: char| c.is_ascii_digit()) {
        wrong.value(at, format!("{} is not a region", quoted(region)), "for example `eu-central-1`, without a zone");
    }
}

fn ec2(ec2: &Ec2, at: &At<'_>, wrong: &mut Wrongs) {
    region(&at.get("region"), &ec2.region, wrong);
    let is_id = |prefix: &'static str| {
        move |text: &str| text.strip_prefix(prefix).is_some_and(|id| id.bytes().all(|b| b.is_ascii_hexdigit()))
    };
    let is_type =
        |text: &str| text.contains('.') && text.bytes().all(|b| b.is_ascii_alphanumeric() || b".-".contains(&b));
    list(&at.get("types"), &ec2.types, is_type, "an instance type, such as `m6i.large`", wrong);
    list(&at.get("subnets"), &ec2.subnets, is_id("subnet-"), "the id of a subnet: `subnet-…`", wrong);
    list(&at.get("security_groups"), &ec2.security_groups, is_id("sg-"), "the id of a security group: `sg-…`", wrong);
    let is_target_group = |text: &str| text.starts_with("arn:") && text.contains(":targetgroup/");
    list(&at.get("target_groups"), &ec2.target_groups, is_target_group, "the ARN of a target group", wrong);
    let pools = ec2.types.len() * ec2.subnets.len();
    if !(1..=CAPACITY_POOLS_MAX).contains(&pools) {
        let message = format!("`types` and `subnets` make {pools} capacity pools");
        wrong.key(at, message, format!("a group needs 1 to {CAPACITY_POOLS_MAX}"));
    }
    match &ec2.image {
        None if ec2.launch_template.is_none() => {
            wrong.key(at, "there is nothing to launch machines from", "add `image` or `launch_template`");
        }
        Some(image) if !is_id("ami-")(image) && !image.starts_with("resolve:ssm:") => {
            wrong.value(&at.get("image"), format!("{} is not the id of an image", quoted(image)), "write `ami-…`");
        }
        _ => {}
    }
    for key in ec2.tags.keys().filter(|key| key.starts_with("aws:") || key.starts_with("regrow:")) {
        wrong.key(&at.get("tags").get(key), format!("the tag {} is reserved", quoted(key)), "choose another name");
    }
    for (kind, price) in &ec2.on_demand_prices {
        let at = at.get("on_demand_prices").get(kind);
        if !ec2.types.contains(kind) {
            wrong.key(&at, format!("{} is not in `types`", quoted(kind)), "remove its price, or add the type");
        } else if price.dollars() == 0.0 {
            wrong.value(&at, "the price is not above 0", "write dollars an hour: `0.096`");
        }
    }
}

fn queue(spec: &Spec, name: &Name, at: &At<'_>, wrong: &mut Wrongs) {
    let ec2 = &spec.machine_groups[name].ec2;
    let Some(url) = &ec2.queue else { return };
    if ec2.queue_parts().is_none() || url.contains("://sqs.") && !url.contains(&ec2.region) {
        let help = format!("write `https://sqs.{}.amazonaws.com/ACCOUNT/NAME`", ec2.region);
        wrong.value(at, "this is not the URL of a queue in the group's region", help);
    } else if let Some((other, _)) =
        spec.machine_groups.iter().find(|(other, it)| *other < name && it.ec2.queue == ec2.queue)
    {
        wrong.value(
            at,
            format!("group `{other}` would delete this group's notices"),
            "give each group a queue of its own",
        );
    }
}

fn list(at: &At<'_>, items: &[String], fits: impl Fn(&str) -> bool, what: &str, wrong: &mut Wrongs) {
    let mut seen = BTreeSet::new();
    for (index, item) in items.iter().enumerate() {
        if !fits(item) {
            wrong.value(&at.index(index), format!("{} does not fit here", quoted(item)), format!("write {what}"));
        } else if !seen.insert(item) {
            wrong.value(&at.index(index), format!("{} is given twice", quoted(item)), "list it once");
        }
    }
}

fn user_data(group: &MachineGroup, at: &At<'_>, wrong: &mut Wrongs) {
    let text = group.ec2.user_data.as_deref().unwrap_or_default();
    let settings = group.join.as_ref().and_then(|join| serde_json::to_string(join).ok()).unwrap_or_default();
    if text.len() + settings.len() > USER_DATA_BYTES_MAX {
        let message = format!("`user_data` and `join` have more than {USER_DATA_BYTES_MAX} bytes");
        wrong.key(at, message, "put the rest into the image, or download it");
    } else if group.join.is_some() && group.ec2.user_data.is_some() && !text.starts_with("#!") {
        wrong.key(at, "with `join`, `user_data` must be a script", "begin it with `#!/bin/sh`");
    }
}

fn join(join: &Join, at: &At<'_>, wrong: &mut Wrongs) {
    if join.store.as_ref().is_some_and(Vec::is_empty) {
        wrong.key(&at.get("store"), "`store` is empty", "for example `store: [\"https://10.0.0.11:2379\"]`");
    }
    for (index, url) in join.store.iter().flatten().enumerate() {
        field::url(&at.get("store").index(index), url, "not the URL of a store", "https://10.0.0.11:2379", wrong);
    }
    for key in ["node", "store"].into_iter().filter(|key| join.settings.contains_key(*key)) {
        wrong.key(&at.get("settings").get(key), format!("`{key}` is set by Regrow"), "remove it");
    }
    let of_control_nodes = ["gossip", "rpc", "jobs", "join", "event-handler", "server", "share-keys"];
    let is_worker = join.is_by_token() && !join.control;
    for key in of_control_nodes.into_iter().filter(|key| is_worker && join.settings.contains_key(*key)) {
        let hint = "remove it, or add `control: true` to `join`, which gives each machine all secrets";
        wrong.key(
            &at.get("settings").get(key),
            format!("`{key}` is only for control nodes, and these are workers"),
            hint,
        );
    }
    let Some(package) = &join.package else { return };
    let (at, example) = (at.get("package"), "https://files.example/regrow_1.0_amd64.deb");
    field::url(&at.get("url"), &package.url, "not the URL of a package", example, wrong);
    if package.format().is_none() {
        wrong.value(&at.get("url"), "the URL names neither a .deb nor an .rpm", format!("for example `{example}`"));
    }
    if package.sha256.len() != 64 || !package.sha256.bytes().all(|b| b.is_ascii_hexdigit()) {
        wrong.value(&at.get("sha256"), "`sha256` must have 64 hex digits", "`sha256sum FILE` prints them");
    }
}

fn scaling(scaling: &Scaling, at: &At<'_>, wrong: &mut Wrongs) {
    if scaling.min > scaling.max {
        wrong.value(&at.get("min"), "`min` is above `max`", "lower `min` or raise `max`");
    }
    field::span(&at.get("cooldown"), scaling.cooldown, wrong);
    for (index, entry) in scaling.schedule.iter().enumerate() {
        let at = at.get("schedule").index(index);
        schedule::cron(&at.get("cron"), &entry.cron, wrong);
        schedule::zone(&at.get("zone"), &entry.zone, wrong);
        if entry.target > scaling.max {
            wrong.value(&at.get("target"), "`target` is above `max`", "lower `target` or raise `max`");
        }
    }
    let Some(load) = &scaling.prometheus else { return };
    let at = at.get("prometheus");
    field::url(&at.get("url"), &load.url, "not the URL of a server", "http://127.0.0.1:9090", wrong);
    if load.interval.0.as_secs() == 0 {
        wrong.value(&at.get("interval"), format!("{} is shorter than 1s", load.interval), "for example `30s`");
    }
    load.token.iter().for_each(|token| access::secret(token, &at.get("token"), wrong));
}
