//! `PUT /api/shells/{group}`: its body and its response are streams of [`Frame`]s.

use crate::frame::{self, Frame, Frames, Message, SHELLS, Start};
use crate::session;
use axum::Extension;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::Method;
use futures_util::{StreamExt, TryStreamExt, stream};
use regrow_agent::api::app_access::Deployer;
use regrow_agent::{Agent, other_agents, task};
use regrow_api::AgentError;
use regrow_api::access::{Outcome, RequestContext, Target};
use regrow_api::mount::{Api, Permission, name, usage};
use regrow_api::wire::Refusal;
use regrow_control::access::{Access, Asked};
use regrow_model::app::App;
use regrow_model::{Kind, Name, Ref};
use regrow_scheduler::group::one_off::{OneOff, OneOffError};
use std::io;
use tokio::sync::Semaphore;

const PERMISSIONS: &[Permission] =
    &[("/api/shells/*", |_| Asked::App { access: Access::Write, name: None, otherwise: &Asked::Shell(None) })];

/// Commands that one node runs at a time.
const SESSIONS_MAX: usize = 256;

static SESSIONS: Semaphore = Semaphore::const_new(SESSIONS_MAX);

pub(crate) fn api(agent: Agent) -> Api {
    Api::new(SHELLS, PERMISSIONS)
        .internal(
            Method::PUT,
            "/api/shells/{group}",
            "Runs a command in a group. Both bodies are streams of frames.",
            open,
        )
        .with_state(agent)
}

async fn open(
    State(agent): State<Agent>,
    Path(group): Path<String>,
    Extension(context): Extension<RequestContext>,
    body: Body,
) -> Result<Body, Refusal> {
    let group = name(&group)?;
    may_open(&agent, &context, &group).await?;
    let caller = context.caller().clone();
    let parts = body.into_data_stream().map_err(io::Error::other);
    let mut frames = Frames::new(parts.take_until(async move { drop(caller.ended().await) }));
    let start = match frames.next().await.map_err(|error| usage(format!("cannot read the command: {error}")))? {
        Frame::Message(Message::Start(start)) => start,
        Frame::Message(_) | Frame::Data(_) | Frame::Stderr(_) => {
            return Err(usage("the command must come first".into()));
        }
    };
    other_agents::check_addressee(start.node.as_ref(), &agent.node)?;
    let one_off = place(&agent, &group, &start).await?;

    // Only the program: people put passwords into arguments, and a whole line into one word.
    let first =
        start.request.command.first().and_then(|word| word.split(|c: char| c.is_whitespace() || c == '=').next());
    let program = first.unwrap_or("a shell");
    let what = Target::Named(format!("group/{group} on {}: {program:.100}", one_off.node));
    let response = match one_off.node == agent.node {
        true => run_here(&agent, one_off, &start, frames).await,
        false => forward(&agent, one_off, start, frames).await,
    };
    let outcome = response.as_ref().map_or_else(|why| Outcome::Failed(why.to_string()), |_| Outcome::Done(None));
    context.record("shell", what, outcome);
    Ok(response?)
}

/// The deployer of an app needs no permission for its shells, because a release could run the same commands.
async fn may_open(agent: &Agent, context: &RequestContext, group: &Name) -> Result<(), Refusal> {
    let asked = Asked::Shell(Some(group.as_str()));
    if context.caller().may(&asked).is_ok() {
        return Ok(());
    }
    let object = Ref::new(Kind::Group, group);
    let owner =
        agent.report(move |snapshot| App::owning(&snapshot.view, &object).map(|app| (app.name.clone(), app.secrets())));
    match owner.await?.filter(|(app, _)| context.caller().privileges_in(app).is_some()) {
        Some((app, secrets)) => Deployer::of(agent, context, &app).await?.may_use(&secrets),
        None => Ok(context.may(&asked, "shell", || Target::Named(format!("group/{group}"))).map(drop)?),
    }
}

async fn place(agent: &Agent, group: &Name, start: &Start) -> Result<OneOff, AgentError> {
    let (group, request) = (group.clone(), start.request.clone());
    let is_variable = |name: &String| !name.is_empty() && !name.contains(['=', '\0']);
    if !request.environment.keys().all(is_variable) {
        return Err(AgentError::Usage("the name of a variable is empty, or has `=` in it".to_owned()));
    }
    agent.report(move |it| request.place(&it.view, &group, &it.node)).await?.map_err(|error| match error {
        OneOffError::NoGroup(_) | OneOffError::NotRunning(_) => AgentError::NotFound(error.to_string()),
        OneOffError::NoNode(_) => AgentError::Refused(error.to_string()),
    })
}

async fn run_here(agent: &Agent, one_off: OneOff, start: &Start, frames: Frames) -> Result<Body, AgentError> {
    let refused = |why: &dyn std::fmt::Display| AgentError::Refused(format!("node/{}: {why}", agent.node));
    let place = SESSIONS.try_acquire().map_err(|_| refused(&format!("it runs {SESSIONS_MAX} shells already")))?;
    let (world, terminal) = (agent.world.clone(), start.terminal);
    // In a task of its own, so that a client who leaves does not leave half a container behind.
    let starting = task::spawn(async move { world.start_one_off(one_off, terminal).await });
    let running = starting.await.map_err(|error| refused(&error))?.map_err(|error| refused(&error))?;
    let ((to, response), is_masked) = (frame::body(), start.mask);
    task::spawn(async move {
        session::run(running, is_masked, frames, to).await;
        drop(place);
    });
    Ok(Body::from_stream(response))
}

async fn forward(agent: &Agent, one_off: OneOff, start: Box<Start>, frames: Frames) -> Result<Body, AgentError> {
    let OneOff { node, instance, .. } = one_off;
    if start.node.is_some() {
        return Err(AgentError::Unavailable(format!("group/{} has just moved; try again", instance.group)));
    }
    let wanted = node.clone();
    let url = agent.inspect(move |it| other_agents::url(it.view(), &wanted));
    let url =
        url.await?.map_err(|why| AgentError::Unavailable(format!("the command must run on node/{node}: {why}")))?;
    let first = Frame::Message(Message::Start(Box::new(Start { node: Some(node), ..*start }))).encode();
    let (client, path) = (agent.others.client(&url)?, format!("{SHELLS}/{}", instance.group));
    let response = client.converse(&path, stream::iter([Ok(first)]).chain(frames.rest())).await;
    Ok(Body::from_stream(response.map_err(other_agents::refused)?))
}
