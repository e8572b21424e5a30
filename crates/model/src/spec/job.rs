//! `jobs:` — things to execute: a playbook, a command here or on hosts, a request, or steps of these.

use super::command::expand;
use super::{EnvironmentValue, Secret, inline_secret};
use crate::duration::Span;
use crate::{Name, limits};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// A thing to execute. Exactly one of `exec`, `ansible`, `adhoc`, `ssh`, `http`, `regrow` and `steps` says what.
///
/// `${NAME}` in its texts is replaced by the parameter of that name, `$$` is a dollar sign. A value is always data: it
/// stays one word of a command, is quoted for a remote shell, escaped in a URL, and never templated by Ansible.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Job {
    /// For people: what it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// What a run may be given, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters: BTreeMap<String, Parameter>,
    /// Secrets that its runs get, by the name of the variable that holds it. One whose name is none for Ansible is in a
    /// playbook's environment only.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, Secret>,
    /// The variables of its app, which its `exec` commands get. `${secret.NAME}` and `$$` are as in a group's.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(skip)]
    pub environment: BTreeMap<String, String>,
    /// The group whose files or image, environment, secrets and user its `exec` commands get, as in `regrow shell`.
    #[serde(default, rename = "in", skip_serializing_if = "Option::is_none")]
    pub group: Option<Name>,
    /// In an app, whether its `exec` commands run in the app's sandbox. Default: the app's `sandbox`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sandbox: Option<bool>,
    /// Takes the place of `sandbox` in a release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub app_sandbox: Option<Box<crate::sandbox::AppSandbox>>,
    /// A command on the worker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exec: Option<Exec>,
    /// An Ansible playbook, or roles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ansible: Option<Ansible>,
    /// One Ansible module on hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    adhoc: Option<Adhoc>,
    /// A command on hosts, by SSH.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ssh: Option<Ssh>,
    /// An HTTP request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    http: Option<Http>,
    /// A command of Regrow itself, such as `[build]` or `[package, web]`, with the worker's cache and agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    regrow: Option<Exec>,
    /// Several of these, one after the other. An empty list does nothing, and is done at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    steps: Option<Vec<Step>>,
    /// Who goes first when not all can run: 0 to 9, the higher first. Default 5.
    #[serde(default = "default_priority")]
    #[schemars(range(min = 0, max = limits::PRIORITY_MAX))]
    pub priority: u8,
    /// What may run at the same time.
    #[serde(default)]
    pub concurrency: Concurrency,
    /// Labels that a worker must have to run it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub labels: Vec<Name>,
    /// Longest that one try may take; then it is stopped. Default 2000 s.
    #[serde(default = "default_timeout")]
    pub timeout: Span,
    /// Time between the signal that stops a run and SIGKILL. Default 10 s.
    #[serde(default = "default_grace")]
    pub grace: Span,
    /// How long the result and the output are kept. Default 5000 s.
    #[serde(default = "default_retention")]
    pub retention: Span,
    /// A run that has not started so long after it was due never does. Default: it waits for ever.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_within: Option<Span>,
    /// What happens after a failure.
    #[serde(default)]
    pub retry: Retry,
    /// What happens when the worker is lost in mid-run. Default `fail`: nobody knows how far it came.
    #[serde(default)]
    pub on_loss: OnLoss,
    /// What happens to hosts that gossip says are dead. Default `run`.
    #[serde(default)]
    pub down: Down,
    /// Most output kept of a run, MiB of its text: 1 to 64. Of more the beginning and the end are kept, with a notice between
    /// them. Artefacts, the files that a run leaves in the folder `REGROW_ARTEFACTS`, may have half as much. Default 4.
    #[serde(default = "default_output")]
    #[schemars(range(min = 1, max = limits::RUN_OUTPUT_MIB_MAX))]
    pub output_mib: u32,
    /// Most memory of each process of a run, MiB: 16 to 1,048,576. Default 4096.
    #[serde(default = "default_memory")]
    #[schemars(range(min = 16, max = limits::RUN_MEMORY_MIB_MAX))]
    pub memory_mib: u32,
    /// Whether `POST /api/hooks/NAME` may start it: the request is signed with this secret (HMAC-SHA256 of the body, in
    /// `X-Hub-Signature-256`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub webhook: Option<Secret>,
}

fn default_priority() -> u8 {
    5
}

fn default_timeout() -> Span {
    Span::secs(2_000)
}

fn default_grace() -> Span {
    Span::secs(10)
}

