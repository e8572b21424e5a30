//! `regrow exec`: a command on many hosts over SSH.

mod select;
mod show;

use crate::client::ssh::{Run, Settings, Ssh, Stream};
use crate::decide::report::{Ending, HostResult, Tally};
use crate::decide::rollout::{Next, Pace, Rollout, Share};
use crate::decide::{Target as Host, labels, quoted};
use clap::Args;
use regrow_client::exit::{Code, Failure};
use regrow_client::target::Target;
use show::Show;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// Lines and results that can wait to be printed.
const TOLD: usize = 4_096;

/// Run a command on many hosts over SSH
///
/// The remote program receives the arguments exactly as given here: no shell interprets
/// them, unless --shell is set. Connections use the system's `ssh` with its
/// configuration, keys and known hosts.
///
/// HOSTS can be:
///   web[1-20].shop,db1                    names, with ranges
///   @FILE                                 a file with one host per line
///   service/NAME, group/NAME, node/all    hosts that the agent knows
///   Ansible host patterns                 with --inventory
///   !HOSTS                                excludes hosts
///
/// Examples:
///   regrow exec web[1-20],db1 -- uptime
///   regrow exec service/web '!web3' --sudo -- systemctl restart nginx
///   regrow exec -i hosts.ini 'prod:!db' --batch 10% --max-failures 2 -- /opt/update
///   regrow exec @hosts --shell -- 'df -h | tail -n +2'
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Exec {
    /// Hosts to run on
    #[arg(value_name = "HOSTS", required = true)]
    hosts: Vec<String>,
    /// The command and its arguments
    #[arg(value_name = "COMMAND", last = true, required_unless_present = "dry_run")]
    command: Vec<String>,
    /// Ansible inventory: a file (INI, YAML or JSON), a folder of files, or a program; can be repeated
    #[arg(long, short, value_name = "FILE")]
    inventory: Vec<PathBuf>,
    /// Maximum number of hosts at the same time
    #[arg(long, short, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..=1000))]
    fanout: u16,
    /// Run in batches of N hosts or N%. The next batch starts when the last one has finished
    #[arg(long, value_name = "N|N%")]
    batch: Option<Share>,
    /// Time to wait between batches
    #[arg(long, value_name = "DURATION", default_value = "0s", requires = "batch")]
    pause: humantime::Duration,
    /// Stop starting new hosts when more than N hosts, or N%, have failed. Default: 0 with --batch, else no limit
    #[arg(long, value_name = "N|N%")]
    max_failures: Option<Share>,
    /// Time limit for each host. A command that exceeds it may keep running on the host
    #[arg(long, value_name = "DURATION", default_value = "5m")]
    timeout: humantime::Duration,
    /// Time limit for connecting to a host
    #[arg(long, value_name = "DURATION", default_value = "10s")]
    connect_timeout: humantime::Duration,
    /// Run the command with `sudo -n` as root, or as USER
    #[arg(long, value_name = "USER", num_args = 0..=1, default_missing_value = "root", require_equals = true)]
    sudo: Option<String>,
    /// Run the command in a remote shell. Give it as one argument; it can have pipes and variables
    #[arg(long)]
    shell: bool,
    /// File to send to the command's standard input on each host
    #[arg(long, value_name = "FILE")]
    input: Option<PathBuf>,
    /// User to log in as, unless the host or the ssh configuration specifies one
    #[arg(long, short, value_name = "USER")]
    user: Option<String>,
    /// SSH port, unless the host or the ssh configuration specifies one
    #[arg(long, short, value_name = "PORT")]
    port: Option<u16>,
    /// File of the private key, unless the host or the ssh configuration specifies one
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,
    /// Jump hosts, as for `ssh -J`
    #[arg(long, short = 'J', value_name = "HOSTS")]
    jump: Option<String>,
    /// Forward your ssh agent to the hosts
    #[arg(long, short = 'A')]
    forward_agent: bool,
    /// Configuration file for `ssh`, instead of your own
    #[arg(long, value_name = "FILE")]
    ssh_config: Option<PathBuf>,
    /// Option for ssh, as for `ssh -o`; can be repeated
    #[arg(long, short = 'o', value_name = "OPTION")]
    option: Vec<String>,
    /// Additional file of known host keys
    #[arg(long, value_name = "FILE")]
    known_hosts: Option<PathBuf>,
    /// Accept and save the key of an unknown host. A changed key is always refused
    #[arg(long)]
    accept_new: bool,
    /// How long to keep connections open for the next command; 0s closes them at once
    #[arg(long, value_name = "DURATION", default_value = "60s")]
    keep: humantime::Duration,
    /// Maximum output to keep for each host, in bytes. The middle of longer output is dropped
    #[arg(long, value_name = "BYTES", default_value_t = 1 << 20, value_parser = clap::value_parser!(u32).range(64..=64 << 20))]
    output_limit: u32,
    /// Print lines as they arrive, instead of grouping equal results at the end
    #[arg(long)]
    stream: bool,
    /// Print the hosts and the command without running it
    #[arg(long)]
    dry_run: bool,
    /// Print one JSON object per host when it finishes; with --stream, also one per line of output
    #[arg(long)]
    json: bool,
}

