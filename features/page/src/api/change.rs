//! Buttons: `GET /ui/change?do=…` shows the plan and the command that does the same, and a `POST` carries it out.

use super::layout::{self, Content};
use super::viewer::{Fields, Viewer};
use super::widgets::{self, card, link, url};
use super::{Pages, basis};
use axum::body::Bytes;
use axum::extract::State;
use axum::response::{IntoResponse, Redirect, Response};
use maud::{Html, html};
use regrow_api::access::{Outcome, Target};
use regrow_api::mount::{name, not_found, usage};
use regrow_api::wire::{Applied, Refusal};
use regrow_app_planner::{self as app, Deploy};
use regrow_control::access::{Access, Asked};
use regrow_control::job::order::RunRequest;
use regrow_control::reconcile::{Command, Restart};
use regrow_control::status::Effect;
use regrow_jobs::api::allowed;
use regrow_jobs::wire::RetryRequest;
use regrow_model::desired::NodeGoal;
use regrow_model::spec::Parameter;
use regrow_model::{CauseId, Kind, Name, RunId};
use regrow_scheduler::canary;
use regrow_text::shell;
use std::sync::Arc;

/// Most steps of a plan that are listed.
const STEPS_MAX: usize = 30;

/// The action of a button.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verb {
    Scale,
    Replace,
    Restart,
    RestartInstance,
    Drain,
    Ready,
    Pause,
    Resume,
    Run,
    Cancel,
    Retry,
    GoBack,
    RetryRelease,
    PromoteRelease,
    AbortRelease,
    PauseDeploy,
    ResumeDeploy,
}

/// The button for a verb, with its texts.
struct Button {
    verb: Verb,
    /// In the URL.
    key: &'static str,
    label: &'static str,
    /// The kind of object that the viewer must be allowed to change.
    kind: Kind,
    command: &'static str,
    effect: &'static str,
}

#[rustfmt::skip]
const BUTTONS: [Button; 17] = [
    Button { verb: Verb::Scale, key: "scale", label: "Scale", kind: Kind::Group, command: "group scale",
        effect: "Instances are added, or drained and stopped. The next apply of the spec sets its size again." },
    Button { verb: Verb::Replace, key: "replace", label: "Roll out", kind: Kind::Group, command: "group replace",
        effect: "All instances are replaced step by step with the version of the spec, even if it has failed before." },
    Button { verb: Verb::Restart, key: "restart", label: "Restart", kind: Kind::Group, command: "group restart",
        effect: "The instances are restarted one after the other." },
    Button { verb: Verb::RestartInstance, key: "restart-instance", label: "Restart", kind: Kind::Instance, command: "group restart",
        effect: "The instance is taken out of rotation, stopped and started again." },
    Button { verb: Verb::Drain, key: "drain", label: "Drain", kind: Kind::Node, command: "node drain",
        effect: "The node is emptied, and takes no instances until it is made ready." },
    Button { verb: Verb::Ready, key: "ready", label: "Make ready", kind: Kind::Node, command: "node ready",
        effect: "The node takes instances again." },
    Button { verb: Verb::Pause, key: "pause", label: "Pause changes", kind: Kind::Cluster, command: "pause",
        effect: "Planned changes wait until you resume them. Instances that exit are still restarted." },
    Button { verb: Verb::Resume, key: "resume", label: "Resume changes", kind: Kind::Cluster, command: "resume",
        effect: "Planned changes go on." },
    Button { verb: Verb::Run, key: "run", label: "Run", kind: Kind::Job, command: "job run",
        effect: "A run is queued." },
    Button { verb: Verb::Cancel, key: "cancel", label: "Cancel run", kind: Kind::Job, command: "job cancel",
        effect: "The run is stopped. What it has done so far stays." },
    Button { verb: Verb::Retry, key: "retry", label: "Retry run", kind: Kind::Job, command: "job retry",
        effect: "A new run is queued with the same parameters." },
    Button { verb: Verb::GoBack, key: "back", label: "Roll back", kind: Kind::Deploy, command: "rollback --app",
        effect: "An earlier release is rolled out, without its release command. Data stays as it is. A deploy from git is paused." },
    Button { verb: Verb::RetryRelease, key: "retry-release", label: "Retry", kind: Kind::Deploy, command: "deploy retry",
        effect: "The newest release is tried again, with its release command." },
    Button { verb: Verb::PromoteRelease, key: "promote", label: "Promote", kind: Kind::Deploy, command: "deploy promote",
        effect: "The canaries end early, and the new release is rolled out." },
    Button { verb: Verb::AbortRelease, key: "abort", label: "Abort", kind: Kind::Deploy, command: "deploy abort",
        effect: "The canaries are stopped, and the new release is rolled back." },
    Button { verb: Verb::PauseDeploy, key: "pause-deploy", label: "Pause", kind: Kind::Deploy, command: "deploy pause",
        effect: "Nothing new is deployed until you resume. A rollout that has begun goes on." },
    Button { verb: Verb::ResumeDeploy, key: "resume-deploy", label: "Resume", kind: Kind::Deploy, command: "deploy resume",
        effect: "New releases are deployed again." },
];