fn default_retention() -> Span {
    Span::secs(5_000)
}

fn default_output() -> u32 {
    4
}

fn default_memory() -> u32 {
    4096
}

/// One question of a job's survey.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Parameter {
    /// What sort of value. Default `text`.
    #[serde(default, rename = "type")]
    pub sort: ParameterType,
    /// For people: what it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Its value when none is given. Without it the parameter must be given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default: Option<serde_json::Value>,
    /// The values that it may have; for a list each of its items.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub choices: Vec<String>,
    /// A regular expression that the whole text must match; for a list each of its items.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pattern: Option<String>,
    /// Smallest number, or fewest characters or items.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min: Option<i64>,
    /// Largest number, or most characters or items.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max: Option<i64>,
}

/// Sorts of parameters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ParameterType {
    /// One line of text.
    #[default]
    Text,
    /// Text of several lines; `\r\n`, as browsers send it, becomes `\n`.
    Lines,
    /// A host's name or address: letters, digits, `.`, `-`, `_` and `:`, the first a letter or digit.
    Host,
    /// A name: 1 to 63 of `A-Z a-z 0-9 - _ .`, the first a letter or digit.
    Name,
    /// A whole number.
    Integer,
    /// `true` or `false`.
    Boolean,
    /// Names, as a list or with commas between them.
    List,
}

/// A command on the worker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Exec {
    /// Program and arguments; no shell. A list parameter that is a whole word becomes as many words.
    pub command: Vec<String>,
    /// Working directory, relative to the spec's folder, which is the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<String>,
    /// Environment in addition to `PATH`, `HOME`, `LANG`; parameters are in it as `PARAM_NAME`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, String>,
}

/// An Ansible playbook, or roles. All parameters are its extra variables.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Ansible {
    /// The playbook's file, relative to the spec's folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub playbook: Option<String>,
    /// Roles instead of a playbook: one is made that applies them in this order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<String>,
    /// Where hosts and connections come from.
    #[serde(default)]
    pub target: Target,
    /// Only tasks with one of these tags.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// No tasks with one of these tags.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skip_tags: Vec<String>,
    /// Extra variables beside the parameters.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub vars: BTreeMap<String, serde_json::Value>,
    /// The one of `secrets` that opens vaulted files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vault: Option<String>,
    /// Say what would change and change nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub check: bool,
    /// Show what changes in files.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub diff: bool,
}

/// One Ansible module on hosts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Adhoc {
    /// The module: `ping`, `ansible.builtin.command`.
    pub module: String,
    /// Its arguments as `key=value …`, or the command of one that takes a command, with `chdir=`, `creates=` and the like as
    /// `ansible -a` has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub args: Option<String>,
    /// Where hosts and connections come from.
    #[serde(default)]
    pub target: Target,
    /// Say what would change and change nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub check: bool,
}

/// Which hosts Ansible works on, and how it reaches them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Target {
    /// An inventory's file or folder, relative to the spec's folder; hosts that are in none, with a comma behind each
    /// (`${host},`); or `catalog`: nodes, and a group for each service, as the cluster is when the run is accepted. Default
    /// `catalog`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inventory: Option<String>,
    /// Only these of its hosts and groups. Default: all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub limit: Vec<String>,
    /// The user to log in as.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Become root there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub r#become: bool,
    /// Hosts worked on at a time. Default: Ansible's own, 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000))]
    pub forks: Option<u32>,
}

/// A command on hosts, by the system's `ssh`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Ssh {
    /// The hosts.
    pub hosts: Vec<String>,
    /// Program and arguments, each quoted for the shell of the host.
    pub command: Vec<String>,
    /// The user to log in as.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The hosts' port. Default: as ssh's configuration says, else 22.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65_535))]
    pub port: Option<u16>,
    /// A configuration for ssh (`ssh -F`), relative to the spec's folder: keys, known hosts, jump hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config: Option<String>,
    /// Hosts at a time. Default 20.
    #[serde(default = "default_parallel")]
    #[schemars(range(min = 1, max = 1_000))]
    pub parallel: u32,
}

fn default_parallel() -> u32 {
    20
}

