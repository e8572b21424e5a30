//! From a job and what a run is given to an order that a worker can carry out without asking anybody.

pub use super::error::OrderError;
use super::expand::{Texts, json, percent};
use super::inventory;
use regrow_model::limits::{CONCURRENCY_KEYS_MAX, PRIORITY_MAX, RUN_BYTES_MAX};
use regrow_model::run::{
    AnsibleTask, ExecTask, HttpTask, Inventory, ModuleArgs, Order, Play, Slot, SshTask, StepTask, Task,
};
use regrow_model::sandbox::Sandbox;
use regrow_model::spec::survey::{Answers, is_host, is_name};
use regrow_model::spec::{Adhoc, Ansible, Checkout, Exec, Http, JobKind, Ssh, Step, StepKind, Target};
use regrow_model::{Kind, Name, Ref, Time, View, desired};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What somebody wants run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RunRequest {
    /// Values of the job's parameters.
    pub parameters: BTreeMap<String, Value>,
    /// Another priority than the job's, 0 to 9.
    #[schemars(range(min = 0, max = PRIORITY_MAX))]
    pub priority: Option<u8>,
    /// Not before, milliseconds since the Unix epoch.
    pub at: Option<Time>,
    /// Not before so many seconds from now.
    pub delay_seconds: Option<u64>,
    /// Latest time to start, milliseconds since the Unix epoch.
    pub deadline: Option<Time>,
    /// Only these hosts of those that the job works on; a rerun on failed hosts names them.
    pub limit: Vec<String>,
    /// A word of the caller's own: a second request with it, while the first is known, is the first.
    pub key: Option<String>,
}

/// Makes the order of a run. `by`: who asks, for people.
pub fn order(view: &View, name: &Name, request: &RunRequest, by: &str, now: Time) -> Result<Order, OrderError> {
    if let Some(held) = regrow_scheduler::unknown::held(view, &Ref::new(Kind::Job, name)) {
        return Err(OrderError::Text(held.why));
    }
    let job = view.jobs.get(name).ok_or_else(|| OrderError::NoJob(name.clone()))?;
    order_of(view, name, job, request, by, now)
}

/// The same for a job that need not be the spec's.
pub fn order_of(
    view: &View,
    name: &Name,
    job: &desired::Job,
    request: &RunRequest,
    by: &str,
    now: Time,
) -> Result<Order, OrderError> {
    let desired::Job { spec, root, .. } = job;
    let answers = spec.answers(&request.parameters).map_err(OrderError::Answers)?;
    let maker = Maker { view, texts: Texts::of(&answers), answers: &answers, limit: &request.limit, job: spec };
    let task = match spec.kind().ok_or_else(nothing_to_do)? {
        JobKind::Single(step) => maker.task(step)?,
        JobKind::Steps(steps) => Task::Steps(maker.steps(steps)?),
    };
    if request.priority.is_some_and(|priority| priority > PRIORITY_MAX) {
        let found = request.priority.unwrap_or_default().to_string();
        return Err(OrderError::Place { place: "the priority", found, wanted: "0 to 9" });
    }
    let due = due(request, now);
    let within = spec.start_within.map(|within| due.after(within.0));
    let order = Order {
        job: name.clone(),
        by: by.to_owned(),
        hosts: hosts(&task),
        slots: maker.slots(name, spec.concurrency.runs, &spec.concurrency.keys)?,
        task,
        root: root.clone(),
        sandbox: spec.app_sandbox.as_ref().map(|app| Box::new(Sandbox::new(app, root))),
        secrets: spec.secrets.clone(),
        environment: spec.environment.clone(),
        priority: request.priority.unwrap_or(spec.priority),
        labels: spec.labels.clone(),
        timeout: spec.timeout,
        grace: spec.grace,
        retention: spec.retention,
        deadline: [within, request.deadline].into_iter().flatten().min(),
        retry: spec.retry.clone(),
        on_loss: spec.on_loss,
        down: spec.down,
        output_mib: spec.output_mib,
        memory_mib: spec.memory_mib,
        answers,
    };
    let bytes = serde_json::to_vec(&order).expect("model types always serialise").len();
    if bytes > RUN_BYTES_MAX {
        return Err(OrderError::Large { bytes, max: RUN_BYTES_MAX });
    }
    Ok(order)
}

