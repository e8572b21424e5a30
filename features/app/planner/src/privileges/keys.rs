//! The keys of one object that reach beyond its app.

use super::boundary::AppBoundary;
use crate::neighbours::callee;
use regrow_model::app::Privilege::{
    self, Calls, Devices, Domains, HostFiles, Metadata, NodePorts, OtherApps, ProxyLines, Requests, Root, Templates,
};
use regrow_model::sandbox::AppSandbox;
use regrow_model::spec::{Check, CheckKind, Group, Job, JobKind, LinkVariable, Ports, Route, Secret, Step, StepKind};
use regrow_model::{Definition, Kind, Name, Ref};

const NO_SANDBOX: &str = "running without `sandbox: true`";

/// Each privilege that an object needs, with the key that needs it.
pub(super) fn privileged(
    boundary: &AppBoundary<'_>,
    object: &Ref,
    definition: &Definition,
) -> Vec<(Privilege, &'static str)> {
    let mut scan = KeyScan { boundary, found: Vec::new() };
    scan.need_if(!boundary.may_define(object), OtherApps, "its name, which is not the app's own");
    match definition {
        Definition::Group { spec, .. } => scan.group(spec),
        Definition::Service(service) => service.all_checks().for_each(|check| scan.check(check)),
        Definition::Route(route) => scan.route(route),
        Definition::Job { spec, .. } => scan.job(spec),
        Definition::Schedule(schedule) => scan.reference(Kind::Job, Some(&schedule.job), "`job`"),
        Definition::Template { .. } => scan.need(Templates, "`templates`"),
        Definition::Machines { .. } => scan.need(Root, "cloud machines"),
    }
    scan.found
}

struct KeyScan<'a> {
    boundary: &'a AppBoundary<'a>,
    found: Vec<(Privilege, &'static str)>,
}

