//! What came of an action, as records: *written* and *loaded* are two observations.

use regrow_backoff::Backoff;
use regrow_model::action::Tell;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::limits::truncated_output;
use regrow_model::observed::{self, Bad, Inputs, Phase, Problem, Rendered, Stage, WorldError, WorldErrorKind};
use regrow_model::view::{Local, SetContents};
use regrow_model::{Action, CauseId, Digest, Name, Outcome, Planned, Recorded, Ref, Time, View, limits};
use std::collections::BTreeMap;
use std::time::Duration;

use super::{haproxy, inputs};

/// Wait before the second attempt of something that may pass by itself; doubled with each failure in a row.
const RETRY_FIRST: Duration = Duration::from_secs(1);

/// Longest wait between two attempts.
const RETRY_MAX: Duration = Duration::from_secs(60);

/// Wait before a set is loaded again that its program has refused: HAProxy lets go of its ports each time that it tries.
/// Doubled with each refusal in a row.
const REFUSED_FIRST: Duration = Duration::from_secs(120);

/// The same where a command says so: it may only have come before the program that it speaks to. Four times as long with
/// each refusal in a row.
const COMMAND_FIRST: Duration = Duration::from_secs(10);

/// Longest wait before a refused set is loaded again.
const REFUSED_MAX: Duration = Duration::from_secs(480);

/// What an outcome changes in this node's record of the template, with the events that tell it.
///
/// Outcomes of other actions, of templates that have left the spec, and of sets that are no longer in place change
/// nothing.
pub fn outcome(view: &View, node: &Name, planned: &Planned, outcome: &Outcome, now: Time) -> Recorded {
    let (Action::Install { template, .. } | Action::Load { template, .. } | Action::Restore { template, .. }) =
        &planned.action
    else {
        return Recorded::default();
    };
    if !view.templates.contains_key(template) {
        return Recorded::default();
    }
    let status = view.template_status.get(&(template.clone(), node.clone()));
    let status = status.map(|status| (*status.value).clone()).unwrap_or_default();
    let mut after = After { view, node, template, planned, status, events: Vec::new(), now };
    let known = match (&planned.action, outcome) {
        (Action::Install { digest, files, inputs, .. }, Outcome::Installed) => {
            after.installed(*digest, files.len(), inputs, None);
            true
        }
        (Action::Install { digest, files, inputs, .. }, Outcome::Replaced { before, folder }) => {
            let before = observed::Before { digest: *before, folder: folder.clone() };
            after.installed(*digest, files.len(), inputs, Some(before));
            true
        }
        (Action::Install { digest, inputs, .. }, Outcome::Failed { stage, error }) => {
            after.failed(stage.unwrap_or(Stage::Write), error, *digest, inputs);
            true
        }
        (Action::Load { digest, .. }, Outcome::Loaded { how }) => after.loaded(*digest, how),
        (Action::Load { digest, tell, .. }, Outcome::Failed { stage, error }) => {
            after.not_loaded(*digest, tell, stage.unwrap_or(Stage::Reload), error)
        }
        (Action::Restore { digest, .. }, Outcome::Loaded { how }) => after.restored(*digest, how),
        // What was there before is back, and the program that would not take the new files has still that.
        (Action::Restore { digest, .. }, Outcome::Failed { stage: Some(Stage::Reload), error })
            if after.goes_back_to_before(*digest) =>
        {
            after.restored(*digest, &format!("cannot notify its program: {}", error.text))
        }
        (Action::Restore { digest, .. }, Outcome::Failed { stage, error }) => {
            after.not_restored(*digest, stage.unwrap_or(Stage::Reload), &error.text)
        }
        _ => false,
    };
    if !known {
        return Recorded::default();
    }
    let record = Record::Template(template.clone(), node.clone(), Box::new(after.status));
    Recorded { changes: vec![Change::Put(record)], events: after.events }
}

