//! Resolves the keys `sandbox` of a spec, and refuses anything that would silently run outside the sandbox.

use super::error::{SandboxConflict, SourceError};
use regrow_app_planner::{ReleaseInputs, variables};
use regrow_model::app::Tree;
use regrow_model::data::names_file;
use regrow_model::process::UNPRIVILEGED_USER;
use regrow_model::sandbox::{AppSandbox, user_id};
use regrow_model::spec::{Group, Job, JobKind, Provider, Service, Spec, Step, StepKind};
use regrow_model::{Kind, Ref};

pub(super) fn resolve(inputs: &ReleaseInputs, spec: &mut Spec, tree: &mut Tree) -> Result<(), SourceError> {
    let is_unavailable = spec.sandbox.is_none() && inputs.settings.sandbox.is_on() && inputs.is_rootless;
    let is_default = spec.sandbox.unwrap_or(inputs.settings.sandbox.is_on()) && !is_unavailable;
    if inputs.is_rootless && !(spec.databases.is_empty() && inputs.settings.databases.is_empty()) {
        return Err(SourceError::Sandbox(SandboxConflict::RootlessDatabase));
    }
    let refuse = |kind, name, conflict| SourceError::Sandbox(conflict).of(&Ref::new(kind, name));
    if is_default && let Some(name) = spec.templates.keys().next() {
        return Err(refuse(Kind::Template, name, SandboxConflict::Template));
    }
    let of_app = AppSandbox {
        name: inputs.app.clone(),
        folder: inputs.wanted.folder.clone(),
        is_database: false,
        is_managed: false,
        firewall: spec.firewall.clone(),
    };
    let owner = Some(user_id(&inputs.app, None));
    let databases = variables::databases_among(&Vec::from_iter(&spec.groups), spec.routes.iter());
    for (name, group) in &mut spec.groups {
        if group.sandbox.take().unwrap_or(is_default) {
            let service = group.service.as_ref().and_then(|service| spec.services.get(service));
            check_group(group, service).map_err(|conflict| refuse(Kind::Group, name, conflict))?;
            group.app_sandbox = Some(Box::new(AppSandbox { is_database: databases.contains(name), ..of_app.clone() }));
            tree.owner = owner;
            continue;
        }
        if group.node_ports().fixed().is_none() && group.host_address.is_none() {
            group.public.get_or_insert(false);
        }
        if is_unavailable && group.provider == Provider::Process {
            // It must not become root if an agent does.
            group.user.get_or_insert_with(|| UNPRIVILEGED_USER.to_owned());
        }
    }
    for (name, job) in &mut spec.jobs {
        if job.group.is_some() && job.sandbox.is_some() {
            return Err(refuse(Kind::Job, name, SandboxConflict::JobInGroup));
        }
        if job.sandbox.take().unwrap_or(is_default) {
            check_job(job).map_err(|conflict| refuse(Kind::Job, name, conflict))?;
            job.app_sandbox = job.group.is_none().then(|| Box::new(of_app.clone()));
            tree.owner = owner;
        }
    }
    if tree.owner.is_none() && !is_unavailable && !spec.firewall.is_default() {
        return Err(SourceError::Sandbox(SandboxConflict::FirewallAlone));
    }
    Ok(())
}

fn check_group(group: &Group, service: Option<&Service>) -> Result<(), SandboxConflict> {
    if service.is_some_and(|service| service.all_checks().any(|check| check.user.is_some())) {
        return Err(SandboxConflict::CheckUser);
    }
    if group.public.is_some() {
        return Err(SandboxConflict::Public);
    }
    if group.is_on_host_network() {
        return Err(SandboxConflict::HostNetwork);
    }
    if group.provider == Provider::Docker {
        return Ok(());
    }
    if matches!(group.user.as_deref(), Some("root" | "0")) {
        return Err(SandboxConflict::Root);
    }
    if let Some(directory) = group.directory.as_ref().filter(|directory| directory.starts_with('/')) {
        return Err(SandboxConflict::Directory(directory.clone()));
    }
    match group.data.iter().find(|path| path.starts_with('/') && names_file(path)) {
        Some(file) => Err(SandboxConflict::DataFile(file.clone())),
        None => Ok(()),
    }
}

fn check_job(job: &Job) -> Result<(), SandboxConflict> {
    match job.kind() {
        Some(JobKind::Single(step)) => check_step(step),
        Some(JobKind::Steps(steps)) => steps.iter().filter_map(Step::kind).try_for_each(check_step),
        None => Ok(()),
    }
}

