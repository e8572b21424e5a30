//! Several nodes on one store: what becomes of groups when nodes die, are cut off, paused, and come back.
//!
//! Each node runs the real `Reconciler`. Its gossip is a model of one ([`network`]): who gets no answer from a member, direct
//! or through others, calls it dead after a while of its own; so verdicts come at different times, some are wrong, and
//! some never come. Leases, the leader and its fence are etcd's. Processes start at once and are healthy,
//! unless their node is sick. Nodes have different amounts of memory. With odd seeds, each runs a proxy. With every fifth,
//! the private network is turned on and off. In the runs of [`run_edits`], an operator edits the spec of a database meanwhile.
//! Those of [`run_restores`] add backups, restores and moves of its data.
//! Those of [`run_roles`] have a database that elects a primary.
//! Those of [`run_apps`] have workers, and users who deploy two apps.
//!
//! What must hold is in [`Rule`]; a run is its seed.

mod apps;
mod edits;
mod failover;
mod host;
pub mod judge;
mod ledger;
mod network;
mod proxy;
mod restores;
mod roles;
mod sickness;
mod trouble;
mod tunnel;
mod watchdog;
mod worker;

pub use judge::Rule;

use crate::rng::Rng;
use crate::seam::Seam;
use crate::spec_generator::SpecGenerator;
use crate::store::Store;
use crate::timeline::{BEGIN, Timeline};
use host::Host;
use network::Network;
use regrow_control::reconcile::{Command, Input, Ticket};
use regrow_model::{Action, InstanceId, Revision, Time};
use regrow_plan::Transaction;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;
use trouble::Trouble;

/// Longest that a fleet may take to be whole when nothing goes wrong any more. The longest wait is that of deaths that
/// happened at once (ten minutes), behind which others may wait.
pub const WHOLE_MAX: Duration = Duration::from_secs(1_500);
/// How long things go wrong.
const TROUBLE: (u64, u64) = (60, 300);
/// How long a lease lives without a beat, as the runtime's.
const LEASE: Duration = Duration::from_secs(10);
/// Between two beats.
const BEAT: Duration = Duration::from_millis(3_333);
/// Between two looks of gossip.
const TICK: Duration = Duration::from_millis(200);
/// Between two runs of all checks of a node.
const CHECKS: Duration = Duration::from_millis(300);
/// The sizes of nodes. Small ones are frequent, so that room is often short.
const MEMORY_MIB: [u64; 4] = [512, 512, 1_024, 2_048];
/// The ticket of orders to drain a node.
const DRAIN: Ticket = Ticket(2);
/// The ticket of reports, and of other requests that may be lost.
const REPORT: Ticket = Ticket(3);
/// Lines of a trace that are shown.
const TRACE_LINES: usize = 300;

/// The kinds of runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scenario {
    /// One spec with several kinds of groups.
    FixedSpec,
    /// One database, whose spec changes all the time.
    Edits,
    /// The same, and its data is backed up, restored and moved.
    Restores,
    /// One database with a primary, switchovers and rebuilds.
    Roles,
    /// Two apps with the same names, whose code and variables change, on control nodes and workers.
    Apps,
}

/// What was broken, and how it came to it.
#[derive(Clone, Debug)]
pub struct Broken {
    /// The seed.
    pub seed: u64,
    /// The kind of run.
    pub scenario: Scenario,
    /// Which rule.
    pub rule: Rule,
    /// What was seen.
    pub what: String,
    /// What happened before it, for people.
    pub trace: Vec<String>,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.trace[self.trace.len().saturating_sub(TRACE_LINES)..] {
            writeln!(f, "{line}")?;
        }
        writeln!(f, "rule `{:?}` is broken: {}", self.rule, self.what)?;
        let tests = match self.scenario {
            Scenario::FixedSpec => "fleet",
            Scenario::Edits => "edits",
            Scenario::Restores => "restores",
            Scenario::Roles => "roles",
            Scenario::Apps => "apps",
        };
        write!(f, "replay: SEED={} make t T={tests}::one_seed", self.seed)
    }
}

