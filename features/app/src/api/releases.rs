//! Plans and queues the release of an upload. It is checked before anything is stored.

use super::http::Backend;
use super::values::{NewValues, with_secrets};
use crate::decide::spec_files::naming;
use crate::requests::refusal;
use crate::tasks::builder;
use crate::wire::{Diff, NewRelease, Queued};
use axum::extract::{Path, State};
use axum::{Extension, Json};
use regrow_agent::api::app_access::Deployer;
use regrow_agent::api::cluster::by;
use regrow_api::AgentError;
use regrow_api::access::RequestContext;
use regrow_api::mount::{name, usage};
use regrow_api::openapi::JsonBody;
use regrow_api::wire::Refusal;
use regrow_app_planner::{AppError, Deploy, ReleaseError, ReleaseInputs, Upload, groups_without, variables};
use regrow_control::reconcile::{Answer, Command};
use regrow_model::app::{CommitInfo, Release, ReleaseId, SettingsChange};
use regrow_model::database::DatabaseChange;
use regrow_model::{CauseId, Name, format};
use regrow_node::clock::now;
use regrow_plan::Difference;
use std::collections::BTreeSet;

/// Characters that the history keeps of an author or a subject.
const TEXT_MAX: usize = 200;
/// The limit of an upload's project as JSON.
const PROJECT_BYTES_MAX: usize = 16 << 10;

pub(super) type Changed<T> = Result<(Extension<CauseId>, Json<T>), Refusal>;

/// The effect of a release that would be accepted.
pub(super) struct ReleasePlan {
    pub(super) differences: Vec<Difference>,
    variables: BTreeSet<String>,
    pub(super) unreached: BTreeSet<Name>,
    commands: Vec<Name>,
}

/// Why a release has no plan.
pub(super) enum PlanError {
    /// No caller could make it.
    Invalid(ReleaseError),
    /// This caller may not make it.
    Forbidden(Refusal),
}

/// One request about an upload.
pub(super) struct UploadRequest<'a> {
    pub(super) backend: &'a Backend,
    pub(super) deployer: Deployer,
    pub(super) app: &'a Name,
    pub(super) release: &'a NewRelease,
}

pub(super) async fn plan(
    backend: State<Backend>,
    Path(app): Path<String>,
    caller: Extension<RequestContext>,
    body: JsonBody<NewRelease>,
) -> Result<Json<Diff>, Refusal> {
    let app = name(&app)?;
    let deployer = Deployer::of(&backend.agent, &caller, &app).await?;
    let mut request = UploadRequest { backend: &backend, deployer, app: &app, release: &body.read()? };
    let (change, values) = request.change().await?;
    let plan = request.plan(change, &values).await?;
    let variables = plan.as_ref().map(|plan| plan.variables.clone()).unwrap_or_default();
    let id = ReleaseId::of_upload(request.release.tree, &new_cause());
    Ok(Json(Diff { variables, ..Diff::new(id, plan.map(|plan| plan.differences)) }))
}

pub(super) async fn release(
    backend: State<Backend>,
    Path(app): Path<String>,
    caller: Extension<RequestContext>,
    body: JsonBody<NewRelease>,
) -> Changed<Queued> {
    let app = name(&app)?;
    let release = body.read()?;
    if serde_json::json!(release.project).to_string().len() > PROJECT_BYTES_MAX {
        return Err(usage(format!("`project` has more than {PROJECT_BYTES_MAX} bytes")));
    }
    let deployer = Deployer::of(&backend.agent, &caller, &app).await?;
    let mut request = UploadRequest { backend: &backend, deployer, app: &app, release: &release };
    let (change, values) = request.change().await?;
    let plan = request.plan(change.clone(), &values).await?;
    let plan = plan.map_err(|why| AgentError::Refused(format!("{app} was not deployed: {why}")))?;
    let id = ReleaseId::of_upload(release.tree, &new_cause());
    let info = CommitInfo {
        id: id.clone(),
        author: author(&release.author, &caller),
        subject: one_line(&release.subject),
        upload: Some(release.tree),
        change: (change != SettingsChange::default()).then(|| Box::new(change)),
    };
    let values = values.seal().await?;
    let folder = backend.deploys.folder_of_new(&app);
    let upload = Upload {
        info,
        folder,
        settings: release.settings,
        project: release.project,
        began_at: release.began_at,
        values,
    };
    let answer = backend.agent.command(by(&caller, Command::Upload(app.clone(), Box::new(upload)))).await?;
    backend.deploys.save_build_output(&app, &id, &release.build_output).await;
    Ok((Extension(answer.cause.clone()), Json(plan.queued(id, &answer))))
}