/// A change, read from a URL.
struct Change {
    button: &'static Button,
    /// The object's name, then the size or the parameters.
    words: Vec<String>,
    order: Order,
}

enum Order {
    Command(Command),
    Deploy(Name, app::Request),
    Run(Name, RunRequest),
    Cancel(RunId),
    Retry(RunId),
}

/// A button that leads to the plan, if the viewer may use it.
pub(super) fn button(viewer: &Viewer, verb: Verb, name: &str) -> Html {
    html! {
        @if let Some(button) = allowed(viewer, verb) {
            a.button href=(url("/ui/change", [("do", button.key), ("name", name)])) { (button.label) "…" }
        }
    }
}

/// The same with fields to fill in.
pub(super) fn form(viewer: &Viewer, verb: Verb, name: &str, fields: Html) -> Html {
    html! {
        @if let Some(button) = allowed(viewer, verb) {
            form action="/ui/change" {
                input type="hidden" name="do" value=(button.key);
                input type="hidden" name="name" value=(name);
                (fields)
                button { (button.label) "…" }
            }
        }
    }
}

pub(super) async fn plan(pages: State<Arc<Pages>>, viewer: Viewer) -> Response {
    let content = async { Change::read(&viewer)?.plan(&pages, &viewer).await }.await;
    layout::static_page(&pages, &viewer, content).await
}

pub(super) async fn carry_out(pages: State<Arc<Pages>>, viewer: Viewer, body: Bytes) -> Response {
    let target = Target::Named(format!("/ui/change {:.32} {:.128}", viewer.query.get("do"), viewer.query.get("name")));
    let done = match Change::confirmed(&pages, &viewer, &Fields::parse(&body)).await {
        Ok(change) => change.carry_out(&pages, &viewer).await.map_err(|why| (Outcome::Failed(why.error.clone()), why)),
        Err(why) => Err((Outcome::Refused(why.error.clone()), why)),
    };
    match done {
        Ok((next, cause)) => {
            viewer.context.record_with_cause("POST", target, cause, Outcome::Done(None));
            Redirect::to(&next).into_response()
        }
        Err((outcome, refusal)) => {
            viewer.context.record("POST", target, outcome);
            layout::static_page(&pages, &viewer, Err(refusal)).await
        }
    }
}

impl Change {
    fn read(viewer: &Viewer) -> Result<Change, Refusal> {
        let (query, object) = (&viewer.query, viewer.query.get("name"));
        let button = BUTTONS.iter().find(|button| button.key == query.get("do"));
        let button = button.ok_or_else(|| not_found("there is no such change".to_owned()))?;
        viewer.require(Asked::SomeObjects(Access::Write, button.kind))?;
        let mut words = Vec::from_iter((button.kind != Kind::Cluster).then(|| object.to_owned()));
        let node = |goal| name(object).map(|node| Order::Command(Command::NodeGoal { node, goal, why: None }));
        let deploy = |request| name(object).map(|deploy| Order::Deploy(deploy, request));
        let order = match button.verb {
            Verb::Scale => {
                let size: u32 =
                    query.get("size").parse().map_err(|_| usage("the size is not a whole number".to_owned()))?;
                words.push(size.to_string());
                Order::Command(Command::Scale(name(object)?, size))
            }
            Verb::Replace => Order::Command(Command::Replace { group: name(object)?, pull: false, pinned: None }),
            Verb::Restart => Order::Command(Command::Restart(Restart::Group(name(object)?))),
            Verb::RestartInstance => Order::Command(Command::Restart(Restart::Instance(parsed(object)?))),
            Verb::Drain => node(Some(NodeGoal::Drain))?,
            Verb::Ready => node(None)?,
            Verb::Pause => {
                let why = format!("by {} on the web page", viewer.context.caller().name());
                words.push(why.clone());
                Order::Command(Command::Pause { why, length: None })
            }
            Verb::Resume => Order::Command(Command::Resume),
            Verb::Run => {
                let given = query.0.iter().filter(|(_, value)| !value.is_empty());
                let given = given.filter_map(|(key, value)| Some((key.strip_prefix("p.")?, value.as_str())));
                words.extend(given.clone().map(|(name, value)| format!("{name}={value}")));
                let parameters = given.map(|(name, value)| (name.to_owned(), value.into())).collect();
                viewer.require(Asked::Object(Access::Write, Kind::Job, object))?;
                Order::Run(name(object)?, RunRequest { parameters, ..RunRequest::default() })
            }
            Verb::Cancel => Order::Cancel(parsed(object)?),
            Verb::Retry => Order::Retry(parsed(object)?),
            Verb::GoBack => deploy(app::Request::Back(None))?,
            Verb::RetryRelease => deploy(app::Request::Retry)?,
            Verb::PromoteRelease => deploy(app::Request::Canaries(canary::Request::Promote))?,
            Verb::AbortRelease => deploy(app::Request::Canaries(canary::Request::Abort))?,
            Verb::PauseDeploy => deploy(app::Request::Pause("on the web page".to_owned()))?,
            Verb::ResumeDeploy => deploy(app::Request::Resume)?,
        };
        Ok(Change { button, words, order })
    }