/// When a request may start.
pub fn due(request: &RunRequest, now: Time) -> Time {
    let delayed = now.after(Duration::from_secs(request.delay_seconds.unwrap_or(0)));
    request.at.unwrap_or(Time(0)).max(delayed)
}

fn nothing_to_do() -> OrderError {
    OrderError::Text("the job does not say what to do".to_owned())
}

struct Maker<'a> {
    view: &'a View,
    texts: Texts<'a>,
    answers: &'a Answers,
    limit: &'a [String],
    job: &'a regrow_model::spec::Job,
}

impl Maker<'_> {
    fn task(&self, kind: StepKind<'_>) -> Result<Task, OrderError> {
        match kind {
            StepKind::Exec(exec) if let Some(group) = &self.job.group => Ok(self.in_group(group, self.exec(exec)?)),
            StepKind::Exec(exec) => self.exec(exec).map(Task::Exec),
            StepKind::Regrow(exec) => self.exec(exec).map(Task::Regrow),
            StepKind::Checkout(checkout) => self.checkout(checkout),
            StepKind::Ansible(ansible) => self.ansible(ansible),
            StepKind::Adhoc(adhoc) => self.adhoc(adhoc),
            StepKind::Ssh(ssh) => self.ssh(ssh),
            StepKind::Http(http) => self.http(http),
        }
    }

    fn exec(&self, exec: &Exec) -> Result<ExecTask, OrderError> {
        let mut environment = BTreeMap::new();
        for (name, value) in &exec.environment {
            environment.insert(name.clone(), self.texts.text(value)?);
        }
        let command = self.texts.words(&exec.command)?;
        Ok(ExecTask { command, directory: exec.directory.clone(), environment })
    }

    /// The worker runs `regrow shell`, and passes the run's variables on by their names.
    fn in_group(&self, group: &Name, ExecTask { command, directory, environment }: ExecTask) -> Task {
        let parameters = self.answers.keys().map(|name| format!("PARAM_{}", name.to_uppercase()));
        let names = parameters.chain(environment.keys().chain(self.job.secrets.keys()).cloned());
        let mut words = vec!["shell".to_owned(), group.to_string(), "--mask".to_owned()];
        words.extend(directory.map(|directory| format!("--workdir={directory}")));
        words.extend(names.map(|name| format!("--env={name}")).chain(["--".to_owned()]).chain(command));
        Task::Regrow(ExecTask { command: words, directory: None, environment })
    }

    fn checkout(&self, checkout: &Checkout) -> Result<Task, OrderError> {
        let commit = self.texts.text(&checkout.commit)?;
        if !regrow_model::app::is_ref_name(&commit) {
            return Err(place("the commit", &commit, "a commit id, a branch or a tag"));
        }
        Ok(Task::Checkout(Checkout { git: self.path("the repository", &checkout.git)?, commit }))
    }

    fn ansible(&self, ansible: &Ansible) -> Result<Task, OrderError> {
        let play = match &ansible.playbook {
            Some(playbook) => Play::Playbook(self.path("the playbook", playbook)?),
            None => Play::Roles(self.names("a role", &ansible.roles)?),
        };
        let mut task = self.target(&ansible.target, play)?;
        task.tags = self.names("a tag", &ansible.tags)?;
        task.skip_tags = self.names("a tag", &ansible.skip_tags)?;
        task.vars = ansible.vars.clone();
        task.vault = ansible.vault.clone();
        task.check = ansible.check;
        task.diff = ansible.diff;
        Ok(Task::Ansible(Box::new(task)))
    }

    fn adhoc(&self, adhoc: &Adhoc) -> Result<Task, OrderError> {
        let name = self.texts.text(&adhoc.module)?;
        if !is_name(&name) {
            return Err(place("the module", &name, "a module's name"));
        }
        let args = adhoc.args.as_deref().unwrap_or_default();
        // Source: Ansible's modules with a free form, by their short names.
        let short = name.rsplit('.').next().unwrap_or_default();
        let args = match short {
            "command" | "shell" | "raw" | "script" | "win_command" | "win_shell" => self.free_form(args)?,
            _ => ModuleArgs::Named(named(&self.texts.text(args)?)?),
        };
        let mut task = self.target(&adhoc.target, Play::Module { name, args })?;
        task.check = adhoc.check;
        Ok(Task::Ansible(Box::new(task)))
    }

    /// A command, and what is said beside it: `chdir=/srv make`. A value is a part of the command, unless it is all that there
    /// is: then whoever gives it writes what `ansible -a` takes.
    fn free_form(&self, args: &str) -> Result<ModuleArgs, OrderError> {
        let name = args.trim().strip_circumfix("${", '}');
        if name.is_some_and(|name| !name.contains('}')) {
            let (options, command) = free_form(&self.texts.text(args)?);
            return Ok(module_args(options, command));
        }
        let (options, command) = free_form(args);
        let command = self.texts.text(&command)?;
        let first = &command[..word_end(&command)];
        if first.split_once('=').is_some_and(|(name, _)| BESIDE_A_COMMAND.contains(&name)) {
            return Err(place(
                "the command",
                first,
                "options like this from the job, or a value that is all of `args`",
            ));
        }
        let options = options.into_iter().map(|(name, value)| Ok((name, self.texts.text(&value)?)));
        Ok(module_args(options.collect::<Result<_, OrderError>>()?, command))
    }

    fn target(&self, target: &Target, play: Play) -> Result<AnsibleTask, OrderError> {
        let inventory = match target.inventory.as_deref() {
            None | Some("catalog") => inventory::catalog(self.view),
            Some(path) => Inventory::File(self.path("the inventory", path)?),
        };
        let (mut limit, mut within) = (self.hosts(&target.limit)?, Vec::new());
        if !self.limit.is_empty() {
            let wanted = self.limit.to_vec();
            wanted.iter().try_for_each(|host| host_fits(host))?;
            within = std::mem::replace(&mut limit, wanted);
        }
        Ok(AnsibleTask {
            play,
            inventory,
            limit,
            within,
            tags: Vec::new(),
            skip_tags: Vec::new(),
            vars: BTreeMap::new(),
            vault: None,
            user: target.user.clone(),
            r#become: target.r#become,
            forks: target.forks,
            check: false,
            diff: false,
        })
    }

    fn ssh(&self, ssh: &Ssh) -> Result<Task, OrderError> {
        let mut hosts = self.hosts(&ssh.hosts)?;
        if !self.limit.is_empty() {
            hosts.retain(|host| self.limit.contains(host));
        }
        if hosts.is_empty() {
            return Err(place("the list of hosts", "", "at least one host"));
        }
        Ok(Task::Ssh(SshTask {
            hosts,
            // The far side's shell is quoted against, but its programs read options too.
            command: self.texts.words(&ssh.command)?,
            user: ssh.user.clone(),
            port: ssh.port,
            config: ssh.config.clone(),
            parallel: ssh.parallel,
        }))
    }

    fn http(&self, http: &Http) -> Result<Task, OrderError> {
        let url = self.texts.with(&http.url, percent)?;
        let mut headers = BTreeMap::new();
        for (name, value) in &http.headers {
            let value = self.texts.text(value)?;
            if value.contains(|c: char| c.is_control() || !c.is_ascii()) {
                return Err(place("a header", &value, "one line of ASCII"));
            }
            headers.insert(name.clone(), value);
        }
        let sends = matches!(http.method.as_str(), "POST" | "PUT" | "PATCH");
        let body = match &http.body {
            Some(body) => Some(self.texts.with(body, json)?),
            None if sends => {
                headers.entry("Content-Type".to_owned()).or_insert_with(|| "application/json".to_owned());
                Some(Value::Object(self.answers.clone()).to_string())
            }
            None => None,
        };
        Ok(Task::Http(HttpTask {
            url,
            method: http.method.clone(),
            headers,
            secret_headers: http.secret_headers.clone(),
            ca: http.ca.clone(),
            body,
        }))
    }

    fn steps(&self, steps: &[Step]) -> Result<Vec<StepTask>, OrderError> {
        let mut out = Vec::new();
        for step in steps {
            let has = |(name, wanted): (&String, &String)| {
                self.answers.get(name).and_then(regrow_model::spec::survey::shown).as_ref() == Some(wanted)
            };
            if !step.only.iter().all(has) {
                continue;
            }
            let task = self.task(step.kind().ok_or_else(nothing_to_do)?)?;
            out.push(StepTask { name: step.name.clone(), when: step.when, task });
        }
        Ok(out)
    }

    fn slots(&self, name: &Name, runs: Option<u32>, keys: &[String]) -> Result<Vec<Slot>, OrderError> {
        let mut slots: Vec<Slot> =
            runs.into_iter().map(|limit| Slot { name: format!("job/{name}"), limit: limit.max(1) }).collect();
        slots.extend(self.texts.all(keys)?.into_iter().map(|key| Slot { name: format!("key/{key}"), limit: 1 }));
        slots.sort();
        slots.dedup_by(|one, other| one.name == other.name);
        if slots.len() > CONCURRENCY_KEYS_MAX + 1 {
            let text = format!("the run has {} concurrency keys; it may have {CONCURRENCY_KEYS_MAX}", slots.len());
            return Err(OrderError::Text(text));
        }
        Ok(slots)
    }

    fn names(&self, what: &'static str, texts: &[String]) -> Result<Vec<String>, OrderError> {
        let all = self.texts.all(texts)?;
        match all.iter().find(|name| !is_name(name)) {
            Some(wrong) => Err(place(what, wrong, "1 to 63 letters, digits, `.`, `-` and `_`")),
            None => Ok(all),
        }
    }

    fn hosts(&self, texts: &[String]) -> Result<Vec<String>, OrderError> {
        let all = self.texts.all(texts)?;
        all.iter().try_for_each(|host| host_fits(host))?;
        Ok(all)
    }

    /// A path: an answer in it is one part of it and no way up.
    fn path(&self, what: &'static str, path: &str) -> Result<String, OrderError> {
        let out = self.texts.text(path)?;
        let up = |path: &str| path.split('/').filter(|part| *part == "..").count();
        if up(&out) != up(path) || out.split('/').count() != path.split('/').count() || out.contains('\0') {
            return Err(place(what, &out, "a path inside its folder"));
        }
        Ok(out)
    }
}

