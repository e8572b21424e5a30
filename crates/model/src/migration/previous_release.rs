//! The needs of agents of [`crate::format::PREVIOUS_RELEASE`] during an upgrade. The next release deletes this file.

use std::collections::BTreeSet;

#[rustfmt::skip]
const FEATURES: [&str; 47] = [
    "check.headers", "check.user", "node drain", "store replicate", "token create --job, --service",
    "data identity, time limits with data", "needs", "at_most_one", "node expulsion", "store replace",
    "join without store", "routes", "once", "workers", "quick failover",
    "shm_size, tmpfs, read_only, cap_add, cap_drop, devices, sysctls, extra_hosts, UDP", "${service.NAME}", "network",
    "ldap.fallback_urls, oidc.device", "ec2.queue, spot.zones", "dashboards", "scripts.assets",
    "edition 2, env, domain, scale", "sandbox", "permissions for one app", "runtimes, registries", "backups",
    "primary, check.port, switchover, rebuild_lost_after", "databases", "the current programs of databases",
    "buffer, sticky, headers and more keys of routes", "proxy.dns, health_path, floating, apps_domain",
    "proxy.page_domain", "deploy.decrypt", "governor.budget.scope", "commit archive",
    "logs: tenant, headers, cert, bulk_settings",
    "remind_every, notify silence, slack_webhook, pagerduty, ntfy, heartbeat", "${secret.NAME}", "deploy from a folder",
    "update.canary", "shell, in", "on: deployed", "deploy.build, tag, previews", "image: ./FOLDER",
    "deploy --as, --env-file", "environment for jobs",
];

/// A leader of that release records neither backups nor the state of databases while a node does not list these.
pub fn announced_features() -> BTreeSet<String> {
    FEATURES.map(str::to_owned).into()
}
