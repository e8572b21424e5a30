//! Rules of groups.

use super::super::diagnostic::Wrongs;
use super::super::near;
use super::super::tree::At;
use super::{Written, container, field};
use regrow_model::limits::{COMMAND_WORDS_MAX, GROUP_NAME_LENGTH_MAX};
use regrow_model::spec::command::{ExpandError, GIVEN, expand};
use regrow_model::spec::quoted::quoted;
use regrow_model::spec::{Database, EnvironmentValue, Group, LinkVariable, Provider, inline_secret};
use regrow_model::{Kind, Name};
use std::collections::BTreeMap;

/// The node's name: Regrow puts it into the environment, and only there.
const NODE: &str = "REGROW_NODE";

pub(super) fn check(name: &Name, group: &Group, at: &At<'_>, written: &Written<'_>, wrong: &mut Wrongs) {
    if name.as_str().len() > GROUP_NAME_LENGTH_MAX {
        let message = format!("the group's name has {} characters", name.as_str().len());
        let help = format!("it may have {GROUP_NAME_LENGTH_MAX}: its instances' names add a number");
        wrong.key(at, message, help);
    }
    if let Some(service) = &group.service {
        field::reference(&at.get("service"), "service", service, &written.services, wrong);
    }
    after(group, at, written, wrong);
    hooks(group, at, written, wrong);
    command(group, at, wrong);
    match group.provider {
        Provider::Process => {
            if let Some(user) = &group.user {
                field::user(&at.get("user"), user, wrong);
            }
            container::none(at, wrong);
        }
        Provider::Docker => container::group(group, at, wrong),
    }
    if let Some(directory) = &group.directory {
        field::path(&at.get("directory"), directory, wrong);
    }
    once(group, at, wrong);
    placement(group, at, wrong);
    super::backups::check_group(group, at, wrong);
    change(group, at, wrong);
    canary(group, &at.get("update").get("canary"), wrong);
    field::span(&at.get("drain"), group.drain, wrong);
    field::span(&at.get("grace"), group.grace, wrong);
    if let Some(age) = group.logs.archive_for.filter(|age| age.0.as_secs() == 0) {
        wrong.value(&at.get("logs").get("archive_for"), format!("{age} is shorter than 1s"), "for example `30d`");
    }
    field::positive(&at.get("replace_failing"), group.replace_failing, wrong);
    let stop = at.get("stop");
    field::signal(&stop.get("signal"), &group.stop.signal, &["STOP"], wrong);
    field::span(&stop.get("grace"), group.stop.grace, wrong);
    let backoff = at.get("backoff");
    field::positive(&backoff.get("first"), group.backoff.first, wrong);
    field::positive(&backoff.get("reset"), group.backoff.reset, wrong);
    field::span(&backoff.get("max"), group.backoff.max, wrong);
    if group.backoff.max < group.backoff.first {
        let message =
            format!("the longest wait, {}, is shorter than the first, {}", group.backoff.max, group.backoff.first);
        wrong.value(&backoff.get("max"), message, "raise `backoff.max` or lower `backoff.first`");
    }
}

fn once(group: &Group, at: &At<'_>, wrong: &mut Wrongs) {
    if !group.once {
        return;
    }
    let keys = ["size", "service", "hooks", "update", "min_healthy"].map(|key| at.get(key));
    for key in keys.iter().chain([&at.get("placement").get("per_node")]).filter(|key| key.is_written()) {
        wrong.key(key, "this is for groups that keep running", "leave it out, or remove `once`");
    }
}

fn after(group: &Group, at: &At<'_>, written: &Written<'_>, wrong: &mut Wrongs) {
    let after = at.get("after");
    for (index, object) in group.after.iter().enumerate() {
        let at = after.index(index);
        match object.kind {
            Kind::Group => field::reference(&at, "group", &object.name, &written.groups, wrong),
            Kind::Template => field::reference(&at, "template", &object.name, &written.templates, wrong),
            Kind::Service => field::reference(&at, "service", &object.name, &written.services, wrong),
            _ => {
                let message = format!("{} cannot be waited for", quoted(&object.to_string()));
                wrong.value(&at, message, "name a template, a group or a service: `template/haproxy`");
            }
        }
    }
}

/// The variables that a hook's parameters may use.
const HOOK_GIVEN: [&str; 6] = ["INSTANCE", "GROUP", "SLOT", "NODE", "ADDRESS", "PORT"];
const SWITCHOVER_GIVEN: [&str; 3] = ["SUCCESSOR", "SUCCESSOR_ADDRESS", "SUCCESSOR_PORT"];