impl<'a> UploadRequest<'a> {
    /// The upload's change of the app's settings, and the values that it needs.
    pub(super) async fn change(&mut self) -> Result<(SettingsChange, NewValues<'a>), Refusal> {
        if self.release.format != format::CURRENT {
            let version = env!("CARGO_PKG_VERSION");
            return Err(usage(format!("this `regrow` is of another release than the cluster: install {version}")));
        }
        let known = self
            .inspect(Vec::new(), |deploy| Ok((deploy.inputs(None)?, deploy.current_variables(), secrets_of(deploy))));
        let (inputs, variables, in_use) = known.await?;
        let required = self.release.databases.iter();
        let mut change = SettingsChange {
            sandbox: self.release.sandbox,
            pulls_images: self.release.pull,
            databases: required.map(|engine| (engine.default_name(), DatabaseChange::Require(*engine))).collect(),
            ..SettingsChange::default()
        };
        let mut values = NewValues::new(&self.backend.agent, self.app);
        for (variable, text) in &self.release.variables {
            change.variables.insert(variable.clone(), Some(values.variable(variable, text, &variables).await?));
        }
        change.is_of_deployer = self.deployer.is_limited() && !change.variables.is_empty();
        let naming = naming(&inputs);
        for (secret, text) in &self.release.secrets {
            let stored = values.secret(naming.prefix.short(secret), text, in_use.get(&naming.secret(secret))).await?;
            change.secrets.insert(secret.clone(), stored);
        }
        // The plan says whether a value is the present one.
        if !change.variables.is_empty() || !change.secrets.is_empty() {
            self.deployer.may_use(&in_use)?;
        }
        self.deployer.add_own_secrets(values.names());
        Ok((change, values))
    }

    /// The inputs of the release, if the caller may use their secrets.
    pub(super) async fn inputs(&self, change: SettingsChange) -> Result<ReleaseInputs, Refusal> {
        let known = self.inspect(Vec::new(), move |deploy| Ok((deploy.inputs(Some(&change))?, deploy.secrets())));
        let (inputs, in_use) = known.await?;
        if self.deployer.is_limited() {
            // The new processes have the user of the running ones, and can read their variables.
            self.deployer.may_use(&in_use)?;
        }
        self.deployer.may_use(&Vec::from_iter(inputs.wanted.environment_secrets()))?;
        self.deployer.may_use(inputs.settings.stored_secrets())?;
        Ok(inputs)
    }

    /// The inner error is the reason for which the release would be refused.
    async fn plan(
        &self,
        change: SettingsChange,
        values: &NewValues<'_>,
    ) -> Result<Result<ReleasePlan, builder::BuildError>, Refusal> {
        let inputs = self.inputs(change).await?;
        let build = match builder::read_upload(&self.backend.deploys, inputs, self.release.tree).await {
            Ok(build) => build,
            Err(why) => return Ok(Err(why)),
        };
        for definition in build.resolved.definitions().values() {
            self.deployer.may_use(&definition.secrets())?;
        }
        let assumed = values.names();
        let deployer = self.deployer.clone();
        let plan = move |deploy: Deploy<'_>| -> Result<ReleasePlan, PlanError> {
            let release = build.release(deploy)?;
            deployer.may_release(deploy, &release).map_err(PlanError::Forbidden)?;
            Ok(ReleasePlan::new(deploy, &release, deploy.preview_new(&release, now())?))
        };
        match self.inspect(assumed, move |deploy| Ok(plan(deploy))).await? {
            Ok(plan) => Ok(Ok(plan)),
            Err(PlanError::Invalid(why)) => Ok(Err(why.into())),
            Err(PlanError::Forbidden(refusal)) => Err(refusal),
        }
    }

    /// Computes something from the app as it will be with the upload's flags, and with the `assumed` secrets.
    async fn inspect<T: Send + 'static>(
        &self,
        assumed: Vec<Name>,
        look: impl FnOnce(Deploy<'_>) -> Result<T, AppError> + Send + 'static,
    ) -> Result<T, AgentError> {
        let app = self.app.clone();
        let folder = self.backend.deploys.folder_of_new(&app);
        let settings = self.release.settings.clone();
        let result = self.backend.agent.dry_run(move |snapshot| {
            Deploy::for_upload(&with_secrets(&snapshot.view, assumed), &app, &folder, &settings, &new_cause(), look)
        });
        result.await?.flatten().map_err(refusal)
    }
}

impl<E: Into<ReleaseError>> From<E> for PlanError {
    fn from(error: E) -> PlanError {
        PlanError::Invalid(error.into())
    }
}

impl ReleasePlan {
    pub(super) fn new(deploy: Deploy<'_>, release: &Release, differences: Vec<Difference>) -> ReleasePlan {
        let variables = variables::changed(&deploy.current_variables(), &release.variables());
        let unreached = variables.iter().flat_map(|variable| groups_without(release, variable)).collect();
        let planned = differences.iter().map(|difference| &difference.object);
        let commands =
            planned.filter(|object| release.commands.contains_key(object)).map(|object| object.name.clone()).collect();
        ReleasePlan { differences, variables, unreached, commands }
    }

    pub(super) fn queued(self, commit: ReleaseId, answer: &Answer) -> Queued {
        let ReleasePlan { differences, variables, unreached, commands } = self;
        Queued { commit, differences, revision: answer.revision, at: Some(now()), variables, unreached, commands }
    }
}

pub(super) fn secrets_of(deploy: Deploy<'_>) -> BTreeSet<Name> {
    deploy.secrets().into_iter().chain(deploy.settings().stored_secrets().cloned()).collect()
}

pub(super) fn author(reported: &str, caller: &RequestContext) -> String {
    if reported.is_empty() { caller.caller().name().to_string() } else { one_line(reported) }
}

pub(super) fn one_line(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(TEXT_MAX).collect()
}

pub(super) fn new_cause() -> CauseId {
    CauseId::new(now(), regrow_sys::random::random())
}
