//! The checks for viewers and deployers of single apps that need the cluster's state.

use crate::Agent;
use regrow_api::AgentError;
use regrow_api::access::{Caller, Refused, RequestContext, Target};
use regrow_api::wire::Refusal;
use regrow_app_planner::{Deploy, MissingPrivileges};
use regrow_control::access::{Access, Asked};
use regrow_control::status::Status;
use regrow_model::app::{App, Privileges, Release};
use regrow_model::{Kind, Name, Ref, View};
use regrow_node::clock::now;
use std::collections::BTreeSet;

/// The objects of the apps that a caller is narrowed to. It is empty for all other callers.
#[derive(Default)]
pub struct AppObjects(BTreeSet<Ref>);

/// A caller who is about to run code in an app, or to change the code or the variables that it runs with.
#[derive(Clone)]
pub struct Deployer {
    context: RequestContext,
    /// `None`: the caller may apply any spec.
    allowed: Option<Privileges>,
    /// The secrets that need no permission of their own: the variables of a deployer's app. `None` for other callers.
    own_secrets: Option<BTreeSet<Name>>,
}

impl AppObjects {
    /// Reads them from the view.
    pub async fn of(agent: &Agent, caller: &Caller) -> Result<AppObjects, AgentError> {
        let apps = caller.apps();
        if apps.is_empty() {
            return Ok(AppObjects::default());
        }
        let find = move |view: &View| apps.iter().filter_map(|app| App::of(view, app)).flat_map(objects_of).collect();
        agent.report(move |snapshot| AppObjects(find(&snapshot.view))).await
    }

    /// An instance counts as its group.
    pub fn contains(&self, object: &Ref) -> bool {
        let group = object.instance_id().map(|id| Ref::new(Kind::Group, &id.group));
        self.0.contains(group.as_ref().unwrap_or(object))
    }

    /// The names of the objects of one kind.
    pub fn names(&self, kind: Kind) -> impl Iterator<Item = &Name> {
        self.0.iter().filter(move |object| object.kind == kind).map(|object| &object.name)
    }
}

impl Deployer {
    /// For a caller whom the table of permissions has admitted to this app.
    ///
    /// Errors: the app runs with privileges that the caller does not have.
    pub async fn of(agent: &Agent, context: &RequestContext, app: &Name) -> Result<Deployer, Refusal> {
        let caller = context.caller();
        let Some(privileges) = caller.privileges_in(app) else {
            return Ok(Deployer { context: context.clone(), allowed: None, own_secrets: None });
        };
        let allowed = (!caller.may_apply()).then(|| privileges.clone());
        let context = context.clone();
        let app = app.clone();
        let checked = agent.report(move |snapshot| {
            if let (Ok(deploy), Some(allowed)) = (Deploy::of(&snapshot.view, &app), &allowed) {
                let running = deploy.check_running_privileges(allowed);
                running.map_err(|missing| refusal(&context, &format!("change {app} as it runs now"), &missing))?;
            }
            let own = snapshot.view.secrets.iter().filter(|(_, stored)| stored.app.as_ref() == Some(&app));
            Ok(Deployer { context, allowed, own_secrets: Some(own.map(|(name, _)| name.clone()).collect()) })
        });
        checked.await?
    }

    /// Whether the caller may change this app only as its deployer.
    pub fn is_limited(&self) -> bool {
        self.allowed.is_some()
    }

    /// `None`: the caller has all.
    pub fn privileges(&self) -> Option<&Privileges> {
        self.allowed.as_ref()
    }

    /// Refuses a release that needs further privileges.
    pub fn may_release(&self, deploy: Deploy<'_>, release: &Release) -> Result<(), Refusal> {
        let Some(allowed) = &self.allowed else { return Ok(()) };
        deploy
            .check_privileges(release, allowed)
            .map_err(|missing| refusal(&self.context, "make this release", &missing))
    }

    /// Adds the secrets that this request creates for the app's variables.
    pub fn add_own_secrets(&mut self, secrets: Vec<Name>) {
        if let Some(own) = &mut self.own_secrets {
            own.extend(secrets);
        }
    }

    /// Refuses a caller who lacks the permission for one of these secrets.
    pub fn may_use<'a>(&self, secrets: impl IntoIterator<Item = &'a Name>) -> Result<(), Refusal> {
        let is_own = |secret: &Name| self.own_secrets.as_ref().is_some_and(|own| own.contains(secret));
        let mut shared = secrets.into_iter().filter(|secret| !is_own(secret));
        shared.try_for_each(|secret| may_use(&self.context, secret.as_str()))
    }
}

/// Refuses a caller without the permission for a secret.
pub(crate) fn may_use(context: &RequestContext, secret: &str) -> Result<(), Refusal> {
    Ok(context.may(&Asked::Secret(secret), "use", || Target::Named(format!("secret/{secret}"))).map(drop)?)
}

/// Refuses a caller who may not read an object, neither by its kind nor as a part of an app.
pub(super) async fn may_read(agent: &Agent, context: &RequestContext, object: &Ref) -> Result<AppObjects, Refusal> {
    let own = AppObjects::of(agent, context.caller()).await?;
    if !own.contains(object) {
        context.may_object(Access::Read, object.kind, object.name.as_str())?;
    }
    Ok(own)
}

/// The status with only these apps. Without any it is an error, so that no script takes it for healthy.
pub(super) async fn status_of(agent: &Agent, apps: Vec<Name>) -> Result<Status, AgentError> {
    let status = agent.status().await?;
    let limited = agent.report(move |snapshot| {
        let deployed = apps.iter().filter_map(|app| Deploy::of(&snapshot.view, app).ok());
        let details = Vec::from_iter(deployed.map(|deploy| deploy.details(now())));
        (!details.is_empty()).then(|| status.of_apps(&details))
    });
    limited.await?.ok_or_else(|| AgentError::NotFound("none of your apps is deployed: run `regrow deploy`".to_owned()))
}

/// It includes the release commands and the groups of a failed release, unless others have taken their names since.
fn objects_of(app: App<'_>) -> impl Iterator<Item = Ref> {
    let failed = app.state.failed_groups.iter().map(|group| Ref::new(Kind::Group, group));
    let named = app.objects().cloned().chain(failed).chain([app.object()]);
    named.filter(move |object| app.owns(object) || app.view.definition(object).is_none())
}

fn refusal(context: &RequestContext, action: &str, missing: &MissingPrivileges) -> Refusal {
    let caller = context.caller().name();
    let remedy = format!(
        "change the spec (`regrow deploy --print` writes one for a folder without it), or ask an admin for a token with `--allow {}`",
        missing.names()
    );
    Refused::Denied(format!("{caller} may not {action}: {missing}\n  {remedy}")).into()
}
