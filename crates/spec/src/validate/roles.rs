//! Rules of the groups whose service has a primary, and of the keys that need one.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::field;
use regrow_model::spec::{CheckKind, Group, Provider, Spec};

const ADD_PRIMARY: &str = "add the check that only the primary passes, such as `primary: /primary`";

pub(super) fn check(spec: &Spec, group: &Group, at: &At<'_>, wrong: &mut Wrongs) {
    let service = group.service.as_ref().and_then(|service| spec.services.get(service));
    let Some(primary) = service.and_then(|service| service.primary.as_ref()) else {
        if group.hooks.switchover.is_some() {
            wrong.key(&at.get("hooks").get("switchover"), "`switchover` needs a service with a primary", ADD_PRIMARY);
        }
        if group.rebuild_lost_after.is_some() {
            wrong.key(
                &at.get("rebuild_lost_after"),
                "`rebuild_lost_after` needs a service with a primary",
                ADD_PRIMARY,
            );
        }
        return;
    };
    if group.provider == Provider::Process && matches!(primary.kind(), CheckKind::Exec(_) | CheckKind::Health) {
        wrong.key(at, "`primary` checks a container, and this group runs processes", "write a `script` there");
    }
    if spec.groups.values().filter(|other| other.service == group.service).nth(1).is_some() {
        wrong.key(&at.get("service"), "a service with a primary has only one group", "give each group its own service");
    }
    if group.update.canary.is_some() {
        wrong.key(&at.get("update").get("canary"), "the primary gets all requests, so a canary gets none", "remove it");
    }
    let Some(delay) = group.rebuild_lost_after else { return };
    let at = at.get("rebuild_lost_after");
    field::positive(&at, delay, wrong);
    if !group.has_data() || group.placement.per_node.is_some() {
        wrong.key(&at, "`rebuild_lost_after` is for a group with data and a `size`", "remove it");
    } else if group.restore_lost_after.is_some() {
        wrong.key(&at, "a lost instance is either rebuilt or restored", "remove `restore_lost_after`");
    }
}