/// What a run was like.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Verdicts recorded.
    pub verdicts: u32,
    /// Nodes that were found dead by two sources.
    pub deaths: u32,
    /// Leases that were revoked before they expired.
    pub revoked: u32,
    /// Slots that were filled on another node.
    pub relocations: u32,
    /// Returns recorded.
    pub returns: u32,
    /// Processes stopped whose slot had its life elsewhere.
    pub superseded: u32,
    /// Times that something was held because too much looked dead.
    pub frozen: u32,
    /// Instances that a watchdog killed.
    pub fenced: u32,
    /// Instances that were stopped when the proxies had released them.
    pub drains: u32,
    /// Runs that ended with more instances than room.
    pub crowded: u32,
    /// Instances that were assigned an address of the private network.
    pub private_starts: u32,
    /// Specs that renamed the database.
    pub renames: u32,
    /// Instances that were moved away from their data, or with it in a run with restores.
    pub moves: u32,
    /// Restores that were completed.
    pub restores: u32,
    /// Slots that those took away from a lost node.
    pub restores_elsewhere: u32,
    /// Restores and moves that failed.
    pub failed_restores: u32,
    /// Switchovers that have promoted a replica.
    pub switchovers: u32,
    /// Lost instances that got another node.
    pub rebuilds: u32,
    /// Specs that needed a confirmation.
    pub refused_edits: u32,
    /// Starts that did not find their data.
    pub refused_starts: u32,
    /// Sessions that workers have opened.
    pub sessions: u32,
    /// Processes of apps that started on workers.
    pub starts_on_workers: u32,
    /// Releases that became current.
    pub releases: u32,
    /// Changes of variables among those.
    pub amendments: u32,
    /// Leaders that were lost while a release was queued, checked out, ran its command, was applied, and was rolled back.
    pub lost_leaders: [u32; 5],
}

/// Something that is to happen.
#[derive(Debug)]
enum Step {
    Commit { host: usize, life: u64, ticket: Ticket, transaction: Transaction },
    Tell { host: usize, life: u64, input: Box<Input> },
    Deliver { host: usize, life: u64 },
    Wake { host: usize, life: u64 },
    Act { host: usize, life: u64, ticket: Ticket, action: Action },
    Check { host: usize, life: u64 },
    Beat { host: usize, life: u64 },
    Start { host: usize },
    Tick,
    Begin,
    Edit,
    LeadRestores,
    Replicate,
    ChangeApp,
    LoseLeader { phase: usize },
    Exit { host: usize, instance: InstanceId, incarnation: u64, code: i32 },
    End(Trouble),
}

/// See the module.
pub(crate) struct Fleet<'s> {
    timeline: Timeline<Step>,
    rng: Rng,
    store: Store,
    hosts: Vec<Host>,
    network: Network,
    /// Who leads, and its term.
    leader: Option<(usize, Revision)>,
    terms: i64,
    /// Keys that list members.
    listed: BTreeSet<String>,
    generator: SpecGenerator,
    size: u32,
    /// The first node that each instance started on.
    data: BTreeMap<InstanceId, usize>,
    editor: Option<edits::SpecEditor>,
    restores: Option<restores::Restores>,
    replication: Option<roles::Replication>,
    apps: Option<apps::Apps>,
    troubled: bool,
    switches_network: bool,
    tally: Tally,
    seam: &'s mut dyn Seam,
    broken: Option<(Rule, String)>,
    trace: Option<Vec<String>>,
}

/// Runs one seed. `seam`: makes the seam; called twice when the run fails, because it is then run again for its trace.
pub fn run<S: Seam>(seed: u64, seam: impl Fn() -> S) -> Result<Tally, Box<Broken>> {
    run_scenario(Scenario::FixedSpec, seed, seam)
}

/// The same for [`Scenario::Edits`].
pub fn run_edits<S: Seam>(seed: u64, seam: impl Fn() -> S) -> Result<Tally, Box<Broken>> {
    run_scenario(Scenario::Edits, seed, seam)
}

/// The same for [`Scenario::Restores`].
pub fn run_restores<S: Seam>(seed: u64, seam: impl Fn() -> S) -> Result<Tally, Box<Broken>> {
    run_scenario(Scenario::Restores, seed, seam)
}

/// The same for [`Scenario::Roles`].
pub fn run_roles<S: Seam>(seed: u64, seam: impl Fn() -> S) -> Result<Tally, Box<Broken>> {
    run_scenario(Scenario::Roles, seed, seam)
}