    /// The change that a submitted form confirms.
    async fn confirmed(pages: &Pages, viewer: &Viewer, form: &Fields) -> Result<Change, Refusal> {
        viewer.check_form(form)?;
        let change = Change::read(viewer)?;
        if let Some(present) = change.basis(pages).await? {
            basis::check(form.get(basis::FIELD), &present)?;
        }
        Ok(change)
    }

    /// `None`: its effect does not depend on the newest release of an app.
    async fn basis(&self, pages: &Pages) -> Result<Option<String>, Refusal> {
        let Order::Deploy(name, app::Request::Back(_) | app::Request::Retry | app::Request::Canaries(_)) = &self.order
        else {
            return Ok(None);
        };
        let snapshot = pages.dashboard.snapshot().await?;
        Ok(snapshot.apps.iter().find(|app| app.status.name == *name).map(basis::newest_release))
    }

    fn object(&self) -> Option<&String> {
        self.words.first().filter(|_| self.button.kind != Kind::Cluster)
    }

    /// The page of what it is about.
    fn page(&self) -> String {
        match (&self.order, self.object()) {
            (Order::Cancel(id) | Order::Retry(id), _) => format!("/ui/run/{id}"),
            (_, Some(name)) => format!("/ui/{}/{name}", self.button.kind.as_str()),
            (_, None) => "/".to_owned(),
        }
    }

    async fn plan(&self, pages: &Pages, viewer: &Viewer) -> Result<Content, Refusal> {
        let title = match &self.order {
            Order::Command(Command::Scale(group, size)) => format!("Scale {group} to {size}"),
            _ => format!("{} {}", self.button.label, self.object().map_or("", String::as_str)),
        };
        let basis = self.basis(pages).await?;
        let steps = self.steps(pages, viewer).await?;
        let plan = html! {
            div.padded {
                p { (self.button.effect) }
                ul.facts {
                    @for step in steps.iter().take(STEPS_MAX) { li { (step) } }
                    @if steps.len() > STEPS_MAX { li { "and " (steps.len() - STEPS_MAX) " more" } }
                }
                p.soft { "The same on the command line:" }
                pre tabindex="0" { "regrow " (self.button.command) @for word in &self.words { " " (shell::word(word)) } }
                form.buttons method="post" {
                    input type="hidden" name="csrf" value=(viewer.form_token());
                    @if let Some(basis) = basis { input type="hidden" name=(basis::FIELD) value=(basis); }
                    button.primary { (title) }
                    a.button href=(self.page()) { "Back" }
                }
            }
        };
        Ok(Content::new(
            &title,
            vec![html! { div.narrow { h1 { (title) } (card("Plan", html! { "nothing has changed yet" }, plan)) } }],
        ))
    }