/// An HTTP request. It succeeds on an answer of 2xx.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Http {
    /// Whole `http://` or `https://` URL; values of parameters are percent-escaped in it.
    pub url: String,
    /// The method. Default `GET`.
    #[serde(default = "default_method")]
    pub method: String,
    /// Headers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// Headers that nobody may see: a `${NAME}` in these is one of `secrets`, never a parameter. They are sent by
    /// `https://` only, and to this machine.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secret_headers: BTreeMap<String, String>,
    /// PEM file of the certificate authorities that an `https://` server's certificate must come from, relative to the
    /// spec's folder; a server that signed its own needs one with `CA:FALSE`. Default: those that the worker's system
    /// believes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The body; without it a `POST` or `PUT` sends the parameters as JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
}

fn default_method() -> String {
    "GET".to_owned()
}

/// A commit of a git repository, in a folder that is removed when the run ends.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Checkout {
    /// The repository: a URL, or a path relative to the spec's folder. Git uses the credentials of the worker's user.
    pub git: String,
    /// A whole commit id, a branch or a tag. Default `HEAD`.
    #[serde(default = "default_commit")]
    pub commit: String,
}

fn default_commit() -> String {
    "HEAD".to_owned()
}

/// One step of a job. Exactly one of `exec`, `ansible`, `adhoc`, `ssh`, `http`, `regrow` and `checkout` says what.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// Its name, which differs from those of the other steps.
    pub name: Name,
    /// A command on the worker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exec: Option<Exec>,
    /// An Ansible playbook, or roles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ansible: Option<Ansible>,
    /// One Ansible module on hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    adhoc: Option<Adhoc>,
    /// A command on hosts, by SSH.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ssh: Option<Ssh>,
    /// An HTTP request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    http: Option<Http>,
    /// A command of Regrow itself, such as `[build]` or `[package, web]`, with the worker's cache and agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    regrow: Option<Exec>,
    /// Checks out a commit. The `exec` and `regrow` steps after it run in that checkout instead of the spec's folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    checkout: Option<Checkout>,
    /// After what it runs. Default `success`: all before it succeeded.
    #[serde(default)]
    pub when: When,
    /// Parameters and the text that they must have for it to run.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub only: BTreeMap<String, String>,
}

/// What a step does, or a job without steps. A file names it by one key of [`Step`] or [`Job`]; code reads it here, so that
/// the compiler lists what a new kind needs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum StepKind<'a> {
    /// A command on the worker.
    Exec(&'a Exec),
    /// A playbook, or roles.
    Ansible(&'a Ansible),
    /// One Ansible module.
    Adhoc(&'a Adhoc),
    /// A command on hosts.
    Ssh(&'a Ssh),
    /// A request.
    Http(&'a Http),
    /// A command of Regrow itself.
    Regrow(&'a Exec),
    /// A commit for the following steps.
    Checkout(&'a Checkout),
}

impl StepKind<'_> {
    /// The key that names it.
    pub fn key(self) -> &'static str {
        match self {
            StepKind::Exec(_) => "exec",
            StepKind::Ansible(_) => "ansible",
            StepKind::Adhoc(_) => "adhoc",
            StepKind::Ssh(_) => "ssh",
            StepKind::Http(_) => "http",
            StepKind::Regrow(_) => "regrow",
            StepKind::Checkout(_) => "checkout",
        }
    }
}

/// For people, in a line: `exec ./backup --all`.
impl fmt::Display for StepKind<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ", self.key())?;
        match self {
            StepKind::Exec(exec) | StepKind::Regrow(exec) => f.write_str(&exec.command.join(" ")),
            StepKind::Ansible(Ansible { playbook: Some(playbook), .. }) => f.write_str(playbook),
            StepKind::Ansible(ansible) => write!(f, "roles {}", ansible.roles.join(", ")),
            StepKind::Adhoc(Adhoc { module, args: Some(args), .. }) => write!(f, "{module} {args}"),
            StepKind::Adhoc(adhoc) => f.write_str(&adhoc.module),
            StepKind::Ssh(ssh) => write!(f, "{}: {}", ssh.hosts.join(","), ssh.command.join(" ")),
            StepKind::Http(http) => write!(f, "{} {}", http.method, http.url),
            StepKind::Checkout(checkout) => write!(f, "{} {}", checkout.git, checkout.commit),
        }
    }
}

/// What a job does.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum JobKind<'a> {
    /// One thing.
    Single(StepKind<'a>),
    /// One thing after the other.
    Steps(&'a [Step]),
}

/// The kinds that a file names, of a step and of a job alike.
fn kinds<'a>(
    exec: &'a Option<Exec>,
    ansible: &'a Option<Ansible>,
    adhoc: &'a Option<Adhoc>,
    ssh: &'a Option<Ssh>,
    http: &'a Option<Http>,
    regrow: &'a Option<Exec>,
) -> impl Iterator<Item = StepKind<'a>> {
    let exec = exec.as_ref().map(StepKind::Exec);
    let ansible = ansible.as_ref().map(StepKind::Ansible);
    let adhoc = adhoc.as_ref().map(StepKind::Adhoc);
    let ssh = ssh.as_ref().map(StepKind::Ssh);
    let http = http.as_ref().map(StepKind::Http);
    let regrow = regrow.as_ref().map(StepKind::Regrow);
    [exec, ansible, adhoc, ssh, http, regrow].into_iter().flatten()
}

impl Step {
    /// The kinds that the file names. The rules accept a step that names one.
    pub fn kinds(&self) -> impl Iterator<Item = StepKind<'_>> {
        let Step { exec, ansible, adhoc, ssh, http, regrow, checkout, name: _, when: _, only: _ } = self;
        kinds(exec, ansible, adhoc, ssh, http, regrow).chain(checkout.as_ref().map(StepKind::Checkout))
    }

    /// What it does; `None` only for one that the rules would refuse.
    pub fn kind(&self) -> Option<StepKind<'_>> {
        self.kinds().next()
    }
}