/// Keeps what the next change of HAProxy's servers is compared with: what is in place, what is loaded, and which
/// servers the process knows in maintenance. Contents are shared, never copied.
pub fn remember(local: &mut Local, planned: &Planned, outcome: &Outcome) {
    match (&planned.action, outcome) {
        (Action::Install { template, digest, files, .. }, Outcome::Installed | Outcome::Replaced { .. }) => {
            let contents = files.iter().map(|file| file.content.clone()).collect();
            local.written.insert(template.clone(), SetContents { digest: *digest, contents });
        }
        (Action::Disable { template, commands, .. }, Outcome::Loaded { .. }) => {
            if let (Some(parked), Some(loaded)) = (local.parked.get_mut(template), local.loaded.get(template)) {
                haproxy::park(parked, commands, &loaded.contents);
            }
        }
        (Action::Load { template, digest, tell, .. }, Outcome::Loaded { .. }) => {
            let written = local.written.get(template).filter(|set| set.digest == *digest).cloned();
            match tell {
                Tell::Haproxy { commands, .. } => {
                    let loaded = local.loaded.get(template);
                    let parked = local.parked.entry(template.clone()).or_default();
                    haproxy::park(parked, commands, loaded.map_or(&[][..], |set| &set.contents));
                }
                Tell::Nobody | Tell::Signal { .. } | Tell::Command { .. } => {
                    local.parked.insert(template.clone(), BTreeMap::new());
                }
            }
            match written {
                Some(written) => drop(local.loaded.insert(template.clone(), written)),
                None => drop(local.loaded.remove(template)),
            }
        }
        // Nothing was ever loaded: these are the files from before, and they are in place.
        (Action::Restore { template, digest, .. }, Outcome::Failed { stage: Some(Stage::Reload), .. })
            if !local.loaded.contains_key(template) =>
        {
            let back = SetContents { digest: *digest, contents: Vec::new() };
            local.written.insert(template.clone(), back.clone());
            local.loaded.insert(template.clone(), back);
        }
        // It may have come to the swap, or not.
        (Action::Restore { .. }, Outcome::Failed { .. }) => forget(local, planned),
        // How far a socket's commands came is not known: the reload that follows makes it known.
        (Action::Disable { .. } | Action::Load { .. }, Outcome::Failed { .. }) => forget(local, planned),
        (Action::Restore { template, digest, .. }, Outcome::Loaded { .. }) => {
            local.parked.insert(template.clone(), BTreeMap::new());
            // The contents of files from before the first set are not known here: what comes next is an ordinary reload.
            let unknown = || SetContents { digest: *digest, contents: Vec::new() };
            let back = local.loaded.get(template).filter(|set| set.digest == *digest).cloned().unwrap_or_else(unknown);
            local.written.insert(template.clone(), back.clone());
            local.loaded.insert(template.clone(), back);
        }
        _ => {}
    }
}

/// What an action may have done whose outcome never came: what is in place, or what HAProxy runs with, is not known any
/// more.
pub fn forget(local: &mut Local, planned: &Planned) {
    match &planned.action {
        Action::Install { template, .. } => drop(local.written.remove(template)),
        Action::Disable { template, .. } | Action::Load { template, .. } => drop(local.parked.remove(template)),
        Action::Restore { template, .. } => {
            local.written.remove(template);
            local.parked.remove(template);
        }
        Action::Record { .. }
        | Action::PrepareData { .. }
        | Action::Start { .. }
        | Action::Stop { .. }
        | Action::FindDocker { .. }
        | Action::Pull { .. } => {}
    }
}

/// When a failure that may pass by itself is tried again: after 1 s, doubled with each failure, at most 60 s.
pub(super) fn retry_at(now: Time, failures: u32) -> Time {
    now.after(Backoff::new(RETRY_FIRST, RETRY_MAX).after(failures))
}

/// When a set is loaded again that was refused: soon where the program was not there to be told, else after a long,
/// growing wait, because each attempt may interrupt it.
fn load_again_at(now: Time, problem: &Problem, by_command: bool) -> Time {
    let failures = problem.failures.max(1);
    let refused =
        matches!(problem.kind, Some(WorldErrorKind::Refused | WorldErrorKind::Timeout | WorldErrorKind::Other));
    let wait = match problem.stage {
        Stage::Reload if by_command && refused => {
            Backoff::new(COMMAND_FIRST, Duration::MAX).after(failures.saturating_mul(2) - 1)
        }
        Stage::Reload | Stage::Probe if refused => Backoff::new(REFUSED_FIRST, Duration::MAX).after(failures),
        _ => return retry_at(now, problem.failures),
    };
    now.after(wait.min(REFUSED_MAX))
}

/// A problem as its event tells it: the reason's first line in the message, what a command said beyond it as detail.
pub(super) fn told(problem: &Problem, object: &Ref, cause: &CauseId) -> Draft {
    let stage = match problem.stage {
        Stage::Render => "it does not render",
        Stage::Guard => "its guard refuses the change",
        Stage::Check => "its check refuses the files",
        Stage::Write => "its files cannot be written",
        Stage::Reload => "the reload failed",
        Stage::Probe => "the probe failed after the reload",
        Stage::Health => "it is not healthy",
    };
    let (first, rest) = problem.reason.trim_end().split_once('\n').unwrap_or((problem.reason.trim_end(), ""));
    let message = format!("{stage}: {first} (changed by {})", problem.input);
    let detail = (!rest.is_empty()).then(|| rest.to_owned());
    Draft { detail, ..Draft::new(EventKind::Refused, object.clone(), message, cause) }
}