/// The same for [`Scenario::Apps`].
pub fn run_apps<S: Seam>(seed: u64, seam: impl Fn() -> S) -> Result<Tally, Box<Broken>> {
    run_scenario(Scenario::Apps, seed, seam)
}

fn run_scenario<S: Seam>(scenario: Scenario, seed: u64, seam: impl Fn() -> S) -> Result<Tally, Box<Broken>> {
    attempt(scenario, seed, &mut seam(), false).map_err(|_| {
        let again = attempt(scenario, seed, &mut seam(), true);
        Box::new(again.err().unwrap_or_else(|| {
            panic!("seed {seed} failed once and not twice: something in a run does not come from its seed")
        }))
    })
}

/// Runs one seed for its verdict only.
pub fn judge(seed: u64, seam: &mut dyn Seam) -> Result<Tally, Rule> {
    attempt(Scenario::FixedSpec, seed, seam, false).map_err(|broken| broken.rule)
}

fn attempt(scenario: Scenario, seed: u64, seam: &mut dyn Seam, traced: bool) -> Result<Tally, Broken> {
    let mut rng = Rng::new(seed);
    let trouble = rng.millis(TROUBLE.0 * 1_000, TROUBLE.1 * 1_000);
    let mut fleet = Fleet::new(scenario, rng, seam, traced);
    let result = match scenario {
        Scenario::FixedSpec => {
            if seed % 2 == 1 {
                fleet.generator.add_route();
            }
            fleet.switches_network = seed % 5 == 4;
            fleet.through(trouble)
        }
        Scenario::Edits => fleet.through_edits(trouble),
        Scenario::Restores => {
            fleet.restores = Some(restores::Restores::default());
            fleet.lead_restores();
            fleet.through_edits(trouble)
        }
        Scenario::Roles => fleet.through_failovers(trouble),
        Scenario::Apps => fleet.through_releases(trouble / 2),
    };
    match result {
        Ok(()) => Ok(fleet.tally),
        Err((rule, what)) => Err(Broken { seed, scenario, rule, what, trace: fleet.trace.unwrap_or_default() }),
    }
}

