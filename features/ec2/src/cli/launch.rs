use super::environment::{Environment, EnvironmentFlags, retried};
use super::{ls, pool};
use crate::client::single::{LaunchSettings, SingleMachine};
use clap::{ArgAction, Args};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, print, print_json, say};
use regrow_model::Name;
use std::path::Path;
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_secs(2);

/// Launch one machine for a role and an environment, and wait until it runs
///
/// The command can be repeated: a name gets only one machine. In a job, it leaves
/// the machine's addresses in the artefact machine.json.
///
/// Example:
///   regrow ec2 launch web7 --role web --env prod --subnet subnet-0a1b --launch-template web --elastic-ip
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Launch {
    #[command(flatten)]
    settings: LaunchSettings,
    #[command(flatten)]
    flags: EnvironmentFlags,
    /// Give it an address of the pool ROLE-ENV. A job can write --elastic-ip=false
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, num_args = 0..=1, require_equals = true)]
    #[arg(default_value_t = false, default_missing_value = "true")]
    elastic_ip: bool,
    /// Wait at most this long until it runs, and as long for its address
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, default_value = "5m")]
    wait: Duration,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl Launch {
    pub(super) async fn run(self, agent: &Client) -> Result<(), Failure> {
        let environment = self.flags.open(agent).await?;
        let pool_name = format!("{}-{}", self.settings.role, environment.tags.environment);
        let pool = self.elastic_ip.then(|| Name::new(&pool_name)).transpose().map_err(Failure::usage)?;
        let name = &self.settings.name;
        if let Some(known) = environment.find(name).await? {
            say(format!("{name} was launched before, as {}.", known.id));
        } else {
            if let Some(pool) = &pool {
                pool::check_free(agent, pool).await?;
            }
            let launch = || environment.ec2.launch_single(&environment.tags, &self.settings);
            let id = retried(&format!("launch {name}"), launch).await?;
            say(format!("Launched {name} as {id}. Waiting until it runs."));
        }
        let mut machine = self.until_running(&environment).await?;
        if let Some(pool) = pool {
            say(format!("Waiting for an address of the pool {pool}."));
            let claim = pool::Change { pool, holder: machine.id.clone(), wait: self.wait };
            // Another launch can have taken the last address meanwhile.
            let held = claim.claim(agent).await.map_err(|failure| {
                let advice = format!("{name} keeps running without an address: repeat the request, or terminate it");
                failure.with_hint(advice)
            })?;
            machine.public_address = Some(held.address.to_string());
        }
        save_artefact(&machine)?;
        if self.json { print_json(&machine) } else { print(&ls::table(&[machine])) }
    }

    async fn until_running(&self, environment: &Environment) -> Result<SingleMachine, Failure> {
        let name = &self.settings.name;
        let start = Instant::now();
        while start.elapsed() < self.wait {
            if let Some(machine) = environment.find(name).await?
                && has_started(&machine, &self.settings.role)?
            {
                return Ok(machine);
            }
            tokio::time::sleep(POLL).await;
        }
        Err(Failure::new(Code::TimedOut, format!("{name} does not run yet; repeat the command to wait longer")))
    }
}

/// Errors: the name belongs to a machine that will never be the requested one.
fn has_started(machine: &SingleMachine, role: &Name) -> Result<bool, Failure> {
    let name = &machine.name;
    if machine.role != role.as_str() {
        return Err(Failure::usage(format!("{name} has the role {}; choose another name", machine.role)));
    }
    match machine.state.as_str() {
        "pending" => Ok(false),
        "running" => Ok(true),
        state => Err(Failure::failed(format!("{name} is {state}; a new machine needs another name"))),
    }
}

fn save_artefact(machine: &SingleMachine) -> Result<(), Failure> {
    let Some(folder) = std::env::var_os("REGROW_ARTEFACTS") else { return Ok(()) };
    let path = Path::new(&folder).join("machine.json");
    std::fs::write(&path, serde_json::json!(machine).to_string())
        .map_err(|error| Failure::failed(format!("cannot write {}: {error}", path.display())))
}
