//! Rules of deploys.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::{access, field};
use regrow_model::app::{GitUrl, is_ref_name};
use regrow_model::spec::quoted::quoted;
use regrow_model::spec::{GitApp, Spec, is_loopback_url};
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) fn check(spec: &Spec, at: &At<'_>, wrong: &mut Wrongs) {
    let (written, mut folders) = (at.entries(), BTreeMap::new());
    for (name, deploy) in &spec.deploy {
        let Some(at) = written.get(name.as_str()) else { continue };
        repository(deploy, at, wrong);
        app(deploy, at, wrong);
        times(deploy, at, wrong);
        files(deploy, at, wrong);
        status(deploy, &at.get("status"), wrong);
        if let Some(first) = deploy.folder.as_ref().and_then(|it| folders.insert(it.trim_end_matches('/'), name)) {
            wrong.value(&at.get("folder"), format!("`{first}` has the same folder"), "give each deploy its own");
        }
    }
}

fn repository(deploy: &GitApp, at: &At<'_>, wrong: &mut Wrongs) {
    match GitUrl::parse(&deploy.git) {
        // The error points to the deploy's name, because the address may have a password in it.
        Err(why) => wrong.key(at, format!("`git` {why}"), "for example `https://git.example/team/shop.git`"),
        Ok(GitUrl::Http { origin, .. }) => encrypted(deploy, &origin, &at.get("git"), wrong),
        Ok(GitUrl::Ssh { .. } | GitUrl::Local(_)) => {}
    }
    if !is_ref_name(&deploy.branch) || deploy.branch.starts_with("refs/") {
        wrong.value(&at.get("branch"), "`branch` is not the name of a branch", "for example `main`");
    }
    let branches = deploy.previews.as_ref().map(|it| (at.get("previews").get("branches"), &it.branches));
    for (at, pattern) in branches.into_iter().chain(deploy.tag.as_ref().map(|tag| (at.get("tag"), tag))) {
        if !is_ref_name(&pattern.replace('*', "x")) || pattern.starts_with("refs/") {
            wrong.value(
                &at,
                format!("{} is not a name or a pattern", quoted(pattern)),
                "for example `v*` or `feature/*`",
            );
        }
    }
    if deploy.tag.is_some() && at.get("branch").is_written() {
        wrong.key(&at.get("tag"), "a deploy follows a `branch` or a `tag`", "leave one of them out");
    }
    if deploy.previews.iter().flat_map(|it| &it.domain).any(|it| it.is_wildcard() || !it.can_have_certificate()) {
        let help = "write `preview.example.com`, and give `*.preview.example.com` a record in DNS";
        wrong.value(&at.get("previews").get("domain"), "the name of a branch cannot be put before this domain", help);
    }
    if deploy.path.split('/').any(|part| part == "..") || deploy.path.contains(|c: char| c.is_control() || c == '\\') {
        wrong.value(&at.get("path"), "`path` is not a path inside the repository", "for example `deploy/production`");
    }
}

fn app(deploy: &GitApp, at: &At<'_>, wrong: &mut Wrongs) {
    if !deploy.domain.is_empty() && deploy.copy.is_none() && !deploy.build {
        wrong.key(
            &at.get("domain"),
            "`domain` is for a copy of the app",
            "add `as: staging`, or write it in the app's spec",
        );
    }
    for name in deploy.environment.keys().filter(|name| !super::is_free_variable(name)) {
        let message = format!("{} is not the name of a variable, or is set by Regrow", quoted(name));
        wrong.key(&at.get("environment").get(name), message, super::group::VARIABLES);
    }
}

fn times(deploy: &GitApp, at: &At<'_>, wrong: &mut Wrongs) {
    for (key, span) in
        [("interval", deploy.interval), ("timeout", deploy.timeout), ("revert_after", deploy.revert_after)]
    {
        field::span(&at.get(key), span, wrong);
    }
    if deploy.interval.0 < Duration::from_secs(1) {
        wrong.value(&at.get("interval"), "`interval` is shorter than 1s", "a `webhook` is quicker than polling");
    }
    if deploy.healthy_for.0 >= deploy.timeout.0 {
        wrong.key(at, "`timeout` must be longer than `healthy_for`", "otherwise every commit is rolled back");
    }
}

fn files(deploy: &GitApp, at: &At<'_>, wrong: &mut Wrongs) {
    let GitApp { token, ssh_key, age_key, webhook, folder, ca, known_hosts, .. } = deploy;
    for (key, secret) in [("token", token), ("ssh_key", ssh_key), ("age_key", age_key), ("webhook", webhook)] {
        secret.iter().for_each(|secret| access::secret(secret, &at.get(key), wrong));
    }
    for (key, path) in [("folder", folder), ("ca", ca), ("known_hosts", known_hosts)] {
        path.iter().for_each(|path| field::path(&at.get(key), path, wrong));
    }
    let has_signers = deploy.verify.as_ref().is_some_and(|signers| signers.ssh.is_some() || signers.gpg.is_some());
    if !has_signers && at.entries().contains_key("verify") {
        wrong.key(&at.get("verify"), "`verify` names no keys", "add `ssh: FILE` or `gpg: FILE`");
    }
}

fn status(deploy: &GitApp, at: &At<'_>, wrong: &mut Wrongs) {
    let Some(status) = &deploy.status else { return };
    match (&status.token, &deploy.token) {
        (Some(token), _) => access::secret(token, &at.get("token"), wrong),
        (None, Some(_)) => {}
        (None, None) => wrong.key(at, "`status` needs a token", "add `token: {file: forge.token}`"),
    }
    if let Some(api) = &status.api {
        match GitUrl::parse(api) {
            Ok(GitUrl::Http { origin, user: None, .. }) => encrypted(deploy, &origin, &at.get("api"), wrong),
            _ => wrong.key(at, "`api` is not the URL of an API", "for example `https://git.example/api/v1`"),
        }
    }
    if GitUrl::parse(&deploy.git).is_ok_and(|url| url.at_forge(status).is_none()) {
        wrong.key(at, "a path in `git` does not say where the forge is", "add `api` and `repository`");
    }
}

fn encrypted(deploy: &GitApp, origin: &str, at: &At<'_>, wrong: &mut Wrongs) {
    if origin.starts_with("http://") && !is_loopback_url(origin) && !deploy.insecure {
        let message = "with http://, others on the network can read tokens and change what runs";
        wrong.value(at, message, "use https:// or ssh, or accept that with `insecure: true`");
    }
}