impl<'s> Fleet<'s> {
    fn new(scenario: Scenario, mut rng: Rng, seam: &'s mut dyn Seam, traced: bool) -> Fleet<'s> {
        let count = match scenario {
            Scenario::FixedSpec | Scenario::Edits | Scenario::Restores => {
                usize::try_from(rng.between(2, 6)).unwrap_or(3)
            }
            Scenario::Roles => roles::NODES,
            Scenario::Apps => apps::CONTROL_NODES + apps::WORKERS,
        };
        let size = u32::try_from(rng.between(1, 8)).unwrap_or(3);
        let generator = SpecGenerator::fleet(&mut rng, size);
        let mut memory_mib = || rng.pick(&MEMORY_MIB).copied().unwrap_or_default();
        let hosts = (0..count).map(|number| Host::new(number, memory_mib())).collect();
        let mut fleet = Fleet {
            timeline: Timeline::new(),
            network: Network::whole(count),
            rng,
            store: Store::default(),
            hosts,
            leader: None,
            terms: 0,
            listed: BTreeSet::new(),
            generator,
            size,
            data: BTreeMap::new(),
            editor: None,
            restores: None,
            replication: None,
            apps: None,
            troubled: true,
            switches_network: false,
            tally: Tally::default(),
            seam,
            broken: None,
            trace: traced.then(Vec::new),
        };
        for host in 0..count {
            let after = fleet.rng.millis(0, 2_000);
            fleet.timeline.plan(after, Step::Start { host });
        }
        fleet.timeline.plan(TICK, Step::Tick);
        fleet.timeline.plan(Duration::from_secs(10), Step::Begin);
        fleet
    }

    fn through(&mut self, trouble: Duration) -> Result<(), (Rule, String)> {
        self.until(BEGIN.after(Duration::from_secs(5)))?;
        let first = self.hosts.iter().position(|host| host.agent.is_some()).unwrap_or(0);
        let life = self.hosts[first].life;
        let command = Box::new(Command::Apply(Box::new(self.generator.resolved())));
        self.tell(first, life, Input::Asked { ticket: Ticket(1), command });
        self.until(BEGIN.after(trouble))?;
        self.clear_up();
        if self.rng.chance(500) {
            let (host, sickness) = (self.rng.between(1, self.hosts.len() as u64) as usize - 1, self.draw_sickness());
            self.note(|| format!("--- n{} is sick until the others have taken over: {sickness:?}", host + 1));
            self.sicken(host, sickness);
            self.until_holds(Rule::Size, Fleet::is_full)?;
            self.note(|| format!("--- n{} is well again", host + 1));
            self.hosts[host].sickness = None;
        }
        self.tally.crowded += u32::from(self.backends_with_room() < self.size as usize);
        self.until_holds(Rule::Whole, Fleet::is_whole)
    }

    fn through_edits(&mut self, trouble: Duration) -> Result<(), (Rule, String)> {
        self.editor = Some(edits::SpecEditor::new(self.generator.has_containers(), self.restores.is_some()));
        self.until(BEGIN.after(Duration::from_secs(5)))?;
        self.repair();
        self.edit();
        self.until(BEGIN.after(trouble))?;
        self.clear_up();
        self.repair();
        self.until_holds(Rule::Whole, Fleet::is_database_whole)
    }

    /// Runs until a condition has held for ten seconds.
    fn until_holds(&mut self, rule: Rule, holds: fn(&Self) -> Result<(), String>) -> Result<(), (Rule, String)> {
        let cleared = self.timeline.now();
        let mut since: Option<Time> = None;
        loop {
            self.until(self.timeline.now().after(Duration::from_secs(1)))?;
            for host in 0..self.hosts.len() {
                if self.store.truth().node_goals.contains_key(&self.hosts[host].name) {
                    self.drain(host, false);
                }
            }
            if self.editor.is_some() {
                self.accept_losses();
            }
            match holds(self) {
                Ok(()) => {
                    let since = *since.get_or_insert(self.timeline.now());
                    if self.timeline.now().since(since) >= Duration::from_secs(10) {
                        return Ok(());
                    }
                }
                Err(what) if self.timeline.now().since(cleared) > WHOLE_MAX => return Err((rule, what)),
                Err(_) => since = None,
            }
        }
    }

    fn until(&mut self, last: Time) -> Result<(), (Rule, String)> {
        while let Some(step) = self.timeline.next(last) {
            self.step(step);
            if let Some(broken) = self.broken.take() {
                return Err(broken);
            }
        }
        Ok(())
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Commit { host, life, ticket, transaction } => self.take_in(host, life, ticket, transaction),
            Step::Tick => self.tick(),
            Step::Begin => self.begin_trouble(),
            Step::Edit => self.edit(),
            Step::LeadRestores => self.lead_restores(),
            Step::Replicate => self.replicate(),
            Step::ChangeApp => self.change_app(),
            Step::LoseLeader { phase } => self.lose_leader(phase),
            Step::Exit { host, instance, incarnation, code } => {
                self.exit_app_program(host, instance, incarnation, code)
            }
            Step::End(trouble) => self.end_trouble(trouble),
            Step::Start { host } => self.start_agent(host),
            Step::Tell { host, .. }
            | Step::Deliver { host, .. }
            | Step::Wake { host, .. }
            | Step::Act { host, .. }
            | Step::Check { host, .. }
            | Step::Beat { host, .. }
                if self.hosts[host].paused =>
            {
                self.timeline.plan(TICK, step);
            }
            Step::Tell { host, life, input } => self.tell(host, life, *input),
            Step::Deliver { host, life } => self.deliver(host, life),
            Step::Wake { host, life } => self.wake(host, life),
            Step::Act { host, life, ticket, action } => self.act(host, life, ticket, &action),
            Step::Check { host, life } => self.check(host, life),
            Step::Beat { host, life } => self.beat(host, life),
        }
    }

    fn note(&mut self, line: impl FnOnce() -> String) {
        if let Some(trace) = &mut self.trace {
            let at = self.timeline.now().since(BEGIN);
            trace.push(format!("{:>9.3}s  {}", at.as_secs_f64(), line()));
        }
    }

    fn breaks(&mut self, rule: Rule, what: String) {
        self.broken.get_or_insert((rule, what));
    }
}
