//! Playbooks, roles and single modules, by the system's `ansible-playbook`.
//!
//! The files that Regrow generates for a try are in the try's folder: the playbook for roles and modules, the inventory
//! from the catalog, the variables, and a callback plugin that reports events. The folders that Ansible looks for
//! beside a playbook link to those of the order's root.

mod config;
mod events;
mod files;
mod reason;
mod yaml;

use super::limits::WHY_BYTES_MAX;
use super::process::{self, Ended, OutputHandlers, Program};
use super::{TaskResult, Try, failed_hosts, folder};
use events::Events;
use reason::Reason;
use regrow_model::observed::WorldError;
use regrow_model::run::{AnsibleTask, Inventory, Play};
use regrow_node::error::io_error;
use regrow_sys::random::random;
use regrow_text::{Secret, truncated};
use std::collections::BTreeMap;
use std::path::Path;

/// The plugin, as it comes into the try's folder.
const PLUGIN: &str = include_str!("regrow_events.py");

/// The folders that Ansible looks for beside a playbook or an inventory.
const BESIDE: [&str; 16] = [
    "roles",
    "library",
    "module_utils",
    "group_vars",
    "host_vars",
    "files",
    "templates",
    "vars",
    "tasks",
    "collections",
    "action_plugins",
    "filter_plugins",
    "lookup_plugins",
    "test_plugins",
    "connection_plugins",
    "strategy_plugins",
];

/// Variables of the worker's own environment that Ansible and `ssh` go by.
const PASSED: [&str; 5] = ["SSH_AUTH_SOCK", "USER", "LOGNAME", "XDG_RUNTIME_DIR", "VIRTUAL_ENV"];

