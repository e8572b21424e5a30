//! What a spec or a command can use only when every agent knows it. Each agent lists its features in its node's record.
//!
//! The releases called 0.1.0 listed none. A new key of the spec, or a new kind of order, gets a variant.

use crate::app::BuiltImage;
use crate::key::Record;
use crate::{Definition, desired, observed, spec};
use std::collections::BTreeSet;

/// Something that an earlier release cannot do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    /// `headers` of a check.
    CheckHeaders,
    /// `user` of a check.
    CheckUser,
    /// Draining and removing a node.
    NodeGoal,
    /// A store that several nodes keep.
    ReplicatedStore,
    /// A token for some jobs or services.
    TokenNames,
    /// `regrow data accept` and `forget`, and a group with data that sets a [`spec::TimeLimit`] to its usual default.
    DataIdentity,
    /// `needs` of a group.
    Needs,
    /// `at_most_one` of a group.
    AtMostOne,
    /// A gossip key that is distributed through the store.
    Expulsion,
    /// Replacing a member of the store by a command.
    StoreReplace,
    /// `join` of a group of machines without `store`.
    JoinByToken,
    /// `routes`, `proxy`, and `domain` of a group.
    Routes,
    /// `once` of a group, and `release` of an app.
    Once,
    /// `${secret.NAME}` inside a value.
    InlineSecrets,
    /// `regrow deploy` from a folder.
    Uploads,
    /// `update.canary` of a group.
    Canary,
    /// `regrow shell`, and `in` of a job.
    Shell,
    /// The topic `deployed` of notifications.
    DeployTopic,
    /// The `environment` of an app in a job without `in`.
    JobEnvironment,
    /// `as`, `domain` and `environment` of a deploy, and `regrow deploy --as` and `--env-file`.
    Copies,
    /// `image: ./FOLDER`.
    ImageFolders,
    /// `build`, `tag` and `previews` of a deploy.
    Previews,
    /// Nodes that are workers.
    Workers,
    /// Renewing the lease at once after a wrong verdict, so that others may revoke one that is not renewed.
    QuickFailover,
    /// The keys of [`spec::ContainerSettings`], and ports that are only UDP.
    ContainerSettings,
    /// `${service.NAME}`, `${instance.NAME}` and `${members.GROUP}`.
    LinkVariables,
    /// `network`.
    PrivateNetwork,
    /// Reminders, silences, and the targets `slack_webhook`, `pagerduty`, `ntfy` and `heartbeat`.
    OnCall,
    /// `tenant`, `headers`, `cert` and `bulk_settings` of a target for logs.
    LogOptions,
    /// `decrypt` of a deploy.
    Decrypt,
    /// `scope` of the governor's budget.
    BudgetScope,
    /// The older commits of a deploy in records of their own.
    CommitArchive,
    /// `fallback_urls` of a directory, and `device` of an OpenID provider.
    LoginOptions,
    /// `ec2.queue` and `spot.zones` of a group of machines.
    CloudOptions,
    /// `dashboards`.
    Dashboards,
    /// `assets` of a folder of scripts.
    ScriptAssets,
    /// Edition 2, and the settings that `regrow env`, `domain`, `scale` and `app rename` store.
    AppSettings,
    /// `sandbox` of an app, a group or a job.
    Sandbox,
    /// Tokens and logins for single apps, and `previews.allow`.
    AppPermissions,
    /// Builds on the nodes, `runtimes` and `registries`.
    ServerBuilds,
    /// `backups`, `backup` of a group, and the records of backups and restores.
    DataBackups,
    /// `primary` of a service, `port` of a check, and `hooks.switchover` and `rebuild_lost_after` of a group.
    Roles,
    /// `databases` of an app.
    Databases,
    /// PostgreSQL 18, PostGIS, and the programs and the reports of databases that came with them.
    PinnedPrograms,
    /// The keys of [`spec::Route::has_options`], and `proxy.acme.external_account`.
    RouteOptions,
    /// `dns`, `health_path`, `floating` and `apps_domain` of the proxy.
    Steering,
    /// `page` of a route.
    PageRoute,
}

