//! The settings of an app's next release: those of the current one, with the change that its commit brings.

use super::deploy::Deploy;
use crate::AppError;
use regrow_database_planner as database;
use regrow_model::app::{
    App, AppSettings, KeptNames, Privilege, Privileges, SandboxChoice, SettingsChange, Variables, WantedApp, owner,
};
use regrow_model::{Domain, Kind, Name, View, format, spec};
use regrow_scheduler::data;
use std::collections::BTreeSet;

/// All that a release is made from, apart from files.
#[derive(Clone, Debug)]
pub struct ReleaseInputs {
    /// `None` until the cluster has a spec of its own.
    pub cluster: Option<Name>,
    /// The name of the app's records.
    pub app: Name,
    /// Its source and folder.
    pub wanted: WantedApp,
    /// The settings of the release.
    pub settings: AppSettings,
    /// The app's name below `proxy.apps_domain`.
    pub default_domain: Option<Domain>,
    /// For a preview with limits, the privileges that its release may use.
    pub preview_privileges: Option<Privileges>,
    /// No agent is root, so no node can make a sandbox.
    pub is_rootless: bool,
}

/// The user of the agents, if none of them is root.
pub fn rootless_user(view: &View) -> Option<&str> {
    let users: Option<Vec<&str>> = view.nodes.values().map(|node| node.user.as_deref()).collect();
    users?.first().copied()
}

impl Deploy<'_> {
    /// The app's settings now. It needs the whole view.
    ///
    /// A preview that may not use root takes the sandbox, about which nobody has been asked.
    pub fn settings(self) -> AppSettings {
        let mut settings = self.stored_settings();
        let is_confined = self.preview_privileges().is_some_and(|allowed| !allowed.contains(&Privilege::Root));
        if is_confined && settings.sandbox == SandboxChoice::Undecided {
            choose_sandbox(&mut settings, true);
        }
        settings
    }

    fn stored_settings(self) -> AppSettings {
        if self.state.current.is_some() {
            return self.current().settings.clone();
        }
        let of_data = || data::removed_app(self.view, self.name).map(|removed| &removed.settings);
        if let Some(known) = self.state.first_settings.as_ref().or_else(of_data) {
            return known.clone();
        }
        let parent = self.wanted.preview_of.as_ref().and_then(|parent| App::of(self.view, parent));
        let running_parent = parent.filter(|parent| parent.state.current.is_some());
        running_parent.map(|parent| parent.current().settings.for_preview()).unwrap_or_else(AppSettings::first)
    }

    /// The variables that the app runs with, or that its first release will get. It needs the whole view.
    ///
    /// The `environment` of a deploy from git counts as part of its spec.
    pub fn current_variables(self) -> Variables {
        self.settings().variables.unwrap_or_default()
    }

    /// The inputs of the next release. It needs the whole view.
    ///
    /// Errors: `Upgrade`, `Database`.
    pub fn inputs(self, change: Option<&SettingsChange>) -> Result<ReleaseInputs, AppError> {
        format::require_current(self.view)?;
        // The only root agent can be down for a moment.
        let has_used_root = self.current().has_sandbox() || !self.current().settings.databases.is_empty();
        let mut inputs = ReleaseInputs {
            cluster: self.view.cluster.as_ref().map(|cluster| cluster.name.clone()),
            app: self.name.clone(),
            wanted: self.wanted.clone(),
            settings: self.settings(),
            default_domain: super::domains::default_of(self),
            preview_privileges: self.preview_privileges(),
            is_rootless: rootless_user(self.view).is_some() && !has_used_root,
        };
        if self.state.current.is_none()
            && let Some(removed) = data::removed_app(self.view, self.name)
        {
            inputs.settings.kept_names = removed.settings.kept_names.clone();
        }
        if self.wanted.adopts() {
            keep_names_applied_by_hand(self, &mut inputs.settings.kept_names);
        }
        database::inherit(*self, &mut inputs.settings.databases)?;
        if let Some(change) = change {
            change_settings(&mut inputs.settings, change);
            for (name, change) in &change.databases {
                database::change(*self, &mut inputs.settings.databases, name, change)?;
            }
        }
        Ok(inputs)
    }
}

/// An object that a commit takes over must keep its name and its volumes. A name that the app uses as a local one stays local.
fn keep_names_applied_by_hand(deploy: Deploy<'_>, kept: &mut KeptNames) {
    let view = deploy.view;
    let mut own_names = BTreeSet::from_iter(deploy.objects().map(|object| object.name.to_string()));
    own_names.extend(deploy.current().groups().flat_map(|(_, group)| names_in_docker(group)));
    let is_free = |name: &String| !own_names.contains(&format!("{}-{name}", deploy.name));
    for object in view.defined().filter(|object| owner(view, object).is_none()) {
        kept.objects.extend(Some(object.name.to_string()).filter(is_free));
        let Some(group) = view.groups.get(&object.name).filter(|_| object.kind == Kind::Group) else { continue };
        kept.in_docker.extend(names_in_docker(&group.spec).filter(is_free));
    }
}

fn names_in_docker(group: &spec::Group) -> impl Iterator<Item = String> {
    let volumes = group.volumes.iter().filter(|volume| !volume.is_path()).map(|volume| &volume.source);
    volumes.chain(&group.networks).cloned()
}

fn choose_sandbox(settings: &mut AppSettings, is_wanted: bool) {
    settings.sandbox = SandboxChoice::of(is_wanted);
    settings.builds_locally &= !is_wanted;
}

fn change_settings(settings: &mut AppSettings, change: &SettingsChange) {
    if let Some(is_wanted) = change.sandbox {
        choose_sandbox(settings, is_wanted);
    }
    if !change.variables.is_empty() {
        settings.variables = Some(change.applied_to(settings.variables.take().unwrap_or_default()));
    }
    for (name, value) in &change.variables {
        if change.is_of_deployer && value.is_some() {
            settings.deployers_variables.insert(name.clone());
        } else {
            settings.deployers_variables.remove(name);
        }
    }
    if !change.secrets.is_empty() {
        settings.secrets = change.secrets.clone();
    }
    settings.domains.retain(|domain| !change.removed_domains.contains(domain));
    for domain in &change.added_domains {
        if !settings.domains.contains(domain) {
            settings.domains.push(domain.clone());
        }
    }
}