    async fn steps(&self, pages: &Pages, viewer: &Viewer) -> Result<Vec<Html>, Refusal> {
        let command = match &self.order {
            Order::Command(command) => command,
            Order::Deploy(name, request) => return of_deploy(pages, name, request).await,
            Order::Run(job, request) => return parameters(pages, job, request).await,
            Order::Cancel(id) | Order::Retry(id) => {
                let run = allowed::run(&*pages.jobs, &viewer.context, Access::Write, id).await?;
                let (job, state) = (link("job", &run.order.job), run.state.as_str());
                return Ok(vec![html! { "a run of " b { (job) } " by " (run.order.by) ", now " (state) }]);
            }
        };
        let plan = Applied::planned(Vec::new(), pages.dashboard.preview(command.clone()).await?);
        if let Command::NodeGoal { node, goal: Some(_), .. } = command {
            let all = pages.agent.drained(node.clone()).await?;
            return Ok(all
                .iter()
                .map(|it| html! { (link("instance", &it.instance)) " " (drained(it.effect)) })
                .collect());
        }
        let mut steps: Vec<Html> =
            plan.instance_actions().map(|step| html! { b { (step.object) } ": " (step.why) }).collect();
        if let Command::Replace { group, .. } | Command::Restart(Restart::Group(group)) = command {
            let snapshot = pages.dashboard.snapshot().await?;
            let all = snapshot.status.groups.iter().filter(|it| it.name == *group).flat_map(|it| &it.instances);
            steps = all.map(|it| html! { b { (it.id) } " on " (it.node) ", now " (it.state) }).collect();
        }
        let held =
            plan.held.iter().map(|held| html! { b { "later " (held.what) } ": " (widgets::sentence(&held.why)) });
        Ok(steps.into_iter().chain(held).collect())
    }

    /// Returns the page to show next, and the chain of causes that has begun.
    async fn carry_out(self, pages: &Pages, viewer: &Viewer) -> Result<(String, Option<CauseId>), Refusal> {
        let (page, by) = (self.page(), viewer.context.caller().name().to_owned());
        if let Order::Retry(id) | Order::Cancel(id) = &self.order {
            allowed::change(&*pages.jobs, &viewer.context, id).await?;
        }
        let run = match self.order {
            Order::Command(command) => return Ok((page, Some(pages.agent.command(command).await?.cause))),
            Order::Deploy(name, request) => {
                let command = regrow_agent::api::cluster::by(&viewer.context, Command::Deploy(name, request.into()));
                return Ok((page, Some(pages.agent.command(command).await?.cause)));
            }
            Order::Run(job, request) => pages.jobs.submit(job, request, by).await?,
            Order::Retry(id) => pages.jobs.retry(id, RetryRequest::default(), by).await?,
            Order::Cancel(id) => pages.jobs.cancel(id.clone(), by).await.map(|_| id)?,
        };
        Ok((format!("/ui/run/{run}"), None))
    }
}

/// Refuses what the deploy would refuse. The way back names its release and its changes.
async fn of_deploy(pages: &Pages, name: &Name, request: &app::Request) -> Result<Vec<Html>, Refusal> {
    pages.dashboard.preview(Command::Deploy(name.clone(), request.clone().into())).await?;
    let name = name.clone();
    let is_back = matches!(request, app::Request::Back(_));
    let steps = pages.agent.dry_run(move |it| {
        let deploy = Deploy::of(&it.view, &name).ok().filter(|_| is_back)?;
        let target = deploy.back_to(None).ok()?;
        let info = &deploy.find(target.commit.as_str()).ok()?.info;
        let changes = deploy.preview_return(&target, regrow_node::clock::now());
        let changes = changes.map_or_else(|why| why.to_string(), |all| all.iter().map(ToString::to_string).collect());
        Some(html! { "back to " b { (info.id) } ": " (info.subject) @if !changes.is_empty() { pre tabindex="0" { (changes) } } })
    });
    Ok(Vec::from_iter(steps.await?))
}

/// All parameters of a run, also those that were left at their defaults.
async fn parameters(pages: &Pages, job: &Name, request: &RunRequest) -> Result<Vec<Html>, Refusal> {
    pages.dashboard.check_run(job.clone(), request.clone()).await?;
    let all = pages.jobs.jobs().await?.remove(job).into_iter().flat_map(|job| job.parameters);
    let line = |(name, parameter): (String, Parameter)| {
        let given = request.parameters.get(&name);
        let value = given.or(parameter.default.as_ref()).map(widgets::parameter).unwrap_or_default();
        html! { b { (name) } ": " (value) @if given.is_none() { " (the default)" } }
    };
    Ok(all.map(line).collect())
}

fn allowed(viewer: &Viewer, verb: Verb) -> Option<&'static Button> {
    BUTTONS.iter().find(|button| button.verb == verb && viewer.changes(button.kind))
}

fn drained(effect: Effect) -> &'static str {
    match effect {
        Effect::Moves => "moves to another node",
        Effect::Stops => "stops, because its data is on this node",
        Effect::Waits => "stops, because no other node may run it",
        Effect::Stays => "stays, because its group runs on each node",
    }
}

fn parsed<T: std::str::FromStr<Err: ToString>>(text: &str) -> Result<T, Refusal> {
    text.parse().map_err(|error: T::Err| usage(error.to_string()))
}