impl Feature {
    const ALL: [Feature; 47] = [
        Feature::CheckHeaders,
        Feature::CheckUser,
        Feature::NodeGoal,
        Feature::ReplicatedStore,
        Feature::TokenNames,
        Feature::DataIdentity,
        Feature::Needs,
        Feature::AtMostOne,
        Feature::Expulsion,
        Feature::StoreReplace,
        Feature::JoinByToken,
        Feature::Routes,
        Feature::Once,
        Feature::InlineSecrets,
        Feature::Uploads,
        Feature::Canary,
        Feature::Shell,
        Feature::DeployTopic,
        Feature::JobEnvironment,
        Feature::Copies,
        Feature::ImageFolders,
        Feature::Previews,
        Feature::Workers,
        Feature::QuickFailover,
        Feature::ContainerSettings,
        Feature::LinkVariables,
        Feature::PrivateNetwork,
        Feature::OnCall,
        Feature::LogOptions,
        Feature::Decrypt,
        Feature::BudgetScope,
        Feature::CommitArchive,
        Feature::LoginOptions,
        Feature::CloudOptions,
        Feature::Dashboards,
        Feature::ScriptAssets,
        Feature::AppSettings,
        Feature::Sandbox,
        Feature::AppPermissions,
        Feature::ServerBuilds,
        Feature::DataBackups,
        Feature::Roles,
        Feature::Databases,
        Feature::PinnedPrograms,
        Feature::RouteOptions,
        Feature::Steering,
        Feature::PageRoute,
    ];