fn hooks(group: &Group, at: &At<'_>, written: &Written<'_>, wrong: &mut Wrongs) {
    let at = at.get("hooks");
    for (key, hook, further) in [
        ("on_boot", &group.hooks.on_boot, &[][..]),
        ("switchover", &group.hooks.switchover, &SWITCHOVER_GIVEN),
        ("before_stop", &group.hooks.before_stop, &[]),
    ] {
        let given = [&HOOK_GIVEN, further].concat();
        let Some(hook) = hook else { continue };
        let at = at.get(key);
        field::reference(&at.get("job"), "job", &hook.job, &written.jobs, wrong);
        field::positive(&at.get("within"), hook.within, wrong);
        for (name, value) in &hook.parameters {
            let known = |name: &str| given.contains(&name).then_some("");
            if let Some(Err(error)) = value.as_str().map(|text| expand(text, known)) {
                let variables = Vec::from_iter(given.iter().map(|name| format!("${{{name}}}")));
                let help = format!("this hook knows {}", variables.join(", "));
                wrong.value(&at.get("parameters").get(name), error.to_string(), help);
            }
        }
    }
}

fn command(group: &Group, at: &At<'_>, wrong: &mut Wrongs) {
    let command = at.get("command");
    if group.command.is_empty() && group.provider == Provider::Process {
        if !command.is_written() {
            let help =
                "for example `command: [python3, serve.py]`; for a container write `provider: docker` and `image`";
            return wrong.key(at, format!("`command` is missing in `{}`", at.path), help);
        }
        wrong.value(&command, "the command is empty", "name a program and its arguments: `[python3, serve.py]`");
    }
    // The entrypoint of an image may take a whole line as one word.
    if group.provider == Provider::Process {
        field::command(&command, &group.command, wrong);
    }
    for (index, word) in group.command.iter().enumerate().take(COMMAND_WORDS_MAX) {
        placeholders(word, Some(&group.environment), &command.index(index), wrong);
    }
    for (name, at) in at.get("environment").entries() {
        if wrong.full() {
            return;
        }
        // Images have their own meanings for these names.
        let is_reserved = GIVEN.contains(&name) && group.provider == Provider::Process;
        if is_reserved || name == NODE {
            let help = if name == "PORT" { "choose the port by the group's `port`" } else { "give yours another name" };
            wrong.key(&at, format!("`{name}` is set by Regrow"), help);
        } else if !is_variable(name) {
            wrong.key(&at, format!("{} is not the name of an environment variable", quoted(name)), VARIABLES);
        }
        // Values know only what Regrow gives: one that knew another would need an order.
        if let Some(EnvironmentValue::Text(text)) = group.environment.get(name) {
            let is_known = |name: &str| {
                GIVEN.contains(&name)
                    || inline_secret::named(name).is_some()
                    || LinkVariable::named(name).is_some()
                    || Database::named(name).is_some()
            };
            match expand(text, |name| is_known(name).then_some("")) {
                Ok(_) => second_port(text, &at, wrong),
                Err(ExpandError::Unknown { name }) => placeholders(&format!("${{{name}}}"), None, &at, wrong),
                Err(ExpandError::Unclosed) => placeholders("${", None, &at, wrong),
            }
        }
    }
}

/// `${NAME}` of a text. `own`: the group's variables, where they can be named too.
pub(super) fn placeholders(
    text: &str,
    own: Option<&BTreeMap<String, EnvironmentValue>>,
    at: &At<'_>,
    wrong: &mut Wrongs,
) {
    let known = || GIVEN.into_iter().chain(own.into_iter().flat_map(|own| own.keys().map(String::as_str)));
    let value = |name: &str| own.and_then(|own| own.get(name));
    let is_secret = |name: &str| match value(name) {
        Some(EnvironmentValue::Secret(secret)) => !secret.as_file,
        Some(EnvironmentValue::Text(text)) => {
            text.split("$$").any(|part| part.contains("${secret.") || part.contains("${database."))
        }
        None => inline_secret::named(name).is_some() || Database::named(name).is_some(),
    };
    let is_link = |name: &str| own.is_some() && LinkVariable::named(name).is_some();
    let is_known = |name: &str| GIVEN.contains(&name) || value(name).is_some() || is_link(name);
    let lookup = |name: &str| (is_known(name) && !is_secret(name)).then_some("");
    let Err(error) = expand(text, lookup) else { return second_port(text, at, wrong) };
    let help = match &error {
        ExpandError::Unknown { name } if is_secret(name) => {
            let message = format!("`{name}` is a secret, and all users of the machine can read a command line");
            return wrong.value(at, message, "let the program read the variable, or pass a path with `as_file: true`");
        }
        ExpandError::Unclosed => "close it with `}`, or write `$$` for a dollar sign".to_owned(),
        ExpandError::Unknown { name } if name.contains(":-") || name.contains(":=") => {
            "there are no defaults here: set the value in `environment`".to_owned()
        }
        ExpandError::Unknown { name } if ["service", "instance", "member"].iter().any(|it| name.starts_with(it)) => {
            "commands and variables can have `${service.db}`, `${instance.db-0}` and `${members.db}`".to_owned()
        }
        ExpandError::Unknown { name } => match near::nearest(name, known()) {
            Some(near) => format!("did you mean `${{{near}}}`?"),
            None => {
                let add = if own.is_some() { "add yours to `environment`, or " } else { "" };
                let list = near::listed(known()).unwrap_or_default();
                format!("known are {list}; {add}write `$$` for a dollar sign")
            }
        },
    };
    wrong.value(at, error.to_string(), help);
}