fn check_step(step: StepKind<'_>) -> Result<(), SandboxConflict> {
    match step {
        // A request runs none of the app's code.
        StepKind::Exec(_) | StepKind::Http(_) => Ok(()),
        StepKind::Ansible(_) | StepKind::Adhoc(_) | StepKind::Ssh(_) | StepKind::Regrow(_) | StepKind::Checkout(_) => {
            Err(SandboxConflict::Step(step.key()))
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::decide::Build;
    use crate::decide::rollout_tests::{Shop, files};

    #[test]
    fn a_group_overrides_the_app_and_the_release_command_follows_its_group() {
        for (app, web, expected) in [
            ("", "", "shop-release shop-web shop-worker"),
            ("", "sandbox: false,", "shop-worker"),
            ("sandbox: false,", "", ""),
            ("sandbox: false,", "sandbox: true,", "shop-release shop-web"),
        ] {
            let groups = format!("web: {{{web} command: [a]}}, worker: {{command: [a]}}");
            let spec = format!("app: shop, {app} release: [migrate], groups: {{{groups}}}");
            let build = Shop::new("").build(&files(&spec, &[])).expect(&spec);
            let sandboxed = build.resolved.spec.groups.iter().filter(|(_, group)| group.app_sandbox.is_some());
            assert_eq!(Vec::from_iter(sandboxed.map(|(name, _)| name.as_str())).join(" "), expected, "{spec}");
        }
    }

    #[test]
    fn without_a_root_agent_only_a_written_key_asks_for_a_sandbox() {
        for (key, expected) in [("", (false, Some("unprivileged"))), ("sandbox: true,", (true, None))] {
            let mut inputs = Shop::new("").deploy().inputs(None).expect("inputs");
            inputs.is_rootless = true;
            let spec = format!("app: shop, {key} groups: {{web: {{command: [a]}}}}");
            let build = Build::read(inputs, &files(&spec, &[])).expect(&spec);
            let group = build.resolved.spec.groups.values().next().expect("a group");
            assert_eq!((group.app_sandbox.is_some(), group.user.as_deref()), expected, "{spec}");
        }
    }

    #[test]
    fn without_a_sandbox_only_a_drawn_port_is_closed() {
        for (keys, expected) in [("", Some(false)), ("port: 8080,", None), ("public: true,", Some(true))] {
            let spec = format!("app: shop, sandbox: false, groups: {{web: {{{keys} command: [a]}}}}");
            let build = Shop::new("").build(&files(&spec, &[])).expect(&spec);
            assert_eq!(build.resolved.spec.groups.values().next().expect("a group").public, expected, "{spec}");
        }
    }

    #[test]
    fn an_upload_chooses_neither_owners_nor_shared_folders() {
        let files = files("app: shop", &[]);
        let mut tree = crate::decide::files::tree(&files).expect("a tree");
        tree.owner = Some(7);
        tree.shared_folders.insert("link/outside".to_owned());
        let inputs = Shop::new("").deploy().inputs(None).expect("inputs");
        let build = Build::of_tree(inputs, &Default::default(), tree, &|_, _| Ok("app: shop".to_owned()));
        assert_eq!(build.expect("a build").tree, Default::default());
    }

    #[test]
    fn the_name_of_a_variable_is_never_a_path() {
        let change = serde_json::json!({"variables": {"/outside": {"secret": "key", "as_file": true}}});
        let change = serde_json::from_value(change).expect("a change");
        let inputs = Shop::new("").deploy().inputs(Some(&change)).expect("inputs");
        let why = Build::read(inputs, &files("app: shop", &[])).expect_err("refused").to_string();
        assert!(why.contains("is not the name of a variable"), "{why}");
    }

    #[test]
    fn nothing_leaves_the_sandbox_silently() {
        for (keys, expected) in [
            ("groups: {a: {command: [a], user: root}}", "group/shop-a: nothing runs as root"),
            ("groups: {a: {command: [a], public: true}}", "`firewall.public_ports`"),
            ("groups: {a: {command: [a], directory: /srv}}", "does not have the folder /srv"),
            ("groups: {a: {command: [a], data: [/srv/a.sqlite3]}}", "the single file /srv/a.sqlite3"),
            ("groups: {a: {command: [a], check: {script: [a], user: root}}}", "remove the check's `user`"),
            ("groups: {a: {command: [a], app_sandbox: {name: other, folder: /}}}", "app_sandbox"),
            ("jobs: {a: {steps: [{name: a, regrow: {command: [status]}}]}}", "job/shop-a: `regrow` does not run"),
            ("firewall: {metadata: true}, groups: {a: {command: [a], sandbox: false}}", "`firewall` has no effect"),
            ("groups: {a: {provider: docker, image: a, networks: [host]}}", "the network `host`"),
            ("templates: {a: {source: a.j2, destination: a}}", "template/shop-a: the agent writes"),
        ] {
            let files = files(&format!("app: shop, {keys}"), &[("a.j2", "")]);
            let why = Shop::new("").build(&files).expect_err(expected).to_string();
            assert!(why.contains(expected), "{why}");
        }
    }
}