    /// Its name in records and messages.
    pub fn as_str(self) -> &'static str {
        match self {
            Feature::CheckHeaders => "check.headers",
            Feature::CheckUser => "check.user",
            Feature::NodeGoal => "node drain",
            Feature::ReplicatedStore => "store replicate",
            Feature::TokenNames => "token create --job, --service",
            Feature::DataIdentity => "data identity, time limits with data",
            Feature::Needs => "needs",
            Feature::AtMostOne => "at_most_one",
            Feature::Expulsion => "node expulsion",
            Feature::StoreReplace => "store replace",
            Feature::JoinByToken => "join without store",
            Feature::Routes => "routes",
            Feature::Once => "once",
            Feature::Workers => "workers",
            Feature::QuickFailover => "quick failover",
            Feature::ContainerSettings => {
                "shm_size, tmpfs, read_only, cap_add, cap_drop, devices, sysctls, extra_hosts, UDP"
            }
            Feature::LinkVariables => "${service.NAME}",
            Feature::PrivateNetwork => "network",
            Feature::LoginOptions => "ldap.fallback_urls, oidc.device",
            Feature::CloudOptions => "ec2.queue, spot.zones",
            Feature::Dashboards => "dashboards",
            Feature::ScriptAssets => "scripts.assets",
            Feature::AppSettings => "edition 2, env, domain, scale",
            Feature::Sandbox => "sandbox",
            Feature::AppPermissions => "permissions for one app",
            Feature::ServerBuilds => "runtimes, registries",
            Feature::DataBackups => "backups",
            Feature::Roles => "primary, check.port, switchover, rebuild_lost_after",
            Feature::Databases => "databases",
            Feature::PinnedPrograms => "the current programs of databases",
            Feature::RouteOptions => "buffer, sticky, headers and more keys of routes",
            Feature::Steering => "proxy.dns, health_path, floating, apps_domain",
            Feature::PageRoute => "proxy.page_domain",
            Feature::Decrypt => "deploy.decrypt",
            Feature::BudgetScope => "governor.budget.scope",
            Feature::CommitArchive => "commit archive",
            Feature::LogOptions => "logs: tenant, headers, cert, bulk_settings",
            Feature::OnCall => "remind_every, notify silence, slack_webhook, pagerduty, ntfy, heartbeat",
            Feature::InlineSecrets => "${secret.NAME}",
            Feature::Uploads => "deploy from a folder",
            Feature::Canary => "update.canary",
            Feature::Shell => "shell, in",
            Feature::DeployTopic => "on: deployed",
            Feature::Previews => "deploy.build, tag, previews",
            Feature::ImageFolders => "image: ./FOLDER",
            Feature::Copies => "deploy --as, --env-file",
            Feature::JobEnvironment => "environment for jobs",
        }
    }

    /// Whether the agent of a node has it.
    pub fn is_known_to(self, node: &observed::Node) -> bool {
        match self {
            Feature::CheckHeaders
            | Feature::CheckUser
            | Feature::TokenNames
            | Feature::DataIdentity
            | Feature::Needs
            | Feature::AtMostOne
            | Feature::Expulsion
            | Feature::JoinByToken
            | Feature::Routes
            | Feature::Once
            | Feature::InlineSecrets
            | Feature::Uploads
            | Feature::Canary
            | Feature::Shell
            | Feature::DeployTopic
            | Feature::JobEnvironment
            | Feature::Copies
            | Feature::ImageFolders
            | Feature::Previews
            | Feature::Workers
            | Feature::QuickFailover
            | Feature::LinkVariables
            | Feature::PrivateNetwork
            | Feature::OnCall
            | Feature::LoginOptions
            | Feature::Decrypt
            | Feature::BudgetScope
            | Feature::CommitArchive
            | Feature::CloudOptions
            | Feature::Dashboards
            | Feature::ScriptAssets
            | Feature::AppSettings
            | Feature::Sandbox
            | Feature::AppPermissions
            | Feature::ServerBuilds
            | Feature::DataBackups
            | Feature::Roles
            | Feature::Databases
            | Feature::PinnedPrograms
            | Feature::RouteOptions
            | Feature::Steering
            | Feature::PageRoute
            | Feature::LogOptions
            | Feature::ContainerSettings
            | Feature::StoreReplace => node.features.contains(self.as_str()),
            // These are older than the list.
            Feature::NodeGoal | Feature::ReplicatedStore => !is_of_first_release(node),
        }
    }

    /// The names of all that this release can do.
    pub fn known() -> BTreeSet<String> {
        Feature::ALL.iter().map(|feature| feature.as_str().to_owned()).collect()
    }

    /// What an agent must know to read a record.
    pub fn used_by(record: &Record) -> BTreeSet<Feature> {
        match record {
            Record::DesiredService(_, service) => Feature::of_service(&service.spec),
            Record::DesiredRoute(_, route) => Feature::of_route(&route.spec),
            Record::Cluster(cluster) => {
                let announces = cluster.notify.values().any(|target| target.wants(spec::Topic::Deployed));
                let used = [
                    (!cluster.proxy.is_default()).then_some(Feature::Routes),
                    cluster.proxy.acme.external_account.as_ref().map(|_| Feature::RouteOptions),
                    cluster.proxy.steers_traffic().then_some(Feature::Steering),
                    cluster.proxy.apps_domain.as_ref().map(|_| Feature::Steering),
                    (!cluster.network.is_default()).then_some(Feature::PrivateNetwork),
                    cluster.governor.budget.scope.map(|_| Feature::BudgetScope),
                    (!cluster.dashboards.is_empty()).then_some(Feature::Dashboards),
                    cluster.scripts.values().any(|folder| !folder.assets.is_default()).then_some(Feature::ScriptAssets),
                    (!cluster.runtimes.is_default() || !cluster.registries.is_empty()).then_some(Feature::ServerBuilds),
                    cluster.backups.as_ref().map(|_| Feature::DataBackups),
                    announces.then_some(Feature::DeployTopic),
                    cluster.access.has_options().then_some(Feature::LoginOptions),
                    cluster.access.has_apps().then_some(Feature::AppPermissions),
                    cluster.logs.values().any(spec::LogTarget::has_options).then_some(Feature::LogOptions),
                    cluster.notify.values().any(spec::NotifyTarget::has_on_call_keys).then_some(Feature::OnCall),
                ];
                used.into_iter().flatten().collect()
            }
            Record::DesiredDeploy(_, deploy) => Feature::of_deploy(deploy),
            Record::RecoveryKey(_) | Record::DataBackup(..) | Record::BackupStop(..) | Record::Restore(..) => {
                [Feature::DataBackups].into()
            }
            Record::Database(..) => [Feature::Databases].into(),
            Record::DefaultNetwork(_) => [Feature::Sandbox].into(),
            Record::Edition(_) => [Feature::AppSettings].into(),
            Record::DesiredNode(..) => [Feature::NodeGoal].into(),
            Record::StoreMembers(..) => [Feature::ReplicatedStore].into(),
            Record::DesiredGroup(_, group) => Feature::of_group(&group.spec),
            Record::DesiredJob(_, job) => Feature::of_job(&job.spec),
            Record::DesiredMachines(_, group) => Feature::of_machines(&group.spec),
            Record::Release(_, _, release) => {
                let used = release.all().flat_map(|(_, object)| match &object.definition {
                    Definition::Service(service) => Feature::of_service(service),
                    Definition::Group { spec, .. } => Feature::of_group(spec),
                    Definition::Machines { spec, .. } => Feature::of_machines(spec),
                    Definition::Job { spec, .. } => Feature::of_job(spec),
                    Definition::Route(route) => Feature::of_route(route),
                    _ => BTreeSet::new(),
                });
                used.chain((!release.settings.is_default()).then_some(Feature::AppSettings)).collect()
            }
            _ => BTreeSet::new(),
        }
    }

    fn of_service(service: &spec::Service) -> BTreeSet<Feature> {
        let used = service.checks.iter().flat_map(|check| {
            [
                (!check.headers.is_empty()).then_some(Feature::CheckHeaders),
                check.user.as_ref().map(|_| Feature::CheckUser),
                check.port.map(|_| Feature::Roles),
            ]
        });
        used.flatten().chain(service.primary.as_ref().map(|_| Feature::Roles)).collect()
    }

    fn of_route(route: &spec::Route) -> BTreeSet<Feature> {
        let optional = [route.has_options().then_some(Feature::RouteOptions), route.page.then_some(Feature::PageRoute)];
        optional.into_iter().flatten().chain([Feature::Routes]).collect()
    }

    fn of_deploy(deploy: &desired::Deploy) -> BTreeSet<Feature> {
        let spec = &deploy.spec;
        let used = [
            (!deploy.source.is_git()).then_some(Feature::Uploads),
            spec.decrypt.as_ref().map(|_| Feature::Decrypt),
            spec.previews.iter().any(|previews| previews.allow.is_some()).then_some(Feature::AppPermissions),
            (spec.build || spec.tag.is_some() || spec.previews.is_some()).then_some(Feature::Previews),
            (spec.copy.is_some() || !spec.domain.is_empty() || !spec.environment.is_empty()).then_some(Feature::Copies),
        ];
        used.into_iter().flatten().collect()
    }

    fn of_job(job: &spec::Job) -> BTreeSet<Feature> {
        let used = [
            job.link_variables().first().map(|_| Feature::LinkVariables),
            job.app_sandbox.as_ref().map(|_| Feature::Sandbox),
            job.group.as_ref().map(|_| Feature::Shell),
            (!job.environment.is_empty()).then_some(Feature::JobEnvironment),
        ];
        used.into_iter().flatten().collect()
    }

    fn of_machines(group: &spec::MachineGroup) -> BTreeSet<Feature> {
        let has_options = group.ec2.queue.is_some() || !group.capacity.zones().is_even();
        let by_token = group.join.iter().filter(|join| join.is_by_token()).map(|_| Feature::JoinByToken);
        by_token.chain(has_options.then_some(Feature::CloudOptions)).collect()
    }

    fn of_group(group: &spec::Group) -> BTreeSet<Feature> {
        let is_other_image = |path: &String| BuiltImage::is_file(path) && *path != BuiltImage::file("");
        let has_settings = !group.container_settings().is_default() || group.first_udp_port().is_some();
        let used = [
            has_settings.then_some(Feature::ContainerSettings),
            group.watch.iter().flatten().any(is_other_image).then_some(Feature::ImageFolders),
            (!group.needs.is_empty()).then_some(Feature::Needs),
            (!group.explicit_limits.is_empty()).then_some(Feature::DataIdentity),
            group.at_most_one.then_some(Feature::AtMostOne),
            group.link_variables().first().map(|_| Feature::LinkVariables),
            (group.app_sandbox.is_some() || !group.shared_with.is_empty()).then_some(Feature::Sandbox),
            group.backup.as_ref().map(|_| Feature::DataBackups),
            group.restore_lost_after.map(|_| Feature::DataBackups),
            group.rebuild_lost_after.map(|_| Feature::Roles),
            group.hooks.switchover.as_ref().map(|_| Feature::Roles),
            group.is_managed().then_some(Feature::Databases),
            group.once.then_some(Feature::Once),
            group.update.canary.map(|_| Feature::Canary),
            group.inline_secrets().next().map(|_| Feature::InlineSecrets),
        ];
        used.into_iter().flatten().collect()
    }
}

/// Two releases are called 0.1.0. Only the second one records its listeners and its host keys.
fn is_of_first_release(node: &observed::Node) -> bool {
    let says_more = node.http.is_some() || node.hosts_store || !node.etcd.is_empty() || !node.host_keys.is_empty();
    node.version == "0.1.0" && !says_more
}
