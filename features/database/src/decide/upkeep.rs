//! The leader's decisions about a database beside its settings.

use regrow_model::app::App;
use regrow_model::backup::BackupPlace;
use regrow_model::data::DataState;
use regrow_model::database::{DatabaseRecord, archive_group};
use regrow_model::desired::NodeGoal;
use regrow_model::observed::Role;
use regrow_model::primary::PrimaryState;
use regrow_model::{InstanceId, Name, Standing, Time, View};
use std::time::Duration;

/// A lost archive without a backup starts empty after so long.
const EMPTY_ARCHIVE_AFTER: Duration = Duration::from_secs(5 * 60);
/// One with a backup gets more time for its `restore_lost_after`.
const UNRESTORED_ARCHIVE_AFTER: Duration = Duration::from_secs(60 * 60);

/// Whether nothing is left of a database but its record.
pub(crate) fn is_forgotten(view: &View, name: &Name, record: &DatabaseRecord) -> bool {
    let groups = [name.clone(), archive_group(name)];
    let runs =
        groups.iter().any(|group| view.groups.contains_key(group) || view.assignments_of(group).next().is_some());
    let has_data = view.data.iter().any(|(id, data)| groups.contains(&id.group) && data.state != DataState::Forgotten);
    let may_return = App::of(view, &record.app).is_some_and(|app| {
        let is_busy = app.state.commits.iter().any(|commit| commit.verdict.is_pending());
        let mut released = app.releases().flat_map(|(_, release)| release.settings.databases.values());
        is_busy || released.any(|database| database.name == *name)
    });
    view.unknown.is_empty() && !runs && !may_return && (record.is_temporary || !has_data)
}

/// The archive's slot and a new node for it, if its own is gone for good. The primary then fills it again.
pub(crate) fn archive_move(view: &View, name: &Name, record: &DatabaseRecord, now: Time) -> Option<(InstanceId, Name)> {
    let slot = InstanceId { group: archive_group(name), slot: 0 };
    let node = &view.data.get(&slot).filter(|_| view.groups.contains_key(&slot.group))?.node;
    let lost_at = gone_since(view, node)?;
    let due = match all_copies_gone_since(view, &slot, lost_at) {
        Some(since) => since.after(EMPTY_ARCHIVE_AFTER).min(lost_at.after(UNRESTORED_ARCHIVE_AFTER)),
        None => lost_at.after(UNRESTORED_ARCHIVE_AFTER),
    };
    let is_restoring =
        view.restores.values().any(|restore| restore.is_active() && restore.instances.contains_key(&slot));
    let is_held = App::of(view, &record.app)?.is_held(now);
    if now < due || is_restoring || is_held || !PrimaryState::of(view, name)?.is_confirmed() {
        return None;
    }
    let healthy = view.endpoints.get(name)?.iter().filter(|(id, _)| view.is_healthy(id));
    let (_, member) = healthy.min_by_key(|(_, endpoint)| endpoint.role == Some(Role::Primary))?;
    Some((slot, member.node.clone()))
}

/// `None` for a node that runs, or that is drained and so is expected back.
fn gone_since(view: &View, node: &Name) -> Option<Time> {
    let verdict = view.members.get(node).filter(|_| !view.nodes.contains_key(node))?;
    let is_drained = view.node_goals.get(node).is_some_and(|wanted| wanted.goal == NodeGoal::Drain);
    let is_gone = verdict.standing == Standing::Left || view.is_lost(node);
    (is_gone && !is_drained).then_some(verdict.since)
}

/// Since when neither the archive nor a backup of it is left. `None` while a backup is.
fn all_copies_gone_since(view: &View, slot: &InstanceId, lost_at: Time) -> Option<Time> {
    let repositories = view.data_backups.get(slot).into_iter().flat_map(|catalog| &catalog.value.repositories);
    let mut since = lost_at;
    for repository in repositories.filter(|repository| !repository.backups.is_empty()) {
        let BackupPlace::Node(node) = &repository.address.place else { return None };
        let is_known = view.nodes.contains_key(node) || view.members.contains_key(node);
        if is_known {
            since = since.max(gone_since(view, node)?);
        }
    }
    Some(since)
}

#[cfg(test)]
mod tests {
    use super::*;
    use regrow_model::key::Record;
    use regrow_scheduler::world::{World, id, name};
    use serde_json::{Value, json};

    const ARCHIVE: &str = "db-archive-0";

    fn back_up(world: &mut World, place: &Value) {
        let backup = json!({"id": "1", "at": world.now, "node": "n1", "contents": {}, "changed_meanwhile": false});
        let catalog = json!({"repositories": [{"place": place, "name": ARCHIVE, "backups": [backup]}]});
        world.put(Record::DataBackup(id(ARCHIVE), serde_json::from_value(catalog).expect("a catalog")));
    }

    #[test]
    fn a_backup_counts_only_while_its_place_can_return() {
        let mut world = World::new();
        world.nodes(3);
        let lost_at = world.now;
        let gone_since = |world: &World| all_copies_gone_since(&world.view, &id(ARCHIVE), lost_at);
        assert_eq!(gone_since(&world), Some(lost_at));

        back_up(&mut world, &json!({"node": name("n2")}));
        assert_eq!(gone_since(&world), None);
        world.now = world.now.after(Duration::from_secs(60));
        world.lose("n2");
        assert_eq!(gone_since(&world), Some(world.now));
        world.node_goal("n2", Some(NodeGoal::Drain));
        assert_eq!(gone_since(&world), None);

        back_up(&mut world, &json!({"offsite": "s3://bucket/prod"}));
        assert_eq!(gone_since(&world), None);
    }
}
