//! The part of the status that is about one app.

use super::overview::{is_broken, is_whole};
use super::{HIDDEN, Overall, Status};
use regrow_app_planner::{DeployDetails, Progress};
use regrow_model::{Kind, Name, Ref};
use regrow_plan::{Problem, ProblemKind};
use regrow_proxy_planner::RouteState;
use std::collections::BTreeSet;

impl Status {
    /// Leaves out the objects of others, and judges the health by the rest. The nodes stay: the app runs on them.
    pub fn limit_to(&mut self, app: &DeployDetails) {
        self.keep_objects_of(std::slice::from_ref(app));
        self.app = Some(app.status.shown_name().clone());
        self.health = self.health_of(app);
        let of_spec = self.convergence_of(app);
        self.health_of_spec = (of_spec != self.health).then_some(of_spec);
    }

    /// The status for a caller who may view only these apps. Of the cluster it has the nodes, and a pause or an outage.
    pub fn of_apps(mut self, apps: &[DeployDetails]) -> Status {
        self.keep_objects_of(apps);
        self.problems.retain(|it| !is_of_nodes(it) || matches!(it.kind, ProblemKind::Host | ProblemKind::Node));
        // These can name other apps, and quote their errors.
        let of_nodes = self.problems.iter_mut().filter(|it| is_of_nodes(it)).map(|problem| &mut problem.reason);
        for reason in of_nodes.chain(self.nodes.iter_mut().flat_map(|node| &mut node.problems)) {
            HIDDEN.clone_into(reason);
        }
        let healths = Vec::from_iter(apps.iter().map(|app| self.health_of(app)));
        let worst = [Overall::Degraded, Overall::Changing].into_iter().find(|health| healths.contains(health));
        let health = worst.unwrap_or(Overall::Healthy);
        Status {
            cluster: self.cluster,
            app: if let [only] = apps { Some(only.status.shown_name().clone()) } else { None },
            revision: self.revision,
            node: self.node,
            store_outage: self.store_outage,
            health,
            problems: self.problems,
            paused: self.paused,
            halting: self.halting,
            is_drill: self.is_drill,
            nodes: self.nodes,
            deploys: self.deploys,
            services: self.services,
            groups: self.groups,
            machine_groups: self.machine_groups,
            routes: self.routes,
            dns: self.dns,
            templates: self.templates,
            databases: self.databases,
            data_backups: self.data_backups,
            waiting: self.waiting,
            ..super::status(&Default::default(), &[], self.at)
        }
    }

    fn keep_objects_of(&mut self, apps: &[DeployDetails]) {
        let objects: BTreeSet<&Ref> = apps.iter().flat_map(|app| app.objects.iter().chain(&app.commands)).collect();
        let owns = |kind, name: &Name| objects.contains(&Ref::new(kind, name));
        let is_app = |object: &Ref| apps.iter().any(|app| *object == Ref::new(Kind::Deploy, &app.status.name));
        self.problems.retain(|it| objects.contains(&it.object) || is_app(&it.object) || is_of_nodes(it));
        self.deploys.retain(|deploy| apps.iter().any(|app| deploy.name == app.status.name));
        self.groups.retain(|group| owns(Kind::Group, &group.name));
        self.machine_groups.retain(|group| owns(Kind::Group, &group.name));
        self.services.retain(|service| owns(Kind::Service, &service.name));
        self.routes.retain(|route| owns(Kind::Route, &route.name));
        self.dns.retain(|problem| apps.iter().any(|app| app.domains.contains(&problem.domain)));
        self.templates.retain(|template| owns(Kind::Template, &template.name));
        self.databases.retain(|database| owns(Kind::Group, &database.group));
        self.data_backups.retain(|backups| owns(Kind::Group, &backups.instance.group));
        self.waiting.retain(|waiting| {
            let Ok(object) = waiting.object.parse::<Ref>() else { return false };
            objects.contains(&object) || object.instance_id().is_some_and(|id| owns(Kind::Group, &id.group))
        });
        self.pools.clear();
    }

    /// The health of one app, by its own objects.
    pub fn health_of(&self, app: &DeployDetails) -> Overall {
        let is_at_risk = self.problems.iter().any(|it| it.is_critical() && app.objects.contains(&it.object));
        if is_at_risk { Overall::Degraded } else { self.convergence_of(app) }
    }

    /// How far the app's release is carried out.
    fn convergence_of(&self, app: &DeployDetails) -> Overall {
        let owns = |kind, name: &Name| app.names(kind).any(|own| own == name);
        let groups = || self.groups.iter().filter(|group| owns(Kind::Group, &group.name));
        let mut templates = self.templates.iter().filter(|template| owns(Kind::Template, &template.name));
        let has_route = |state| self.routes.iter().any(|route| route.state == state && owns(Kind::Route, &route.name));
        let is_deploying = app.status.state == Progress::Deploying;
        let is_failing = groups().any(|group| is_broken(group) || group.refused.is_some())
            || templates.any(|template| template.problem.is_some())
            || has_route(RouteState::Failing)
            || app.names(Kind::Route).next().is_some() && self.proxies.iter().any(|proxy| proxy.problem.is_some());
        if is_failing || app.status.commit.is_none() && !is_deploying {
            Overall::Degraded
        } else if is_deploying || has_route(RouteState::Starting) || !groups().all(is_whole) {
            Overall::Changing
        } else {
            Overall::Healthy
        }
    }
}

/// Whether a problem is of the nodes or of the cluster, and so of no app.
fn is_of_nodes(problem: &Problem) -> bool {
    matches!(problem.object.kind, Kind::Node | Kind::Cluster)
}
