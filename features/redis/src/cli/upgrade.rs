//! `regrow redis upgrade`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};

use crate::admin::Cluster;
use crate::topology::NodeId;
use crate::upgrade::{
    Journal, RestartCommand, State, StepReport, Upgrade, UpgradeError, UpgradeEvent, UpgradePlan, title,
};

use super::access::{Access, ClusterNodes, Confirmation, name};
use super::failure::{Exit, Failure};
use super::io::Io;

/// Arguments of `upgrade`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  regrow redis upgrade 10.0.0.1:7001 --expect 7.2.7 \\
    --with 'ssh \"$REGROW_NODE_HOST\" \"apt-get -y install redis-server && systemctl restart redis@$REGROW_NODE_PORT\"'
  regrow redis upgrade 10.0.0.1:7001 -- ./restart-node.sh

The command learns which node to restart from the environment variables
REGROW_NODE_HOST, REGROW_NODE_PORT, REGROW_NODE_ID and REGROW_NODE_ROLE.")]
pub struct Args {
    /// A node of the cluster
    #[arg(value_name = "NODE")]
    cluster: ClusterNodes,
    /// Shell command that restarts one node, with its new version or configuration
    #[arg(long, value_name = "COMMAND", required_unless_present = "program")]
    with: Option<String>,
    /// Program that restarts one node, with its arguments
    #[arg(last = true, value_name = "PROGRAM", conflicts_with = "with")]
    program: Vec<String>,
    /// Stop each server first (SHUTDOWN SAVE), so that the command only has to start it
    #[arg(long)]
    shutdown: bool,
    /// Version that each node must have afterwards. Nodes that already have it are skipped
    #[arg(long, value_name = "VERSION")]
    expect: Option<String>,
    /// Afterwards, make the original masters masters again
    #[arg(long, value_name = "YES|NO", default_value = "yes", value_parser = yes_or_no(), action = clap::ArgAction::Set)]
    keep_masters: bool,
    /// Also restart masters without a replica. Their slots are unavailable meanwhile
    #[arg(long)]
    allow_downtime: bool,
    /// Time limit for the command on one node, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 600, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    command_timeout: u64,
    /// Time limit for a node to save, load and synchronize its data, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 1800, value_parser = clap::value_parser!(u64).range(1..=604_800))]
    back_within: u64,
    /// Folder for the state of the upgrade. The same command continues from it
    #[arg(long, value_name = "DIR", default_value = "regrow-upgrade")]
    state: PathBuf,
    /// Discard the state of an unfinished upgrade, and start again with all nodes
    #[arg(long)]
    anew: bool,
    #[command(flatten)]
    consent: Confirmation,
    #[command(flatten)]
    access: Access,
}

fn yes_or_no() -> impl TypedValueParser<Value = bool> {
    PossibleValuesParser::new(["yes", "no"]).map(|word| word == "yes")
}

#[derive(serde::Serialize)]
struct Outcome<'a> {
    done: bool,
    plan: &'a UpgradePlan,
    steps: &'a [StepReport],
    stopped: Option<String>,
}

pub(super) async fn run(args: Args, io: &mut Io) -> Result<Exit, Failure> {
    let restart =
        args.with.clone().map_or_else(|| RestartCommand::Program(args.program.clone()), RestartCommand::Shell);
    let upgrade = Upgrade {
        restart,
        shutdown: args.shutdown,
        expect: args.expect.clone(),
        keep_masters: args.keep_masters,
        allow_downtime: args.allow_downtime,
        settle: args.access.settle(),
        back_within: Duration::from_secs(args.back_within),
        command_within: Duration::from_secs(args.command_timeout),
    };
    let json = args.access.json;
    let mut cluster = args.access.open(&args.cluster).await?;
    // A dry run creates no files.
    let state = if args.consent.dry_run && !args.state.exists() { None } else { Some(State::open(&args.state)?) };
    let journal = match &state {
        Some(state) if !args.anew => state.journal()?,
        _ => None,
    };
    let plan = upgrade.plan(&mut cluster, journal.as_ref()).await?;
    let text = shown(&cluster, &plan, journal.as_ref());
    let nothing = plan.steps.is_empty() && plan.away.is_none();
    let outcome = |done, steps, stopped| Outcome { done, plan: &plan, steps, stopped };
    if nothing || args.consent.dry_run {
        if let (true, Some(state), false) = (nothing, &state, args.consent.dry_run) {
            state.clear()?;
        }
        io.data(json, &outcome(nothing, &[], None), || text)?;
        return Ok(Exit::Done);
    }
    io.say(text.trim_end());
    if !args.consent.yes {
        io.confirm("Upgrade this cluster?")?;
    }
    let Some(state) = state else { return Ok(Exit::Done) };
    let mut reports = Vec::new();
    let ran = upgrade
        .run(&mut cluster, &state, journal, &mut reports, &mut |told| match told {
            UpgradeEvent::Step(text) => {
                io.over("");
                io.say(text);
            }
            UpgradeEvent::Wait(what) => io.over(&format!("   waiting {what}")),
        })
        .await;
    io.over("");
    match ran {
        Ok(()) => {
            io.data(json, &outcome(true, &reports, None), || summary(&reports))?;
            Ok(Exit::Done)
        }
        Err(error) => {
            for line in situation(&mut cluster, &state).await {
                io.say(&line);
            }
            if json {
                io.data(json, &outcome(false, &reports, Some(regrow_sys::error::with_causes(&error))), String::new)?;
            }
            Err(error.into())
        }
    }
}