fn host_fits(host: &str) -> Result<(), OrderError> {
    if is_host(host) { Ok(()) } else { Err(place("a host", host, "names and addresses")) }
}

fn place(place: &'static str, found: &str, wanted: &'static str) -> OrderError {
    let short: String = found.chars().take(60).map(|c| if c.is_control() { '\u{fffd}' } else { c }).collect();
    OrderError::Place { place, found: format!("`{short}`"), wanted }
}

/// What may stand beside a command. Source: Ansible, `parsing/splitter.py`.
const BESIDE_A_COMMAND: [&str; 8] =
    ["creates", "removes", "chdir", "executable", "warn", "stdin", "stdin_add_newline", "strip_empty_ends"];

/// Takes `chdir=/srv` and the like out of a command, wherever they stand; what is in quotes is the command's.
fn free_form(text: &str) -> (BTreeMap<String, String>, String) {
    let (mut options, mut command, mut rest) = (BTreeMap::new(), String::new(), text);
    while !rest.is_empty() {
        let (word, behind) = rest.split_at(word_end(rest));
        let space = behind.len() - behind.trim_start().len();
        match word.split_once('=').filter(|(name, _)| BESIDE_A_COMMAND.contains(name)) {
            Some((name, value)) => {
                let quoted = |quote: char| value.strip_circumfix(quote, quote);
                let value = quoted('"').or_else(|| quoted('\'')).unwrap_or(value);
                options.insert(name.to_owned(), value.to_owned());
            }
            None => command.push_str(&rest[..word.len() + space]),
        }
        rest = &behind[space..];
    }
    if options.is_empty() { (options, text.to_owned()) } else { (options, command.trim().to_owned()) }
}