/// A message from a host's task to the screen.
enum HostMessage {
    Line(usize, Stream, String),
    Ended(usize, HostResult),
}

impl Exec {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let line = self.line()?;
        let hosts = select::hosts(&self.hosts, &self.inventory, target).await?;
        if self.dry_run {
            return show::dry_run(&hosts, &line, self.json);
        }
        let ssh = Ssh::open(self.settings()).map_err(Failure::failed)?;
        let names = labels(&hosts);
        let mut show = Show::new(names.clone(), self.json, self.stream);
        let hosts = names.into_iter().zip(hosts).collect();
        let results = self.roll(Arc::new(ssh), Arc::new(hosts), line.into(), &mut show).await?;
        let mut tally = Tally::default();
        results.iter().for_each(|result| tally.count(&result.ending));
        show.end(&results, tally)?;
        match tally {
            tally if tally.all_ok() => Ok(()),
            Tally { failed: 0, timed_out: 0, .. } => Err(Failure::new(Code::Unreachable, tally.shown())),
            Tally { failed: 0, .. } => Err(Failure::new(Code::TimedOut, tally.shown())),
            tally => Err(Failure::failed(tally.shown())),
        }
    }

    /// The line for the remote shell; nothing without a command, which only a dry run may leave out.
    fn line(&self) -> Result<String, Failure> {
        if self.command.is_empty() {
            return Ok(String::new());
        }
        let mut words = self.command.clone();
        if self.shell {
            let [script] = words.as_slice() else {
                return Err(Failure::usage(
                    "--shell takes the command as one quoted argument: regrow exec HOSTS --shell -- 'df -h | wc -l'",
                ));
            };
            words = vec!["sh".to_owned(), "-c".to_owned(), script.clone()];
        }
        if let Some(user) = &self.sudo {
            words.splice(0..0, ["sudo", "-n", "-u", user, "--"].map(str::to_owned));
        }
        Ok(quoted(&words))
    }

    fn settings(&self) -> Settings {
        Settings {
            config: self.ssh_config.clone(),
            user: self.user.clone(),
            port: self.port,
            identity: self.identity.clone(),
            jump: self.jump.clone(),
            forward_agent: self.forward_agent,
            known_hosts: self.known_hosts.clone(),
            accept_new: self.accept_new,
            options: self.option.clone(),
            connect_timeout: self.connect_timeout.into(),
            keep: self.keep.into(),
        }
    }

    fn pace(&self) -> Pace {
        let strict = self.batch.map(|_| Share::Count(0));
        Pace { fanout: self.fanout.into(), batch: self.batch, max_failures: self.max_failures.or(strict) }
    }

    /// Runs the command everywhere; the results are in the order of the hosts.
    async fn roll(
        &self,
        ssh: Arc<Ssh>,
        hosts: Arc<Vec<(String, Host)>>,
        line: Arc<str>,
        show: &mut Show,
    ) -> Result<Vec<HostResult>, Failure> {
        let mut rollout = Rollout::new(hosts.len(), self.pace());
        let mut results: Vec<Option<HostResult>> = hosts.iter().map(|_| None).collect();
        let (sender, mut told) = mpsc::channel(TOLD);
        let mut running = JoinSet::new();
        let mut interrupts = 0;
        loop {
            match rollout.step() {
                Next::Start(at) => {
                    show.begun(at);
                    running.spawn(self.one(ssh.clone(), hosts.clone(), line.clone(), at, sender.clone()));
                    continue;
                }
                Next::BatchEnded => {
                    tokio::select! {
                        () = tokio::time::sleep(self.pause.into()) => rollout.begin_batch(),
                        _ = tokio::signal::ctrl_c() => rollout.stop(),
                    }
                    continue;
                }
                Next::Done => break,
                Next::Wait => {}
            }
            tokio::select! {
                message = told.recv() => match message {
                    Some(HostMessage::Line(at, stream, line)) => show.line(at, stream, &line)?,
                    Some(HostMessage::Ended(at, result)) => {
                        rollout.ended(at, !result.ending.is_ok());
                        show.ended(&result)?;
                        results[at] = Some(result);
                    }
                    None => break,
                },
                _ = tokio::signal::ctrl_c() => {
                    interrupts += 1;
                    rollout.stop();
                    if interrupts > 1 {
                        break;
                    }
                    show.say("No more hosts will be started. Press Ctrl-C again to disconnect from the running ones.");
                }
            }
        }
        running.abort_all();
        let ended = |((name, host), result): (&(String, Host), Option<HostResult>)| {
            result.unwrap_or_else(|| HostResult {
                host: name.clone(),
                port: host.port,
                ending: Ending::NotBegun,
                millis: 0,
                stdout: String::new(),
                stderr: String::new(),
            })
        };
        Ok(hosts.iter().zip(results).map(ended).collect())
    }

    /// One host, to its end.
    fn one(
        &self,
        ssh: Arc<Ssh>,
        hosts: Arc<Vec<(String, Host)>>,
        line: Arc<str>,
        at: usize,
        told: mpsc::Sender<HostMessage>,
    ) -> impl Future<Output = ()> + Send + use<> {
        let (input, timeout) = (self.input.clone(), Duration::from(self.timeout));
        let (output_bytes_max, stream) = (self.output_limit as usize, self.stream);
        async move {
            let begun = Instant::now();
            let run = Run { line: &line, input: input.as_deref(), timeout, output_bytes_max };
            let (lines, mut coming) = mpsc::unbounded_channel();
            let (name, host) = &hosts[at];
            let said = ssh.run(host, run, |from, line| {
                if stream {
                    let _ = lines.send((from, line.to_owned()));
                }
            });
            tokio::pin!(said);
            // If printing is slow, reading from the host pauses, so that lines do not pile up in memory.
            let said = loop {
                tokio::select! {
                    biased;
                    Some((from, line)) = coming.recv() => drop(told.send(HostMessage::Line(at, from, line)).await),
                    said = &mut said => break said,
                }
            };
            while let Ok((from, line)) = coming.try_recv() {
                let _ = told.send(HostMessage::Line(at, from, line)).await;
            }
            let millis = u64::try_from(begun.elapsed().as_millis()).unwrap_or(u64::MAX);
            let (ending, stdout, stderr) = (said.ending, said.stdout, said.stderr);
            let result = HostResult { host: name.clone(), port: host.port, ending, millis, stdout, stderr };
            let _ = told.send(HostMessage::Ended(at, result)).await;
        }
    }
}