/// A status on its way to the next one.
struct After<'a> {
    view: &'a View,
    node: &'a Name,
    template: &'a Name,
    planned: &'a Planned,
    status: observed::Template,
    events: Vec<Draft>,
    now: Time,
}

impl After<'_> {
    fn installed(&mut self, digest: Digest, files: usize, inputs: &Inputs, before: Option<observed::Before>) {
        let cause = self.planned.cause.clone();
        self.status.written = Some(Rendered { digest, inputs: inputs.clone(), at: self.now, cause });
        self.status.pending_since = None;
        // A set that failed before is being tried again: it is not bad until it fails once more.
        self.status.bad.retain(|bad| bad.version != digest);
        let files = if files == 1 { "1 file".to_owned() } else { format!("{files} files") };
        let kept = match before.filter(|before| self.status.before.as_ref() != Some(before)) {
            Some(before) => {
                let kept = format!("; the previous files are saved in {}", before.folder);
                self.status.before = Some(before);
                kept
            }
            None => String::new(),
        };
        self.tell(EventKind::Installed, format!("{files} installed as set {}{kept}", digest.short()));
    }

    fn loaded(&mut self, digest: Digest, how: &str) -> bool {
        let Some(written) = self.status.written.clone().filter(|written| written.digest == digest) else {
            return false;
        };
        let same = self.status.loaded.as_ref().is_some_and(|loaded| loaded.digest == digest);
        let is_back = self.status.disabled_at.take().is_some() && same;
        self.status.loaded = Some(Rendered { at: self.now, ..written });
        // When HAProxy only has its servers back, what kept newer files from being installed is still to be solved.
        self.status.problem = self.status.problem.take().filter(|problem| is_back && problem.digest != Some(digest));
        self.tell(EventKind::Loaded, format!("set {} loaded: {how}", digest.short()));
        true
    }

    /// A set that could not be put in place: the one before it stays.
    fn failed(&mut self, stage: Stage, error: &WorldError, digest: Digest, inputs: &Inputs) {
        self.status.pending_since = None;
        self.problem(stage, &error.text, digest, inputs);
        // A check that could not be run, or took too long, has not judged the files.
        if stage == Stage::Check && error.kind == WorldErrorKind::Refused {
            self.remember_bad(digest);
        }
        self.tell_problem();
    }

    fn not_loaded(&mut self, digest: Digest, tell: &Tell, stage: Stage, error: &WorldError) -> bool {
        let reason = &error.text;
        let Some(written) = self.status.written.clone().filter(|written| written.digest == digest) else {
            return false;
        };
        if matches!(tell, Tell::Haproxy { .. }) && stage == Stage::Reload {
            // The socket's refusal says nothing against the set: an ordinary reload of it comes next, and at once.
            let reason = format!("HAProxy's socket did not take the change, a reload follows: {reason}");
            self.problem(stage, &reason, digest, &written.inputs);
            if let Some(problem) = &mut self.status.problem {
                problem.retry_at = self.now;
            }
        } else {
            self.problem(stage, reason, digest, &written.inputs);
            self.remember_bad(digest);
            // The way back to a good set does not wait.
            let goes_back = self.status.loaded.is_some() || self.status.before.is_some();
            if let Some(problem) = &mut self.status.problem {
                problem.kind = Some(error.kind);
                if goes_back {
                    problem.retry_at = self.now;
                }
            }
        }
        self.tell_problem();
        true
    }

    fn goes_back_to_before(&self, digest: Digest) -> bool {
        self.status.loaded.is_none() && self.status.before.as_ref().is_some_and(|before| before.digest == digest)
    }

    fn restored(&mut self, digest: Digest, how: &str) -> bool {
        let loaded = self.status.loaded.as_ref().filter(|loaded| loaded.digest == digest);
        let before = self.status.before.as_ref().filter(|before| before.digest == digest);
        let back = match (loaded, before) {
            (Some(loaded), _) => Rendered { at: self.now, ..loaded.clone() },
            (None, Some(_)) => {
                Rendered { digest, inputs: Inputs::default(), at: self.now, cause: self.planned.cause.clone() }
            }
            (None, None) => return false,
        };
        let is_before = before.is_some();
        let what = if is_before { "the original files".to_owned() } else { digest.short() };
        self.status.bad.retain(|bad| bad.version != digest);
        if is_before || self.told_everybody() {
            self.status.loaded = Some(back.clone());
            self.status.disabled_at = None;
        }
        // Else a load follows, which tells who started while the bad set was in place.
        self.status.written = Some(back);
        let reload = self.view.templates.get(self.template).and_then(|template| template.spec.reload.as_ref());
        let by_command = reload.is_some_and(|reload| !reload.command.is_empty());
        let mut again = String::new();
        if let Some(problem) = &mut self.status.problem {
            problem.retry_at = load_again_at(self.now, problem, by_command);
            if problem.digest != Some(digest) {
                let wait = problem.retry_at.since(self.now).as_secs();
                again = format!("; the refused set is tried again in {wait} s, or when its files change");
            }
        }
        self.tell(EventKind::Restored, format!("back to {what}: {how}{again}"));
        true
    }

    /// Whether everybody who may have read other files was told by this action.
    fn told_everybody(&self) -> bool {
        let reload = self.view.templates.get(self.template).and_then(|template| template.spec.reload.as_ref());
        let Some(group) = reload.and_then(|reload| reload.group.as_ref()) else { return true };
        let Action::Restore { tell: Tell::Signal { instances: told, .. }, .. } = &self.planned.action else {
            return false;
        };
        let mut readers = self
            .view
            .instances
            .iter()
            .filter(|(id, seen)| id.group == *group && seen.node == *self.node && seen.phase != Phase::Exited);
        readers.all(|(id, seen)| told.iter().any(|(told, life)| told == id && *life == seen.incarnation))
    }

    /// The good set is not back yet: later again, with the reason that it is needed kept.
    ///
    /// Without such a reason it was only to be put back because nobody knew what is in place. Then it is not so good:
    /// it counted as loaded while nobody was there to read it, and the newest set takes its place.
    fn not_restored(&mut self, digest: Digest, stage: Stage, reason: &str) -> bool {
        let now = self.now;
        let Some(problem) = &mut self.status.problem else {
            let Some(loaded) = self.status.loaded.clone().filter(|loaded| loaded.digest == digest) else {
                return false;
            };
            self.problem(stage, reason, digest, &loaded.inputs);
            self.remember_bad(digest);
            self.tell_problem();
            return true;
        };
        problem.failures = problem.failures.saturating_add(1);
        problem.retry_at = retry_at(now, problem.failures);
        let reason = format!("cannot restore the last good files: {}", truncated_output(reason));
        self.tell(EventKind::Refused, reason);
        true
    }

    fn problem(&mut self, stage: Stage, reason: &str, digest: Digest, inputs: &Inputs) {
        let same = self.status.problem.take().filter(|before| before.digest == Some(digest));
        let failures = same.as_ref().map_or(1, |before| before.failures.saturating_add(1));
        let input = match &same {
            Some(before) => before.input.clone(),
            None => self.blamed(inputs),
        };
        self.status.problem = Some(Problem {
            stage,
            reason: truncated_output(reason),
            input,
            since: same.map_or(self.now, |before| before.since),
            failures,
            retry_at: retry_at(self.now, failures),
            inputs: inputs.clone(),
            digest: Some(digest),
            kind: None,
            cause: self.planned.cause.clone(),
        });
    }

    /// The newest input that changed since the last good set.
    fn blamed(&self, inputs: &Inputs) -> String {
        let before = self.status.loaded.as_ref().map(|loaded| &loaded.inputs);
        let template = &self.view.templates[self.template];
        inputs::newest_change(self.view, self.template, template, before, inputs).input
    }

    fn remember_bad(&mut self, digest: Digest) {
        let Some(problem) = &self.status.problem else { return };
        let (stage, reason, cause) = (problem.stage, problem.reason.clone(), problem.cause.clone());
        let bad = &mut self.status.bad;
        let known = bad.iter().position(|bad| bad.version == digest).map(|at| bad.remove(at));
        let since = known.map_or(self.now, |known| known.since);
        bad.push(Bad { version: digest, stage, reason, since, cause });
        let surplus = bad.len().saturating_sub(limits::BAD_VERSIONS_KEPT);
        bad.drain(..surplus);
    }

    fn tell_problem(&mut self) {
        if let Some(problem) = &self.status.problem {
            // A failure that only comes again is told once.
            if problem.failures == 1 {
                let event = told(problem, &self.planned.object, &self.planned.cause);
                self.events.push(event);
            }
        }
    }

    fn tell(&mut self, kind: EventKind, message: String) {
        self.events.push(Draft::new(kind, self.planned.object.clone(), message, &self.planned.cause));
    }
}
