//! Authorization of commands by user and channel.

use super::{Change, Command, Request, command, slack};
use regrow_control::access::{Access, Asked, Identity, decide};
use regrow_model::access::Grant;
use regrow_model::duration::Span;
use regrow_model::spec::{Chat, ChatChannel, DIRECT_MESSAGES, survey};
use regrow_model::{Kind, Time, View};
use serde_json::Value;

/// An older command is refused: its sender no longer expects it to run. Slack's last retry comes after about 6 min.
const AGE_MAX: Span = Span::secs(600);

/// Why a command or a click is refused. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The spec does not list the user.
    #[error("user {0} has no role; an administrator can add this id to `chat.users`")]
    User(String),
    /// The spec does not list the channel.
    #[error("commands are not accepted here: `chat.channels` does not list `{0}`")]
    Channel(String),
    /// The line is not a valid command.
    #[error("{0}")]
    Usage(String),
    /// The role is too low.
    #[error(transparent)]
    Role(#[from] regrow_control::access::Refusal),
    /// The user or the channel is limited to other jobs or environments.
    #[error("the {what} `{asked}` is not allowed for {whom}; allowed: {allowed}")]
    Limit {
        /// `job` or `environment`.
        what: &'static str,
        /// The requested job or environment.
        asked: String,
        /// The user or channel that has the limit.
        whom: String,
        /// The jobs or environments that the limit allows.
        allowed: String,
    },
    /// The command was delayed.
    #[error("this command is more than {AGE_MAX} old; send it again")]
    Late,
    /// The button is no longer valid.
    #[error("this plan has expired, or was already approved or cancelled")]
    Expired,
    /// The command would now do something else.
    #[error("the plan has changed since it was shown; send the command again")]
    Stale,
}

/// The identity of a member id, for [`decide`] and the audit log.
pub fn identity(chat: &Chat, user: &str) -> Identity {
    chat.users.get(user).map_or(Identity::Anonymous, |user| Identity::Person {
        name: user.name.clone(),
        grant: Grant::whole(user.role),
    })
}

/// The command in a line, if the sender of `request` may give it there.
pub fn authorize(chat: &Chat, view: &View, request: &Request, line: &str, now: Time) -> Result<Command, Refusal> {
    let user = chat.users.get(&request.user).ok_or_else(|| Refusal::User(request.user.clone()))?;
    let channel = channel(chat, &request.channel)?;
    if now.since(request.at) > AGE_MAX.0 {
        return Err(Refusal::Late);
    }
    let command = command::parse(chat, view, line).map_err(Refusal::Usage)?;
    decide(&identity(chat, &request.user), &asked(&command))?;
    if let Command::Change(change) = &command {
        if let Change::Run(job, _) = change {
            within("job", job, user.jobs.as_deref(), &user.name)?;
        }
        for environment in environments(chat, view, change) {
            within("environment", &environment, user.environments.as_deref(), &user.name)?;
            within("environment", &environment, channel.environments.as_deref(), "this channel")?;
        }
    }
    Ok(command)
}

fn channel<'a>(chat: &'a Chat, id: &str) -> Result<&'a ChatChannel, Refusal> {
    let Some(channels) = &chat.channels else { return Ok(&ChatChannel { environments: None }) };
    let key = if slack::is_direct(id) { DIRECT_MESSAGES } else { id };
    channels.get(key).ok_or_else(|| Refusal::Channel(key.to_owned()))
}

fn asked(command: &Command) -> Asked<'static> {
    match command {
        Command::Help => Asked::Objects(Access::Read, Kind::Job),
        Command::Status => Asked::Overview(Kind::Cluster),
        Command::Explain(object) => Asked::Objects(Access::Read, object.kind),
        Command::Change(Change::Scale(..)) => Asked::Objects(Access::Write, Kind::Group),
        Command::Change(Change::Pause(_) | Change::Resume) => Asked::Objects(Access::Write, Kind::Cluster),
        Command::Change(Change::Run(..)) => Asked::Objects(Access::Write, Kind::Job),
    }
}

/// Every change has at least one environment, so that none escapes a limit.
fn environments(chat: &Chat, view: &View, change: &Change) -> Vec<String> {
    let named = match change {
        Change::Run(_, answers) => answers.get(&chat.environment_parameter),
        Change::Scale(..) | Change::Pause(_) | Change::Resume => None,
    };
    match named {
        Some(Value::Array(all)) if !all.is_empty() => all.iter().map(survey::text).collect(),
        Some(one) => vec![survey::text(one)],
        None => vec![view.cluster.iter().map(|cluster| cluster.name.as_str()).collect()],
    }
}

fn within<T: PartialEq + ToString>(
    what: &'static str,
    asked: &T,
    limit: Option<&[T]>,
    whom: &str,
) -> Result<(), Refusal> {
    let allowed = match limit.filter(|limit| !limit.contains(asked)) {
        None => return Ok(()),
        Some([]) => "none".to_owned(),
        Some(limit) => limit.iter().map(T::to_string).collect::<Vec<_>>().join(", "),
    };
    Err(Refusal::Limit { what, asked: asked.to_string(), whom: whom.to_owned(), allowed })
}