/// Where the first word of a text ends: at white space that is not in quotes.
fn word_end(text: &str) -> usize {
    let (mut quote, mut is_escaped) = (None, false);
    for (at, c) in text.char_indices() {
        match (c, quote) {
            _ if is_escaped => is_escaped = false,
            ('\\', _) => is_escaped = true,
            ('"' | '\'', None) => quote = Some(c),
            (c, Some(open)) if c == open => quote = None,
            (c, None) if c.is_whitespace() => return at,
            _ => {}
        }
    }
    text.len()
}

fn module_args(mut options: BTreeMap<String, String>, command: String) -> ModuleArgs {
    if options.is_empty() {
        return ModuleArgs::Command(command);
    }
    // The name that Ansible itself has for it.
    options.insert("_raw_params".to_owned(), command);
    ModuleArgs::Named(options)
}

/// Reads `key=value key="two words"`.
fn named(args: &str) -> Result<BTreeMap<String, String>, OrderError> {
    let mut out = BTreeMap::new();
    let mut rest = args.trim_start();
    while !rest.is_empty() {
        let (key, value) = rest.split_once('=').ok_or_else(|| place("an argument", rest, "key=value"))?;
        if key.is_empty() || !key.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_') || key.starts_with('_') {
            return Err(place("an argument's name", key, "letters, digits and `_`, not `_` first"));
        }
        let (value, behind) = match value.chars().next() {
            Some(quote @ ('"' | '\'')) => {
                value[1..].split_once(quote).ok_or_else(|| place("an argument", value, "a closed quote"))?
            }
            _ => value.split_once(char::is_whitespace).unwrap_or((value, "")),
        };
        out.insert(key.to_owned(), value.to_owned());
        rest = behind.trim_start();
    }
    Ok(out)
}