impl Try<'_> {
    pub(super) async fn ansible(&self, task: &AnsibleTask) -> TaskResult {
        let command = match self.prepare(task) {
            Ok(command) => command,
            Err(error) => return TaskResult::refused(error.text),
        };
        // Nobody who writes lines can know it, so nobody can tell of what did not happen.
        let mark = format!("\u{1e}{:016x} ", random());
        let mut events = Events::new(mark.clone(), self.sink);
        let mut environment = self.environment();
        // Ansible wants UTF-8 and says nothing else without it.
        let locale = |text: &String| text.to_lowercase().replace('-', "").contains("utf8");
        if !environment.get("LANG").is_some_and(locale) {
            environment.insert("LANG".to_owned(), "C.UTF-8".to_owned());
        }
        for (name, value) in std::env::vars() {
            if PASSED.contains(&name.as_str()) || name.starts_with("ANSIBLE_") {
                environment.insert(name, value);
            }
        }
        let own = self.folder.join("callbacks").display().to_string();
        let root = Path::new(&self.run.order.root);
        let callbacks = format!("{own}:{}", config::callbacks(&environment, root));
        environment.insert(config::CALLBACKS.to_owned(), callbacks);
        if let Play::Module { .. } = &task.play {
            // The user wants the module's output, so show it as `ansible` itself does.
            environment.insert("ANSIBLE_STDOUT_CALLBACK".to_owned(), "minimal".to_owned());
        }
        environment.insert("ANSIBLE_LOCAL_TEMP".to_owned(), self.folder.join("tmp").display().to_string());
        environment.insert("REGROW_EVENTS".to_owned(), mark);
        environment.extend(self.exposed());
        let program = Program {
            command,
            directory: root,
            environment,
            memory_mib: self.run.order.memory_mib,
            grace: self.run.order.grace.0,
        };
        let mut reason = Reason::default();
        let mut tell = |line: &str| events.line(line);
        let mut hear = |line: &str| reason.hear(line);
        let heard = OutputHandlers::new(&mut tell, &mut hear);
        let ended = process::run(&self.runs.program, program, self.reins.clone(), self.sink, heard).await;
        let recap = events.recap();
        // Ansible's exit code decides success: a playbook may ignore a host's failure. It is also 0 if nothing has run.
        let has_succeeded = matches!(ended, Ended::Exited { code: 0, .. });
        if has_succeeded && recap.is_empty() {
            return TaskResult::refused(
                "no task ran on any host: check the play's `hosts`, the inventory and the tags",
            );
        }
        let reason = || reason.told().map(|why| truncated(&self.sink.masked(why), WHY_BYTES_MAX));
        let why = if has_succeeded { None } else { failed_hosts(&recap).or_else(reason) };
        TaskResult { ended, recap, status: None, why }
    }

    /// Writes what the try needs, and gives the command.
    fn prepare(&self, task: &AnsibleTask) -> Result<Vec<String>, WorldError> {
        let root = Path::new(&self.run.order.root);
        for name in BESIDE {
            let target = root.join(name);
            if target.exists() {
                std::os::unix::fs::symlink(&target, self.folder.join(name))
                    .map_err(|source| io_error(format!("cannot lead to {}", target.display()), &source))?;
            }
        }
        let callbacks = self.folder.join("callbacks");
        folder::make(&callbacks)?;
        folder::write(&callbacks.join("regrow_events.py"), PLUGIN)?;
        let mut command = vec!["ansible-playbook".to_owned()];
        let mut option = |name: &str, value: String| command.extend([name.to_owned(), value]);
        let inventory = match &task.inventory {
            // As Ansible has it, a comma makes a list of hosts.
            Inventory::File(hosts) if hosts.contains(',') && !self.path(hosts).exists() => hosts.into(),
            Inventory::File(path) => self.path(path),
            Inventory::Catalog { hosts, groups } => {
                let path = self.folder.join("hosts.yaml");
                folder::write(&path, &files::inventory(hosts, groups))?;
                path
            }
        };
        option("--inventory", inventory.display().to_string());
        // The comma at the end keeps Ansible from taking a colon in a name for a list of patterns.
        let list = |names: &[String]| format!("{},", names.join(","));
        if !task.within.is_empty() {
            // Ansible intersects with each `&` pattern, so all requested hosts must be one pattern.
            let requested = task.limit.join("|").replace('.', r"\.");
            option("--limit", format!("{}&~^({requested})$", list(&task.within)));
        } else if !task.limit.is_empty() {
            option("--limit", list(&task.limit));
        }
        if !task.tags.is_empty() {
            option("--tags", task.tags.join(","));
        }
        if !task.skip_tags.is_empty() {
            option("--skip-tags", task.skip_tags.join(","));
        }
        let vars = self.folder.join("vars.yaml");
        folder::write(&vars, &files::vars(&task.vars, &self.run.order.answers, self.secrets))?;
        option("--extra-vars", format!("@{}", vars.display()));
        if let Some(name) = &task.vault {
            let path = self.folder.join("vault");
            folder::write(&path, self.secrets.get(name).map_or("", Secret::expose))?;
            option("--vault-password-file", path.display().to_string());
        }
        if let Some(user) = &task.user {
            option("--user", user.clone());
        }
        if let Some(forks) = task.forks {
            option("--forks", forks.to_string());
        }
        let flags = [("--become", task.r#become), ("--check", task.check), ("--diff", task.diff)];
        command.extend(flags.into_iter().filter(|(_, on)| *on).map(|(flag, _)| flag.to_owned()));
        let play = self.folder.join("play.yaml");
        let playbook = match &task.play {
            Play::Playbook(path) => self.path(path),
            Play::Roles(roles) => {
                folder::write(&play, &files::roles(roles))?;
                play
            }
            Play::Module { name, args } => {
                folder::write(&play, &files::module(name, args))?;
                play
            }
        };
        command.extend(["--".to_owned(), playbook.display().to_string()]);
        Ok(command)
    }
}

/// Counts by host.
type Recaps = BTreeMap<String, regrow_model::run::Recap>;