impl KeyScan<'_> {
    fn group(&mut self, group: &Group) {
        let boundary = self.boundary;
        self.need_if(group.app_sandbox.is_none(), Root, NO_SANDBOX);
        self.need_if(
            !group.data.iter().all(|path| boundary.has_path(path)),
            HostFiles,
            "`data` outside the app's folder",
        );
        self.need_if(!is_auto_assigned(group.node_ports()), Privilege::Ports, "a chosen port of the node");
        self.need_if(!group.after.iter().all(|first| boundary.may_call(first)), Calls, "`after`");
        self.reference(Kind::Service, group.service.as_ref(), "`service`");
        for hook in group.hooks.all() {
            self.reference(Kind::Job, Some(&hook.job), "`hooks`");
        }
        self.calls(group.link_variables());
        self.firewall(group.app_sandbox.as_deref());
        self.container(group);
    }

    fn firewall(&mut self, sandbox: Option<&AppSandbox>) {
        let Some(AppSandbox { firewall, .. }) = sandbox else { return };
        self.need_if(!firewall.node_ports.is_empty(), NodePorts, "`firewall.node_ports`");
        self.need_if(!firewall.public_ports.is_empty(), Privilege::Ports, "`firewall.public_ports`");
        self.need_if(firewall.metadata, Metadata, "`firewall.metadata`");
    }

    fn container(&mut self, group: &Group) {
        self.need_if(!group.cap_add.is_empty(), Root, "`cap_add`");
        let is_foreign = group.image.as_ref().is_some_and(|image| !self.boundary.may_run(image));
        self.need_if(is_foreign, OtherApps, "an image that another app may have built");
        let is_private = group.image.as_ref().is_some_and(|image| self.boundary.is_private_to_others(image));
        self.need_if(is_private, OtherApps, "an image that another app has pulled with its own login");
        self.need_if(!group.devices.is_empty(), Devices, "`devices`");
        self.need_if(group.host_address.is_some(), Privilege::Ports, "`host_address`");
        self.need_if(!group.extra_ports.is_empty(), Privilege::Ports, "`extra_ports`");
        self.secrets(group.registry.iter().map(|registry| &registry.password));
        for volume in &group.volumes {
            if volume.is_path() {
                // Docker follows links, so even a path in the app's folder can be any folder of the node.
                self.need(HostFiles, "a path in `volumes`");
            } else if !self.boundary.has_docker_name(&volume.source) {
                self.need(OtherApps, "a volume whose name is not only the app's own");
            }
        }
        for network in group.networks.iter().filter(|network| *network != "host") {
            self.need_if(
                !self.boundary.has_docker_name(network),
                OtherApps,
                "a network whose name is not only the app's own",
            );
        }
    }

    fn check(&mut self, check: &Check) {
        self.need_if(check.user.is_some(), Root, "the `user` of a check");
        self.need_if(check.port.is_some(), Requests, "the `port` of a check");
        match check.kind() {
            CheckKind::Http(target) => self.need_if(!target.starts_with('/'), Requests, "a check of a whole URL"),
            CheckKind::Protocol(protocol) => self.secrets(protocol.secret()),
            CheckKind::Tcp
            | CheckKind::Script(_)
            | CheckKind::Exec(_)
            | CheckKind::Health
            | CheckKind::Process
            | CheckKind::Clock(_) => {}
        }
    }

    fn route(&mut self, route: &Route) {
        self.need_if(!route.haproxy.is_empty(), ProxyLines, "`haproxy`");
        self.need_if(route.port.is_some(), Privilege::Ports, "`port`");
        self.need_if(!self.boundary.may_serve(route), Domains, "a wildcard, an address, or a domain that others use");
        self.reference(Kind::Service, route.service.as_ref(), "`service`");
        self.reference(Kind::Route, route.forward_auth.as_ref().map(|auth| &auth.route), "`forward_auth`");
    }

    fn job(&mut self, job: &Job) {
        self.need_if(job.app_sandbox.is_none() && job.group.is_none(), Root, NO_SANDBOX);
        self.reference(Kind::Group, job.group.as_ref(), "`in`");
        self.secrets(job.secrets.values().chain(&job.webhook));
        self.calls(job.link_variables());
        self.firewall(job.app_sandbox.as_deref());
        let has_own_keys = job.concurrency.keys.iter().all(|key| self.boundary.has_name(key));
        self.need_if(!has_own_keys, OtherApps, "`concurrency.keys` that do not begin with the app's name");
        match job.kind() {
            Some(JobKind::Single(step)) => self.step(job, step),
            Some(JobKind::Steps(steps)) => steps.iter().filter_map(Step::kind).for_each(|step| self.step(job, step)),
            None => {}
        }
    }

    fn step(&mut self, job: &Job, step: StepKind<'_>) {
        match step {
            StepKind::Exec(exec) => {
                // These variables pass through the environment of the worker's `regrow shell`, which runs as root.
                let has_variables =
                    !exec.environment.is_empty() || !job.environment.is_empty() || !job.secrets.is_empty();
                self.need_if(job.group.is_some() && has_variables, Root, "variables of its own together with `in`");
            }
            StepKind::Http(http) => {
                self.need(Requests, "`http`");
                self.need_if(http.ca.is_some(), HostFiles, "`http.ca`");
            }
            StepKind::Ansible(_)
            | StepKind::Adhoc(_)
            | StepKind::Ssh(_)
            | StepKind::Regrow(_)
            | StepKind::Checkout(_) => {
                self.need(Root, step.key());
            }
        }
    }

    /// A secret of the cluster has a permission of its own. The agent reads all other kinds on its node.
    fn secrets<'s>(&mut self, secrets: impl IntoIterator<Item = &'s Secret>) {
        for Secret { secret: _, file, env, key } in secrets {
            self.need_if(
                file.is_some() || env.is_some() || key.is_some(),
                HostFiles,
                "a secret from a `file`, `env` or `key`",
            );
        }
    }

    fn calls(&mut self, links: impl IntoIterator<Item = LinkVariable>) {
        for link in links {
            self.need_if(
                !self.boundary.may_call(&callee(&link)),
                Calls,
                "the address of a service that is not shared with the app",
            );
        }
    }

    fn reference(&mut self, kind: Kind, name: Option<&Name>, key: &'static str) {
        let is_foreign = name.is_some_and(|name| !self.boundary.has_object(&Ref::new(kind, name)));
        self.need_if(is_foreign, OtherApps, key);
    }

    fn need_if(&mut self, is_needed: bool, privilege: Privilege, key: &'static str) {
        if is_needed {
            self.need(privilege, key);
        }
    }

    fn need(&mut self, privilege: Privilege, key: &'static str) {
        self.found.push((privilege, key));
    }
}

/// Whether Regrow chooses the port from its own range.
fn is_auto_assigned(ports: Ports) -> bool {
    ports == Ports::default()
}