/// The hosts that a task works on, as far as they are known before it runs, once each: of the catalog all, or those of
/// its limit, where a group stands for its members; of an inventory's file the limit as it is.
pub(super) fn hosts(task: &Task) -> Vec<String> {
    let mut hosts = match task {
        Task::Exec(_) | Task::Http(_) | Task::Regrow(_) | Task::Checkout(_) => Vec::new(),
        Task::Ansible(task) => inventory::hosts(&task.inventory, &task.limit),
        Task::Ssh(task) => task.hosts.clone(),
        Task::Steps(steps) => steps.iter().flat_map(|step| hosts(&step.task)).collect(),
    };
    hosts.sort();
    hosts.dedup();
    hosts
}

/// Takes dead hosts out of a task; whether something is left to do.
pub(super) fn leave_out(task: &mut Task, dead: &BTreeSet<String>) -> bool {
    match task {
        Task::Exec(_) | Task::Http(_) | Task::Regrow(_) | Task::Checkout(_) => true,
        Task::Ansible(task) => inventory::leave_out(task, dead),
        Task::Ssh(task) => {
            task.hosts.retain(|host| !dead.contains(host));
            !task.hosts.is_empty()
        }
        Task::Steps(steps) => {
            steps.retain_mut(|step| leave_out(&mut step.task, dead));
            true
        }
    }
}