impl Job {
    /// The kinds that the file names. The rules accept a job that names one.
    pub fn kinds(&self) -> impl Iterator<Item = JobKind<'_>> {
        let single =
            kinds(&self.exec, &self.ansible, &self.adhoc, &self.ssh, &self.http, &self.regrow).map(JobKind::Single);
        single.chain(self.steps.as_deref().map(JobKind::Steps))
    }

    /// What it does; `None` only for one that the rules would refuse.
    pub fn kind(&self) -> Option<JobKind<'_>> {
        self.kinds().next()
    }

    /// Adds the variables of its app that it does not have. With `in` it has them from its group.
    ///
    /// Those that need an instance are left out: `as_file`, and `${PORT}` and the like.
    pub fn add_variables(&mut self, variables: &BTreeMap<String, EnvironmentValue>) {
        let runs_here = |step: &Step| step.exec.is_some();
        if self.group.is_some() || self.exec.is_none() && !self.steps.iter().flatten().any(runs_here) {
            return;
        }
        for (name, value) in variables.iter().filter(|(name, _)| !self.secrets.contains_key(*name)) {
            let text = match value {
                EnvironmentValue::Text(text) => text.clone(),
                EnvironmentValue::Secret(secret) if secret.as_file => continue,
                EnvironmentValue::Secret(secret) => format!("${{secret.{}}}", secret.secret),
            };
            let is_known = |name: &str| {
                inline_secret::named(name).is_some()
                    || super::LinkVariable::named(name).is_some()
                    || super::Database::named(name).is_some()
            };
            if expand(&text, |name| is_known(name).then_some("")).is_ok() {
                self.environment.entry(name.clone()).or_insert(text);
            }
        }
    }
}

/// After what a step runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum When {
    /// No step before it failed.
    #[default]
    Success,
    /// A step before it failed.
    Failure,
    /// In any case.
    Always,
}

/// What may run at the same time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Concurrency {
    /// Runs of this job at a time. Default: any number.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = limits::CONCURRENCY_RUNS_MAX))]
    pub runs: Option<u32>,
    /// Keys that only one run of any job has at a time: `host-${host}`, `env-${env}`. One with a list parameter in it
    /// becomes as many.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<String>,
}

/// What happens after a failure.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Retry {
    /// Tries again at most so often: 0 to 100. Default 0. A run that used them all is a dead letter.
    #[schemars(range(min = 0, max = limits::RETRIES_MAX))]
    pub times: u32,
    /// Wait before the first one; it doubles with each. Default 10 s.
    pub delay: Span,
    /// Longest wait. Default 10 min.
    pub max_delay: Span,
}

impl Default for Retry {
    fn default() -> Retry {
        Retry { times: 0, delay: Span::secs(10), max_delay: Span::secs(600) }
    }
}

/// What happens when the worker is lost in mid-run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum OnLoss {
    /// The run has failed.
    #[default]
    Fail,
    /// It is run again from its beginning; it must be harmless to do so.
    Retry,
    /// It is run again from the step that was under way.
    Resume,
}

/// What happens to hosts that gossip says are dead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Down {
    /// They are tried like all others.
    #[default]
    Run,
    /// They are left out.
    Skip,
    /// The run waits until all of its hosts are back.
    Park,
}
