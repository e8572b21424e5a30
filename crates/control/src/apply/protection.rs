//! A spec replaces all settings of the cluster. One that leaves out a protection is more often a second file than a decision.

use regrow_model::desired::Cluster;
use regrow_model::spec::{Encrypt, Spec};
use regrow_plan::Protection;
use std::fmt;

/// The protections that a spec would end.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct DroppedProtections(pub Vec<Protection>);

/// Those that a cluster has, and a spec for it lacks.
pub(super) fn dropped(cluster: &Cluster, spec: &Spec) -> Vec<Protection> {
    let had_target = cluster.backups.as_ref().is_some_and(|backups| backups.to.is_some());
    let has_target = spec.backups.as_ref().is_some_and(|backups| backups.to.is_some());
    let all = [
        (Protection::OffSiteBackups, had_target, has_target),
        (Protection::Notifications, !cluster.notify.is_empty(), !spec.notify.is_empty()),
        (Protection::LdapLogins, cluster.access.ldap.is_some(), spec.access.ldap.is_some()),
        (Protection::OidcLogins, cluster.access.oidc.is_some(), spec.access.oidc.is_some()),
        (Protection::LogShipping, !cluster.logs.is_empty(), !spec.logs.is_empty()),
        (Protection::StoreBackups, cluster.store.backup.is_some(), spec.store.backup.is_some()),
        (Protection::StoreEncryption, cluster.store.encrypt == Encrypt::All, spec.store.encrypt == Encrypt::All),
    ];
    all.into_iter().filter(|(_, had, has)| *had && !*has).map(|(protection, ..)| protection).collect()
}

impl fmt::Display for DroppedProtections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = Vec::from_iter(self.0.iter().map(Protection::to_string)).join(", ");
        write!(
            f,
            "the spec would end {names}; nothing was changed\n  \
             a spec replaces all of the cluster's settings: add these to it, or confirm with --drop-protection"
        )
    }
}

#[cfg(test)]
mod tests {
    use crate::apply::OrderError;
    use crate::apply::tests::resolved;
    use crate::reconcile::Command;
    use regrow_plan::Resolved;
    use regrow_scheduler::world::World;

    #[test]
    fn a_protection_ends_only_with_a_confirmation() {
        let webhook = "{slack_webhook: {url: {file: /url}}}";
        let mut world = World::new();
        let mut apply = |keys: &str, drop_protection| {
            let spec = Resolved { drop_protection, ..resolved(&format!("{{cluster: shop, {keys}}}")) };
            let cause = world.cause();
            let (_, recorded) = Command::Apply(Box::new(spec)).work_out(&world.view, &cause, world.now)?;
            world.commit(recorded);
            Ok::<(), OrderError>(())
        };
        apply(&format!("backups: {{to: /mnt/a}}, notify: {{ops: {webhook}}}"), false).expect("applied");
        let why = apply("", false).expect_err("refused").to_string();
        assert!(why.contains("(`backups.to`), all notifications"), "{why}");
        apply(&format!("backups: {{to: /mnt/b}}, notify: {{alerts: {webhook}}}"), false).expect("other targets");
        apply("store: {backup: {every: 1h, to: /mnt/c}}", true).expect("confirmed");
        let why = apply("", false).expect_err("refused").to_string();
        assert!(why.contains("(`store.backup`)"), "{why}");
    }
}