/// Refuses `${service.db}:5432`.
fn second_port(text: &str, at: &At<'_>, wrong: &mut Wrongs) {
    let marked = LinkVariable::replace(text, |it| matches!(it, LinkVariable::Service(_)).then(|| "\0".to_owned()));
    if marked.split("\0:").skip(1).any(|rest| rest.starts_with(|first: char| first.is_ascii_digit())) {
        wrong.value(at, "`${service.NAME}` has its port already".to_owned(), "remove the port after it");
    }
}

/// The help text for the names that [`is_variable`] accepts.
pub(super) const VARIABLES: &str = "names have letters, digits, _, . and -, and do not begin with a digit";

/// Source: POSIX.1-2017 §3.235, with small letters, and with the dots and dashes that programs such as Elasticsearch read
/// (`discovery.type`). Shells pass those on, too.
pub(super) fn is_variable(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'.' | b'-'))
}

/// Whether every group can have a variable of this name: it is valid, and Regrow does not set it.
pub fn is_free_variable(name: &str) -> bool {
    is_variable(name) && !GIVEN.contains(&name) && name != NODE
}

/// On which nodes it runs, and where its data is.
fn placement(group: &Group, at: &At<'_>, wrong: &mut Wrongs) {
    let placement = at.get("placement");
    if group.placement.per_node.is_some() && at.get("size").is_written() {
        let message = "`size` and `placement.per_node` exclude each other";
        wrong.key(&at.get("size"), message, "leave `size` out: it follows the number of nodes");
    }
    if group.placement.per_node.is_some() && group.update.max_surge > 0 {
        let message = "`update.max_surge` has no place with `placement.per_node`";
        wrong.key(&at.get("update").get("max_surge"), message, "leave it out: each node has its number of instances");
    }
    if group.at_most_one && group.update.max_surge > 0 {
        let message = "`update.max_surge` and `at_most_one` exclude each other";
        wrong.key(&at.get("update").get("max_surge"), message, "leave it out: the old instance stops first");
    }
    if group.at_most_one && group.placement.per_node.is_some() {
        let message = "`at_most_one` has no effect with `placement.per_node`";
        wrong.key(&at.get("at_most_one"), message, "leave it out: no other node takes over such an instance");
    }
    if group.placement.spread.as_ref().is_some_and(|tag| tag.trim().is_empty() || tag.contains('=')) {
        let help = "name a tag, as `spread: zone`, or write `spread: node`";
        wrong.value(&placement.get("spread"), "`spread` is not the name of a tag", help);
    }
    let data = at.get("data");
    for (index, path) in group.data.iter().enumerate() {
        let at = data.index(index);
        field::path(&at, path, wrong);
        placeholders(path, None, &at, wrong);
    }
}

/// Size and the rules of change.
fn change(group: &Group, at: &At<'_>, wrong: &mut Wrongs) {
    let update = at.get("update");
    if group.update.max_unavailable == 0 && group.update.max_surge == 0 {
        let message = "`max_unavailable` and `max_surge` are both 0: nothing could ever be replaced";
        wrong.value(&update.get("max_unavailable"), message, "let `max_surge` or `max_unavailable` be 1");
    }
    field::positive(&update.get("health_within"), group.update.health_within, wrong);
    if let Some(min) = group.min_healthy
        && min > group.size
        && group.placement.per_node.is_none()
    {
        let message = format!("`min_healthy` is {min}, and the group has only {}", group.size);
        wrong.value(&at.get("min_healthy"), message, format!("at most {}, or raise `size`", group.size));
    }
}

fn canary(group: &Group, at: &At<'_>, wrong: &mut Wrongs) {
    let Some(canary) = group.update.canary else { return };
    field::positive(&at.get("for"), canary.length, wrong);
    let refusals = [
        (group.service.is_none(), "a canary needs a group that serves requests", "add `check` or `domain`"),
        (group.has_data(), "a canary would start without the group's data", "leave it out"),
        (group.at_most_one, "a canary and `at_most_one` exclude each other", "leave it out"),
        (group.placement.per_node.is_some(), "a canary has no place with `placement.per_node`", "use `size`"),
        (!group.update.rollback, "a canary that fails must be rolled back", "remove `rollback: false`"),
    ];
    if let Some((_, message, help)) = refusals.into_iter().find(|(applies, ..)| *applies) {
        wrong.key(at, message, help);
    }
}
