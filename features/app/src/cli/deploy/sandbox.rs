//! Turns an app's sandbox on or off. An app that has never had one is offered one.

use super::app_folder::AppFolder;
use crate::decide::default_spec::Settings;
use regrow_client::confirm::{can_ask, confirm};
use regrow_client::exit::{Failure, say};
use regrow_model::app::SandboxChoice;

const OFFER: &str = "The app runs without a sandbox, so a bug in it exposes the whole cluster.
For a sandbox, all its groups restart, databases too. They then keep only the files named in `data`, get an
empty home and /tmp, and reach no other program on localhost. The nodes build the app, with a runtime of its own.
`regrow rollback` takes that back.";

/// The choice that the release is to record. `None`: it stays as it is.
pub(super) fn choose(
    flag: Option<bool>,
    folder: &AppFolder<'_>,
    current: &Settings,
    may_ask: bool,
) -> Result<Option<bool>, Failure> {
    let written = folder.written_spec().and_then(|spec| spec.sandbox);
    if let Some(user) = &current.rootless_user {
        if written.or(flag) == Some(true) {
            return Err(Failure::usage(format!(
                "a sandbox needs an agent that runs as root, and this one runs as {user}"
            )));
        }
        say(format!("The agent is not root, so the app runs as the user {user}, without a sandbox."));
        return Ok(flag);
    }
    match (written, flag) {
        (Some(written), Some(flag)) if written != flag => {
            Err(Failure::usage(format!("the spec has `sandbox: {written}`: change that, instead of --sandbox")))
        }
        (None, None) if current.sandbox == SandboxChoice::Undecided => Ok(offer(may_ask)),
        _ => Ok(flag),
    }
}

fn offer(may_ask: bool) -> Option<bool> {
    if may_ask && can_ask() {
        say(OFFER);
        return Some(confirm("Move it into a sandbox?").is_ok());
    }
    say("warning: the app runs without a sandbox; `--sandbox` gives it one, and `--sandbox=false` keeps it so");
    None
}
