//! The user of the groups and scripts in the cluster's spec: an unprivileged one, unless the spec names another.

use super::error::OrderError;
use regrow_model::process::UNPRIVILEGED_USER;
use regrow_model::spec::{Group, Provider, ScriptFolder};
use regrow_model::{Name, View, desired};
use regrow_plan::Resolved;

/// Refuses to give a group with data another user, unless the spec names that user.
pub(super) fn check(view: &View, resolved: &Resolved) -> Result<(), OrderError> {
    let mut unnamed = resolved.spec.groups.iter().filter(|(_, group)| group.user.is_none() && !group.data.is_empty());
    match unnamed.find(|(name, _)| runs_as_agent(view, name) && !resolved.shows_no_plan) {
        Some((name, _)) => Err(OrderError::DataOfRoot(name.clone())),
        None => Ok(()),
    }
}

/// Fills in the `user` of a group.
pub(super) fn of_group(view: &View, resolved: &Resolved, name: &Name, group: &mut Group) {
    if group.provider == Provider::Process && !has_run_as_it_is(view, name, group) {
        fill_in(&mut group.user, runs_as_agent(view, name), resolved);
    }
}

/// Fills in the `user` of a folder of scripts.
pub(super) fn of_scripts(view: &View, resolved: &Resolved, name: &Name, scripts: &mut ScriptFolder) {
    let stored = view.cluster.as_ref().and_then(|cluster| cluster.scripts.get(name));
    let runs_as_agent = stored.is_some_and(|old| old.user.is_none());
    fill_in(&mut scripts.user, runs_as_agent, resolved);
}

/// Another user would make a new version, and so repeat a migration.
fn has_run_as_it_is(view: &View, name: &Name, group: &Group) -> bool {
    let is_same =
        |old: &desired::Group| desired::Group { spec: group.clone(), ..old.clone() }.version() == old.version();
    group.once && view.groups.get(name).is_some_and(|old| is_same(old))
}

fn runs_as_agent(view: &View, group: &Name) -> bool {
    view.groups.get(group).is_some_and(|old| old.spec.provider == Provider::Process && old.spec.user.is_none())
}

/// A stored object without a user runs as the agent's. `user: root` is no change to it, and so restarts nothing.
fn fill_in(user: &mut Option<String>, runs_as_agent: bool, resolved: &Resolved) {
    match user.as_deref() {
        Some("root") if runs_as_agent => *user = None,
        None if runs_as_agent && resolved.shows_no_plan => {}
        None => *user = Some(UNPRIVILEGED_USER.to_owned()),
        Some(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apply::tests::resolved;

    #[test]
    fn the_data_of_root_changes_its_user_only_by_name() {
        let mut world = regrow_scheduler::world::World::new();
        world.group("db", serde_json::json!({"data": ["rows"]}));
        let with =
            |key: &str| resolved(&format!("{{cluster: shop, groups: {{db: {{{key} command: [a], data: [rows]}}}}}}"));
        assert!(matches!(check(&world.view, &with("")), Err(OrderError::DataOfRoot(_))));
        assert_eq!(check(&world.view, &with("user: unprivileged,")), Ok(()));
        assert_eq!(check(&View::default(), &with("")), Ok(()));
    }

    #[test]
    fn the_default_user_does_not_repeat_a_group_that_runs_once() {
        let mut world = regrow_scheduler::world::World::new();
        world.group("seed", serde_json::json!({"once": true, "service": null, "size": 1, "command": ["a"]}));
        for (command, expected) in [("a", None), ("b", Some(UNPRIVILEGED_USER))] {
            let resolved =
                resolved(&format!("{{cluster: shop, groups: {{seed: {{once: true, command: [{command}]}}}}}}"));
            let (name, mut group) = resolved.spec.groups.clone().pop_first().expect("a group");
            of_group(&world.view, &resolved, &name, &mut group);
            assert_eq!(group.user.as_deref(), expected, "{command}");
        }
    }

    #[test]
    fn only_a_plan_takes_root_from_a_running_object() {
        for (written, runs_as_agent, shows_no_plan, expected) in [
            (None, false, false, Some(UNPRIVILEGED_USER)),
            (None, false, true, Some(UNPRIVILEGED_USER)),
            (None, true, false, Some(UNPRIVILEGED_USER)),
            (None, true, true, None),
            (Some("root"), true, false, None),
            (Some("root"), false, false, Some("root")),
            (Some("mysql"), true, true, Some("mysql")),
        ] {
            let mut user = written.map(str::to_owned);
            fill_in(&mut user, runs_as_agent, &Resolved { shows_no_plan, ..resolved("cluster: shop") });
            assert_eq!(user.as_deref(), expected, "{written:?} {runs_as_agent} {shows_no_plan}");
        }
    }
}
