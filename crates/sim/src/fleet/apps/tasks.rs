//! The agents' tasks for apps: the leader makes releases with the real code, and each node checks out their files.

use super::super::{Fleet, REPORT};
use super::ledger::Ledger;
use regrow_app::decide::Build;
use regrow_app_planner::{Deploy, Request, next_to_build};
use regrow_control::reconcile::{Command, Input};
use regrow_model::Name;
use regrow_model::app::{Checkout, CommitFile, CommitFiles, FileSearch};
use std::collections::BTreeMap;

/// The chance, in thousandths, that a node's tasks end their work in one tick.
const PACE: u32 = 400;

impl Fleet<'_> {
    pub(in crate::fleet) fn run_app_tasks(&mut self, host: usize) {
        let node = &self.hosts[host];
        let (Some(apps), Some(agent)) = (&self.apps, &node.agent) else { return };
        if node.paused || !self.rng.chance(PACE) {
            return;
        }
        let mut commands = Vec::new();
        for deploy in Deploy::all(agent.view()) {
            let built = if agent.leads() { build(deploy, &apps.ledger) } else { None };
            let requests = built.into_iter().chain(check_out(deploy, &node.name));
            commands.extend(requests.map(|request| Command::Deploy(deploy.name.clone(), Box::new(request))));
        }
        let life = node.life;
        for command in commands {
            self.tell(host, life, Input::Asked { ticket: REPORT, command: Box::new(command) });
        }
    }
}

fn build(deploy: Deploy<'_>, ledger: &Ledger) -> Option<Request> {
    let commit = &deploy.state.commit(next_to_build(deploy.state)?)?.info;
    let release = match commit.amendment() {
        Some(change) => deploy.amended(change),
        None => {
            let inputs = deploy.inputs(None).expect("the store has its format");
            Build::read(inputs, &files(deploy.name, ledger.code_of(&commit.id)?))
                .expect("the spec is valid")
                .release(deploy)
        }
    };
    Some(Request::Built {
        settings: deploy.wanted.cause.clone(),
        base: deploy.state.current.as_ref().map(|current| current.release),
        commit: commit.id.clone(),
        result: Ok(Box::new(release.expect("it is small, and has no domain"))),
        requests: BTreeMap::new(),
    })
}

fn check_out(deploy: Deploy<'_>, node: &Name) -> Option<Request> {
    let searched = deploy.searched_rollout();
    let search = searched.map(|rollout| FileSearch { rollout: rollout.cause.clone(), paths: Default::default() });
    let checkout = Checkout { trees: deploy.needed_trees(), search, ..Checkout::default() };
    (deploy.checkout(node) != Some(&checkout)).then(|| Request::CheckedOut(node.clone(), checkout))
}

fn files(app: &Name, code: u64) -> CommitFiles {
    let command = |role: &str| [role.to_owned(), app.to_string(), code.to_string()];
    let spec = serde_json::json!({
        "app": app,
        "release": command("migrate"),
        "groups": {
            "web": {"command": command("serve"), "size": 2, "check": "/", "drain": "1s"},
            "worker": {"command": command("work")}
        }
    });
    let file = |text: String| CommitFile::File { content: text.into_bytes(), executable: false };
    [("regrow.yaml".to_owned(), file(spec.to_string())), ("code".to_owned(), file(code.to_string()))].into()
}
