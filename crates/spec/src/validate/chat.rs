//! Rules of commands in chat.

use super::super::diagnostic::Wrongs;
use super::super::near;
use super::super::tree::At;
use super::access::secret;
use super::notify::{api_url, is_slack_id};
use super::{Written, field};
use regrow_model::spec::quoted::quoted;
use regrow_model::spec::{Chat, ChatJob, DIRECT_MESSAGES, Job, SlackApp, Spec};
use std::collections::BTreeSet;

pub(super) fn check(spec: &Spec, chat: &Chat, at: &At<'_>, written: &Written<'_>, wrong: &mut Wrongs) {
    app(&chat.slack, &at.get("slack"), wrong);
    field::positive(&at.get("confirm_within"), chat.confirm_within, wrong);
    // Jobs that come from git are not known here.
    let knows_jobs = spec.deploy.is_empty();
    for (id, user) in &chat.users {
        let at = at.get("users").get(id);
        if !is_slack_id(id) {
            let help = "people can change their names; use Copy member ID in the profile: `U024BE7LH`";
            wrong.key(&at, format!("{} is not a member id", quoted(id)), help);
        }
        for (index, job) in user.jobs.iter().flatten().enumerate().filter(|_| knows_jobs) {
            field::reference(&at.get("jobs").index(index), "job", job, &written.jobs, wrong);
        }
    }
    for (id, at) in at.get("channels").entries() {
        if id != DIRECT_MESSAGES && !is_slack_id(id) {
            let help = "the channel's details show it: `C024BE91L`; `direct` stands for direct messages";
            wrong.key(&at, format!("{} is not a channel id", quoted(id)), help);
        }
    }
    for (name, command) in &chat.jobs {
        let at = at.get("jobs").get(name.as_str());
        if knows_jobs {
            field::reference(&at, "job", name, &written.jobs, wrong);
        }
        if let Some(job) = spec.jobs.get(name) {
            arguments(command, job, &at, wrong);
        }
    }
}

fn app(app: &SlackApp, at: &At<'_>, wrong: &mut Wrongs) {
    api_url(&app.url, &at.get("url"), wrong);
    secret(&app.token, &at.get("token"), wrong);
    match (&app.app_token, &app.signing_secret) {
        (Some(token), None) => secret(token, &at.get("app_token"), wrong),
        (None, Some(key)) => secret(key, &at.get("signing_secret"), wrong),
        (None, None) | (Some(_), Some(_)) => {
            let help = "write `app_token` for Socket Mode, or `signing_secret` for the Events API";
            wrong.key(at, "an app receives commands in exactly one way", help);
        }
    }
}

fn arguments(command: &ChatJob, job: &Job, at: &At<'_>, wrong: &mut Wrongs) {
    let words = command.arguments.iter().enumerate().map(|(index, name)| (name, at.get("arguments").index(index)));
    let mut seen = BTreeSet::new();
    for (name, at) in words.chain(command.rest.iter().map(|name| (name, at.get("rest")))) {
        if !job.parameters.contains_key(name) {
            let help = near::help(name, job.parameters.keys().map(String::as_str), "its parameters are");
            wrong.value(&at, format!("the job has no parameter {}", quoted(name)), help);
        } else if !seen.insert(name) {
            wrong.value(&at, format!("{} is given twice", quoted(name)), "leave out one of them");
        }
    }
}
