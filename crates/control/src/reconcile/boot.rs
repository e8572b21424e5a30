//! Start-up: what the world has kept while there was no agent.

use regrow_model::event::{Draft, EventKind};
use regrow_model::observed::Phase;
use regrow_model::process::Exit;
use regrow_model::{CauseId, Found, InstanceId, Key, Kind, Name, Observation, Ref, View};

/// What follows from what was found.
#[derive(Debug, Default)]
pub(super) struct Recovered {
    /// Instances that ended while nobody watched, or while the store did not answer.
    pub(super) ended: Vec<Observation>,
    /// Events about those that are alive as recorded.
    pub(super) events: Vec<Draft>,
    /// Processes that nobody has assigned: to be stopped.
    pub(super) orphans: Vec<(InstanceId, u64)>,
    /// Processes whose slots have got another life, here or elsewhere: to be stopped.
    pub(super) superseded: Vec<(InstanceId, u64)>,
}

/// Compares what was found with what is recorded for `node`.
pub(super) fn compare(
    view: &View,
    node: &Name,
    found: &[Found],
    cause: &CauseId,
    unseen: impl Fn() -> Exit,
) -> Recovered {
    let mut boot = Recovered::default();
    // First: it begins the chain that the others belong to.
    boot.events.push(Draft::new(
        EventKind::AgentStarted,
        Ref::new(Kind::Node, node),
        format!(
            "agent started, found {} running instances",
            found.iter().filter(|found| found.handle.is_some()).count()
        ),
        cause,
    ));
    for (id, instance) in view.instances.on(node) {
        if !matches!(instance.phase, Phase::Running | Phase::Stopping) {
            continue;
        }
        let same = found.iter().find(|found| found.instance == *id && found.incarnation == instance.incarnation);
        match same {
            // One that was told to stop while it started is recorded without its process.
            Some(Found { handle: Some(handle), .. }) if instance.handle.is_none_or(|known| known == *handle) => {
                let message = format!("still running as {handle} after the agent's restart");
                boot.events.push(Draft::new(EventKind::Adopted, Ref::instance(id), message, cause));
            }
            Some(&Found { handle: Some(handle), incarnation, .. }) => {
                boot.ended.push(Observation::Restarted { instance: id.clone(), incarnation, handle });
            }
            other => boot.ended.push(Observation::Exited {
                instance: id.clone(),
                incarnation: instance.incarnation,
                handle: None,
                exit: other.and_then(|found| found.exit.clone()).unwrap_or_else(&unseen),
            }),
        }
    }
    let known = |found: &Found| {
        view.revision_of(&Key::Assignment(found.instance.clone())) != regrow_model::Revision::ZERO
            || view.instances.contains_key(&found.instance)
    };
    // A life that is not recorded as this node's, and is not to be, was replaced while the node was away.
    let is_superseded = |found: &&Found| {
        let recorded = view.instances.get(&found.instance);
        let wanted = view.assignments.get(&found.instance);
        let is_ours = recorded.is_some_and(|seen| seen.node == *node && seen.incarnation == found.incarnation)
            || wanted.is_some_and(|wanted| wanted.node == *node && wanted.incarnation == found.incarnation);
        // It was restarted without the store, which had taken the record of its exit after all.
        let has_ended =
            recorded.is_some_and(|seen| seen.incarnation == found.incarnation && seen.phase == Phase::Exited);
        known(found) && (!is_ours || has_ended)
    };
    let is_understood = |found: &&Found| {
        let keys = [Key::Assignment, Key::Instance];
        keys.iter().all(|key| !view.unknown.contains_key(&key(found.instance.clone())))
    };
    let living = found.iter().filter(|found| found.handle.is_some()).filter(is_understood);
    boot.superseded =
        living.clone().filter(is_superseded).map(|found| (found.instance.clone(), found.incarnation)).collect();
    boot.orphans =
        living.filter(|found| !known(found)).map(|found| (found.instance.clone(), found.incarnation)).collect();
    boot
}
