//! Rules of services and their checks.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::field;
use regrow_model::duration::Span;
use regrow_model::limits::{CHECK_INTERVAL_MIN, CHECKS_MAX, TAG_LENGTH_MAX};
use regrow_model::spec::protocol::Protocol;
use regrow_model::spec::quoted::quoted;
use regrow_model::spec::{Check, CheckKind, Service};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn check(service: &Service, at: &At<'_>, wrong: &mut Wrongs) {
    let checks = at.get("checks");
    if service.checks.len() > CHECKS_MAX {
        let message = format!("there are {} checks; a service may have {CHECKS_MAX}", service.checks.len());
        wrong.key(&checks, message, "join some of them in a script");
        return;
    }
    let mut labels = BTreeMap::new();
    for (index, check) in service.checks.iter().enumerate() {
        let at = checks.index(index);
        if one(check, &at, wrong)
            && let Some(first) = labels.insert(check.label(), index)
        {
            let message = format!("two checks are {}: their results could not be told apart", quoted(&check.label()));
            let help = format!("`checks[{first}]` is the other: leave one out");
            wrong.key(&at, message, help);
        }
    }
    if let Some(check) = &service.primary {
        primary(service, check, &at.get("primary"), wrong);
    }
    let tags = at.get("tags");
    let mut seen = BTreeSet::new();
    for (index, tag) in service.tags.iter().enumerate() {
        let at = tags.index(index);
        if tag.trim().is_empty() || tag.len() > TAG_LENGTH_MAX || tag.contains(char::is_control) {
            let help = format!("tags have 1 to {TAG_LENGTH_MAX} bytes on one line");
            wrong.value(&at, format!("{} is not a tag", quoted(tag)), help);
        } else if !seen.insert(tag) {
            wrong.value(&at, format!("the tag {} is given twice", quoted(tag)), "leave one out");
        }
    }
}

fn primary(service: &Service, check: &Check, at: &At<'_>, wrong: &mut Wrongs) {
    if !one(check, at, wrong) {
        return;
    }
    let is_url = matches!(check.kind(), CheckKind::Http(target) if !target.starts_with('/'));
    if is_url || matches!(check.kind(), CheckKind::Process | CheckKind::Clock(_)) {
        let help = "ask the instance itself, as in `primary: /primary` or `primary: {redis: {role: primary}}`";
        wrong.key(at, "this check cannot tell the primary from a replica", help);
    } else if service.checks.iter().all(Check::is_process) {
        wrong.key(
            at,
            "`primary` needs a check of health beside it",
            "add a `check` that the primary passes, and each replica that has caught up",
        );
    } else if service.checks.iter().any(|health| health.label() == check.label()) {
        let help = "a check of health must pass on replicas too";
        wrong.key(at, "`primary` is also a check of health, so every replica would fail", help);
    }
}

/// One check; whether it names one kind.
fn one(check: &Check, at: &At<'_>, wrong: &mut Wrongs) -> bool {
    let kinds: Vec<CheckKind<'_>> = check.kinds().collect();
    match kinds.as_slice() {
        [_] => {}
        [] => {
            let help = "add a kind, such as `http: /healthz`, `tcp: true`, `script: [check-it]` or `redis: {}`";
            wrong.key(at, "the check does not say how", help);
        }
        [first, second, ..] => {
            let message = format!("the check is `{}` and `{}` at once", first.key(), second.key());
            wrong.key(&at.get(second.key()), message, "make them two entries of `checks`: all must pass");
        }
    }
    for kind in &kinds {
        let at = at.get(kind.key());
        match kind {
            CheckKind::Http(target) if !target.starts_with('/') => {
                field::url(&at, target, "neither a path nor an `http://` or `https://` URL", "/healthz", wrong);
            }
            CheckKind::Http(target) if target.contains(|c: char| c.is_whitespace() || c.is_control()) => {
                wrong.value(&at, format!("the path {} has a space in it", quoted(target)), "write it as `%20`");
            }
            CheckKind::Script(command) | CheckKind::Exec(command) => field::command(&at, command, wrong),
            CheckKind::Protocol(protocol) => {
                if let Err(message) = protocol.validate() {
                    wrong.key(&at, message, format!("for example `{}: {}`", protocol.key(), example(protocol)));
                }
            }
            CheckKind::Clock(limit) => field::positive(&at, *limit, wrong),
            CheckKind::Http(_) | CheckKind::Tcp | CheckKind::Health | CheckKind::Process => {}
        }
    }
    let connects = match check.kind() {
        CheckKind::Http(target) => target.starts_with('/'),
        CheckKind::Tcp | CheckKind::Protocol(_) => true,
        CheckKind::Script(_) | CheckKind::Exec(_) | CheckKind::Health | CheckKind::Process | CheckKind::Clock(_) => {
            false
        }
    };
    if check.port.is_some() && !connects {
        wrong.key(&at.get("port"), "`port` is for checks that connect to the endpoint's address", "leave it out");
    }
    let (headers, user) = (at.get("headers"), at.get("user"));
    if headers.is_written() && !kinds.iter().any(|kind| matches!(kind, CheckKind::Http(_))) {
        wrong.key(&headers, "`headers` is for `http` checks", "leave it out");
    }
    if let Some(host) = &check.host {
        if !matches!(check.kind(), CheckKind::Http(_)) || check.host_header().is_some() {
            wrong.key(&at.get("host"), "`host` is for `http` checks without the header `Host`", "leave it out");
        } else if !field::is_host(host) {
            wrong.value(&at.get("host"), format!("{} is not a host", quoted(host)), "for example `shop.example.com`");
        }
    }
    if user.is_written() && !kinds.iter().any(|kind| matches!(kind, CheckKind::Script(_))) {
        wrong.key(
            &user,
            "`user` is for `script` checks",
            "a database's user goes inside its check: `postgres: {user: app}`",
        );
    }
    for (name, value) in &check.headers {
        super::job::header(name, &headers.get(name), wrong);
        if value.contains(char::is_control) {
            wrong.value(&headers.get(name), "the value has a control character in it", "a header is one line");
        }
    }
    let interval = at.get("interval");
    if check.interval.0 < CHECK_INTERVAL_MIN {
        let message = format!("an interval of {} is too short: the checks would be the load", check.interval);
        wrong.value(&interval, message, format!("the shortest is {}", Span(CHECK_INTERVAL_MIN)));
    }
    field::span(&interval, check.interval, wrong);
    field::positive(&at.get("timeout"), check.timeout, wrong);
    kinds.len() == 1
}

fn example(protocol: &Protocol) -> &'static str {
    match protocol {
        Protocol::Grpc(_) => "{service: shop.Cart, tls: true}",
        Protocol::Dns(_) => "{name: db.example.com, type: A, expect: 10.0.0.5}",
        Protocol::Udp(_) => "{send: ping, expect: pong}",
        Protocol::Redis(_) | Protocol::Postgres(_) | Protocol::Mysql(_) | Protocol::Galera(_) => {
            "{user: monitor, password: {file: monitor.password}}"
        }
    }
}