fn shown(cluster: &Cluster, plan: &UpgradePlan, journal: Option<&Journal>) -> String {
    let mut text = String::new();
    if let Some(journal) = journal {
        let done = journal.done.len();
        text += &format!("continuing an unfinished upgrade: {done} node(s) are done ({})\n", ago(journal.began_s));
    }
    let passed = |id: &NodeId| cluster.picture().node(id).map_or_else(|| id.to_string(), name);
    for (id, version) in &plan.done {
        text += &format!("skipped: {}, version {version}\n", passed(id));
    }
    if let Some(away) = &plan.away {
        text += &format!("first: restart {away}, which does not answer; then plan the rest\n");
    }
    for (index, step) in plan.steps.iter().enumerate() {
        text += &format!("{}. {}\n", index + 1, title(cluster.picture(), step));
    }
    if plan.steps.is_empty() && plan.away.is_none() {
        text += "nothing to do: no node needs a restart, and the original masters are masters\n";
    }
    text
}

fn ago(began_s: u64) -> String {
    let now = regrow_sys::clock::since_epoch().as_secs();
    let seconds = now.saturating_sub(began_s);
    match seconds {
        0..120 => format!("started {seconds} s ago"),
        120..7200 => format!("started {} minutes ago", seconds / 60),
        7200..172_800 => format!("started {} hours ago", seconds / 3600),
        _ => format!("started {} days ago", seconds / 86_400),
    }
}

fn summary(reports: &[StepReport]) -> String {
    let restarted = reports.iter().filter(|report| report.version.is_some()).count();
    let seconds = reports.iter().map(|report| report.took_ms).sum::<u64>() as f64 / 1000.0;
    let waited = reports.iter().filter_map(|report| report.writes_waited_ms).max();
    let waited = waited.map(|ms| format!("; writes waited at most {ms} ms for a new master")).unwrap_or_default();
    format!(
        "done: {restarted} node(s) restarted in {seconds:.1} s{waited}; all nodes agree, and all replicas are in sync"
    )
}

/// The state of the cluster after an upgrade has stopped.
async fn situation(cluster: &mut Cluster, state: &State) -> Vec<String> {
    let mut lines = Vec::new();
    let journal: Result<Option<Journal>, UpgradeError> = state.journal();
    let looked = cluster.refresh().await;
    let picture = cluster.picture();
    if let Ok(Some(journal)) = journal {
        let nodes = picture.views.len() + picture.unheard.len();
        lines.push(format!("now: {} of {nodes} nodes are done", journal.done.len()));
        if let Some(current) = &journal.current {
            let answers = picture.node(&current.node).is_some();
            let how = if answers { "answers" } else { "does not answer" };
            lines.push(format!("now: {} is being restarted, and {how}", current.address));
        }
        for node in picture.nodes().filter(|node| journal.masters.contains(&node.id) && !node.flags.master) {
            let master = node.master.as_ref().and_then(|id| picture.node(id));
            if let Some(master) = master {
                lines.push(format!("now: {} has replaced {} as master", master.address, node.address));
            }
        }
    }
    match looked {
        Err(error) => lines.push(format!("now: {}", regrow_sys::error::with_causes(&error))),
        Ok(()) => match picture.problems().as_slice() {
            [] => lines.push("now: the cluster is healthy".to_owned()),
            problems => lines.extend(problems.iter().map(|problem| format!("now: {problem}"))),
        },
    }
    lines
}
