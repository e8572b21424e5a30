//! The commands and their syntax.

use super::arguments::{self, word};
use regrow_control::job::OrderError;
use regrow_model::spec::Chat;
use regrow_model::spec::survey::Answers;
use regrow_model::{Kind, Name, Ref, View};

/// Longest command. Its plan must fit into a message, or somebody would approve what they cannot see.
pub(super) const LINE_BYTES_MAX: usize = 1_000;

const BUILT_IN: [(&str, &str); 6] = [
    ("status", "Shows the state of the cluster"),
    ("explain <kind/name>", "Explains why an object is in its state"),
    ("scale <group> <size>", "Changes the size of a group"),
    ("pause [<reason…>]", "Holds planned changes back"),
    ("resume", "Allows planned changes again"),
    ("run <job> …", "Runs a job, even one that is named like a command"),
];

/// A command parsed from a line.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// The list of commands.
    Help,
    /// As `regrow status`.
    Status,
    /// As `regrow explain`.
    Explain(Ref),
    /// A change.
    Change(Change),
}

/// A command that changes something.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// Sets the size of a group.
    Scale(Name, u32),
    /// Holds planned changes back, for this reason.
    Pause(String),
    /// Allows them again.
    Resume,
    /// Runs a job. The parameters are checked, and include the defaults.
    Run(Name, Answers),
}

impl Change {
    /// Whether it shows its plan and waits for a button.
    pub fn needs_approval(&self, chat: &Chat) -> bool {
        match self {
            Change::Scale(..) | Change::Pause(_) | Change::Resume => true,
            Change::Run(job, _) => chat.jobs.get(job).is_some_and(|job| job.confirm),
        }
    }
}

/// The commands and the jobs, one a line.
pub fn help(chat: &Chat, view: &View) -> String {
    let jobs = view.jobs.iter().map(|(name, job)| {
        let usage = arguments::usage(name, &job.spec, &chat.jobs.get(name).cloned().unwrap_or_default());
        (usage, job.spec.description.as_deref().unwrap_or_default())
    });
    let all = BUILT_IN.into_iter().map(|(usage, what)| (usage.to_owned(), what)).chain(jobs);
    all.map(|(usage, what)| format!("{usage:<24}  {what}").trim_end().to_owned() + "\n").collect()
}

pub(super) fn parse(chat: &Chat, view: &View, line: &str) -> Result<Command, String> {
    if line.len() > LINE_BYTES_MAX {
        return Err(format!("a command may have {LINE_BYTES_MAX} bytes"));
    }
    let (verb, rest) = word(line);
    // Phones begin a line with a capital.
    let change = match (verb.to_ascii_lowercase().as_str(), rest) {
        ("" | "help", _) => return Ok(Command::Help),
        ("status", "") => return Ok(Command::Status),
        ("explain", _) => {
            let object = Name::new(rest).map(|group| Ref::new(Kind::Group, &group)).or_else(|_| rest.parse::<Ref>());
            return object.map(Command::Explain).map_err(|error| error.to_string());
        }
        ("scale", _) => {
            let (group, size) = word(rest);
            let (group, size) = group.parse().ok().zip(size.parse().ok()).ok_or("usage: `scale <group> <size>`")?;
            Change::Scale(group, size)
        }
        ("pause", _) => Change::Pause(rest.replace(char::is_control, " ")),
        ("resume", "") => Change::Resume,
        ("status" | "resume", _) => return Err(format!("`{verb}` takes no arguments")),
        ("run", _) => run(chat, view, rest)?,
        _ => run(chat, view, line)?,
    };
    Ok(Command::Change(change))
}

fn run(chat: &Chat, view: &View, line: &str) -> Result<Change, String> {
    let (typed, rest) = word(line);
    let found = Name::new(&typed.to_ascii_lowercase()).ok().and_then(|name| view.jobs.get_key_value(&name));
    let (name, job) = found.ok_or_else(|| format!("there is no command or job `{typed}`; `help` lists them"))?;
    let syntax = chat.jobs.get(name).cloned().unwrap_or_default();
    let answers = arguments::parse(&job.spec, &syntax, rest)
        .and_then(|given| job.spec.answers(&given).map_err(|errors| OrderError::Answers(errors).to_string()));
    let answers = answers.map_err(|why| format!("{why}; usage: `{}`", arguments::usage(name, &job.spec, &syntax)))?;
    Ok(Change::Run(name.clone(), answers))
}
