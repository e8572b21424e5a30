//! Plans that wait for a button.

use super::{Change, Command, Refusal, Request, authorize};
use regrow_control::job::RunRequest;
use regrow_control::job::order::order;
use regrow_model::spec::{Chat, JobKind, survey};
use regrow_model::{Digest, Time, View};
use serde::{Deserialize, Serialize};

/// A preview of a change, as of now.
#[derive(Clone, Debug, PartialEq)]
pub struct Preview {
    /// One line: `Scale web from 2 to 4`.
    pub title: String,
    /// The steps, or the parameters.
    pub lines: Vec<String>,
    /// A digest of the preview and of the records behind it. It changes when a job's definition changes.
    pub digest: Digest,
}

/// A change that waits for approval.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Proposal {
    /// The request, with its sender and channel.
    pub request: Request,
    /// The command.
    pub line: String,
    /// The digest of the plan that was shown.
    pub plan: Digest,
    /// When its buttons stop working.
    pub expires: Time,
}

impl Preview {
    /// `steps`: what the planners would do after the change. Errors: `Usage`, a run would not be accepted.
    pub fn of(change: &Change, view: &View, steps: Vec<String>) -> Result<Preview, Refusal> {
        let mut lines = steps;
        let pause = Digest::of_json(&view.pause.as_deref());
        let (title, basis) = match change {
            Change::Scale(name, size) => {
                let group = view.groups.get(name).map(|group| &**group);
                let from = group.map_or(0, |group| group.spec.size);
                (format!("Scale {name} from {from} to {size}"), Digest::of_json(&group))
            }
            Change::Pause(_) => ("Pause planned changes".to_owned(), pause),
            Change::Resume => ("Resume planned changes".to_owned(), pause),
            Change::Run(job, answers) => {
                let request = RunRequest { parameters: answers.clone().into_iter().collect(), ..RunRequest::default() };
                let order =
                    order(view, job, &request, "", Time(0)).map_err(|error| Refusal::Usage(error.to_string()))?;
                lines.extend(answers.iter().map(|(name, value)| format!("{name}: {}", survey::text(value))));
                lines.extend(view.jobs[job].spec.kind().map(describe));
                (format!("Run {job}"), Digest::of_json(&order))
            }
        };
        Ok(Preview { digest: Digest::of_json(&(&title, &lines, basis)), title, lines })
    }
}

impl Proposal {
    /// The change, if the user who has clicked could give the same command, and the one who gave it still could.
    pub fn authorize(&self, chat: &Chat, view: &View, click: &Request, now: Time) -> Result<Change, Refusal> {
        let requester = Request { at: click.at, ..self.request.clone() };
        let approver = Request { user: click.user.clone(), ..requester.clone() };
        authorize(chat, view, &approver, &self.line, now)?;
        match authorize(chat, view, &requester, &self.line, now)? {
            _ if now >= self.expires => Err(Refusal::Expired),
            Command::Change(change) => Ok(change),
            Command::Help | Command::Status | Command::Explain(_) => Err(Refusal::Stale),
        }
    }

    /// Refuses any other plan than the one that was shown.
    pub fn check(&self, current: &Preview) -> Result<(), Refusal> {
        if current.digest == self.plan { Ok(()) } else { Err(Refusal::Stale) }
    }
}

fn describe(job: JobKind<'_>) -> String {
    match job {
        JobKind::Single(step) => format!("runs {step}"),
        JobKind::Steps(steps) => {
            format!("runs the steps {}", steps.iter().map(|step| step.name.as_str()).collect::<Vec<_>>().join(", "))
        }
    }
}
