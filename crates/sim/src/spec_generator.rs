//! What the users of a run want: a small cluster whose specs change.

use crate::program::Program;
use crate::rng::Rng;
use crate::world::{Flaw, READ};
use regrow_model::desired::Source;
use regrow_model::duration::Span;
use regrow_model::spec::{
    Backoff, Check, CheckKind, Group, Guard, Ports, Probe, Provider, Reload, Service, Spec, Stop, Template, Update,
    Wait,
};
use regrow_model::{Kind, Name, Ref};
use regrow_plan::Resolved;
use std::collections::BTreeMap;
use std::time::Duration;

/// The group of a fleet that has one instance on each node.
pub(crate) const PER_NODE: &str = "edge";

/// The group of one instance with `at_most_one`.
pub(crate) const SINGLETON: &str = "cron";
/// The memory that a backend with `needs` reserves.
pub(crate) const NEEDS_MIB: u64 = 500;

/// One spec as its user thinks of it.
#[derive(Clone, Debug)]
pub struct SpecGenerator {
    version: u64,
    /// Backends, with checks and in the pool.
    web: Part,
    /// Workers without a service; not in every spec.
    jobs: Option<Part>,
    /// Reading programs; not in every spec.
    proxy: Option<Part>,
    /// They are told through a runtime socket.
    socket: bool,
    /// What is wrong with the template that they read.
    flaw: Option<Flaw>,
    /// A number in the template's text.
    option: u64,
    /// A second template, told by a command.
    notes: bool,
    /// The group [`PER_NODE`] is there.
    per_node: bool,
    /// The backends have data.
    data: bool,
    /// The backends are containers.
    docker: bool,
    /// Each backend needs [`NEEDS_MIB`] of memory.
    needs: bool,
    /// The group [`SINGLETON`] is there.
    singleton: bool,
    /// The backends have a route.
    route: bool,
    /// A new version of the backends has a canary.
    canary: bool,
}

/// One group.
#[derive(Clone, Debug)]
struct Part {
    /// Makes its command differ from those before it.
    version: u64,
    size: u32,
    program: Program,
    max_unavailable: u32,
    max_surge: u32,
    drain: Duration,
    grace: Duration,
}

impl SpecGenerator {
    /// The first spec of a run: everything in it is good.
    pub fn first(rng: &mut Rng) -> SpecGenerator {
        let wide = rng.chance(300);
        let mut proxy = Part::draw(rng, 1);
        proxy.program.reader = true;
        proxy.size = if rng.chance(200) { 2 } else { 1 };
        let web = Part::draw(rng, if wide { 5 } else { 3 });
        SpecGenerator {
            version: 1,
            docker: web.is_in_a_container(),
            // One in three, by what is drawn already.
            per_node: false,
            data: web.version.is_multiple_of(3),
            canary: web.version % 3 == 1,
            web,
            jobs: rng.chance(500).then(|| Part::draw(rng, 2)),
            socket: proxy.size == 1 && rng.chance(500),
            proxy: rng.chance(850).then_some(proxy),
            flaw: None,
            option: 0,
            notes: rng.chance(500),
            needs: false,
            singleton: false,
            route: false,
        }
    }

    /// One group of so many good instances, and nothing else: for a cluster of several nodes.
    pub fn fleet(rng: &mut Rng, size: u32) -> SpecGenerator {
        let program = Program::GOOD;
        let web = Part { size, program, max_unavailable: 1, max_surge: 0, drain: Duration::ZERO, ..Part::draw(rng, 1) };
        let data = rng.chance(400);
        let docker = web.is_in_a_container();
        SpecGenerator {
            version: 1,
            web,
            jobs: None,
            proxy: None,
            socket: false,
            flaw: None,
            option: 0,
            notes: false,
            per_node: true,
            data,
            docker,
            needs: rng.chance(500),
            singleton: rng.chance(500),
            canary: false,
            route: false,
        }
    }

    /// Another spec, one change away. `may_be_bad`: what it brings may be worth nothing.
    pub fn change(&mut self, rng: &mut Rng, may_be_bad: bool) {
        self.version += 1;
        match rng.between(0, 9) {
            0..=2 => self.web.renew(program(rng, may_be_bad), self.version),
            3 => self.web.size = u32::try_from(rng.between(0, 5)).unwrap_or(3),
            4 => self.web = Part { program: self.web.program, version: self.web.version, ..Part::draw(rng, 4) },
            5 | 6 => {
                self.option += 1;
                self.flaw = may_be_bad.then(|| rng.pick(&Flaw::ALL).copied()).flatten().filter(|_| rng.chance(700));
            }
            7 => self.jobs = if self.jobs.is_some() && rng.chance(300) { None } else { Some(Part::draw(rng, 2)) },
            8 => {
                if let Some(proxy) = &mut self.proxy {
                    proxy.renew(Program { reader: true, ..program(rng, false) }, self.version);
                }
            }
            _ => self.notes = !self.notes,
        }
    }

    /// Everything bad is taken back.
    pub fn mend(&mut self) {
        self.version += 1;
        self.flaw = None;
        self.option += 1;
        let parts = [Some(&mut self.web), self.jobs.as_mut(), self.proxy.as_mut()];
        for part in parts.into_iter().flatten().filter(|part| !part.program.is_good()) {
            part.renew(Program { reader: part.program.reader, ..Program::GOOD }, self.version);
        }
    }

    /// Whether the backends have data.
    pub(crate) fn has_data(&self) -> bool {
        self.data
    }

    /// Whether the backends are containers.
    pub(crate) fn has_containers(&self) -> bool {
        self.docker
    }

    /// Whether the backends have `needs`.
    pub(crate) fn has_needs(&self) -> bool {
        self.needs
    }

    /// Whether there is a group with `at_most_one`.
    pub(crate) fn has_singleton(&self) -> bool {
        self.singleton
    }

    pub(crate) fn add_route(&mut self) {
        self.route = true;
    }

    /// The names of its groups.
    pub fn groups(&self) -> Vec<Name> {
        let parts = [("web", true), ("jobs", self.jobs.is_some()), ("proxy", self.proxy.is_some())];
        parts.into_iter().filter(|(_, there)| *there).map(|(text, _)| name(text)).collect()
    }

    /// The spec, as an agent is asked to apply it.
    pub fn resolved(&self) -> Resolved {
        let mut spec: Spec = read(r#"{"cluster": "shop"}"#);
        spec.services.insert(name("web"), service());
        spec.groups.insert(name("web"), self.web.group(Some("web"), (20_000, 20_040)));
        if let Some(web) = spec.groups.get_mut(&name("web")) {
            if self.docker {
                web.provider = Provider::Docker;
                web.image = Some(format!("web:{}", self.web.version));
                web.host_port = Some(std::mem::replace(&mut web.port, Ports { first: 80, last: 80 }));
            }
            web.needs.memory_mib = self.needs.then_some(NEEDS_MIB);
            web.update.canary = self.canary.then(|| read(r#"{"for": "5s"}"#));
            match (self.data, self.docker) {
                (true, true) => web.volumes = vec!["data-${SLOT}:/data".parse().expect("a volume")],
                (true, false) => web.data = vec!["data/${SLOT}".to_owned()],
                (false, _) => {}
            }
        }
        if self.route {
            spec.routes.insert(name("web"), read(r#"{"domain": ["shop.test"], "service": "web"}"#));
        }
        if self.per_node {
            let mut group = self.web.group(None, (23_000, 23_000));
            (group.size, group.placement.per_node) = (1, Some(1));
            spec.groups.insert(name(PER_NODE), group);
        }
        if self.singleton {
            let mut group = self.web.group(None, (24_000, 24_040));
            (group.size, group.at_most_one) = (1, true);
            spec.groups.insert(name(SINGLETON), group);
        }
        let mut sources = BTreeMap::new();
        if let Some(jobs) = &self.jobs {
            spec.groups.insert(name("jobs"), jobs.group(None, (21_000, 21_040)));
        }
        if let Some(proxy) = &self.proxy {
            let mut group = proxy.group(None, (22_000, 22_040));
            group.after = vec![Ref::new(Kind::Template, &name(READ))];
            spec.groups.insert(name("proxy"), group);
            let mut template = template("haproxy.cfg.j2", "run/haproxy.cfg");
            template.check = vec!["haproxy".to_owned(), "-c".to_owned(), "{staged}".to_owned()];
            template.reload = Some(reload(Some(name("proxy")), self.socket));
            template.probe = Some(probe());
            spec.templates.insert(name(READ), template);
            sources.insert(name(READ), vec![self.source("haproxy.cfg.j2", self.flaw)]);
        }
        if self.notes {
            let mut template = template("notes.j2", "run/notes");
            template.reload = Some(reload(None, false));
            template.wait = Wait { min: Span::millis(500), max: Span::secs(2) };
            template.guard = Guard { refuse_empty: false, ..Guard::default() };
            spec.templates.insert(name("notes"), template);
            sources.insert(name("notes"), vec![self.source("notes.j2", None)]);
        }
        Resolved {
            spec,
            root: "/srv/shop".to_owned(),
            real_root: None,
            replace_cluster: None,
            orphan_data: false,
            drop_protection: false,
            shows_no_plan: false,
            sources,
            images: BTreeMap::new(),
        }
    }

    fn source(&self, file: &str, flaw: Option<Flaw>) -> Source {
        let flaw = flaw.map_or(String::new(), |flaw| format!("{}\n", flaw.line()));
        let text = format!(
            "backend web\n    balance roundrobin\n    option {}\n{flaw}{}",
            self.option,
            "{% for e in services.web %}\n    server {{ e.id }} {{ e.address }}:{{ e.port }} check\n{% endfor %}\n"
        );
        Source { name: file.to_owned(), text }
    }
}

impl Part {
    fn draw(rng: &mut Rng, most: u64) -> Part {
        let size = u32::try_from(rng.between(1, most)).unwrap_or(1);
        let max_unavailable = u32::try_from(rng.between(0, 2)).unwrap_or(1);
        let max_surge = if max_unavailable == 0 { 1 } else { u32::from(rng.chance(300)) };
        Part {
            version: rng.between(1, 1_000_000),
            size,
            program: program(rng, false),
            max_unavailable,
            max_surge,
            drain: rng.millis(0, 1_500),
            grace: rng.millis(500, 4_000),
        }
    }

    /// One in four, by what is drawn already: so seeds that were found before containers go on meaning the same.
    fn is_in_a_container(&self) -> bool {
        self.version.is_multiple_of(4)
    }

    fn renew(&mut self, program: Program, version: u64) {
        (self.program, self.version) = (program, version);
    }

    fn group(&self, service: Option<&str>, ports: (u16, u16)) -> Group {
        Group {
            service: service.map(name),
            size: self.size,
            command: self.program.words(self.version),
            port: Ports { first: ports.0, last: ports.1 },
            update: Update {
                max_unavailable: self.max_unavailable,
                max_surge: self.max_surge,
                health_within: Span::secs(8),
                rollback: true,
                canary: None,
            },
            drain: Span(self.drain),
            stop: Stop { signal: "TERM".to_owned(), grace: Span(self.grace) },
            backoff: Backoff { first: Span::secs(1), max: Span::secs(5), reset: Span::secs(5) },
            grace: Span::secs(3),
            replace_failing: Span::secs(10),
            ..read(r#"{"size": 0, "command": []}"#)
        }
    }
}

/// A part of a spec, with every default.
fn read<T: serde::de::DeserializeOwned>(json: &str) -> T {
    serde_json::from_str(json).expect("a part of a spec")
}

/// A program for a new version.
fn program(rng: &mut Rng, may_be_bad: bool) -> Program {
    let good = Program {
        healthy_after: Some(rng.millis(50, 2_000)),
        stops_after: rng.chance(850).then(|| rng.millis(5, 3_000)),
        ..Program::GOOD
    };
    if !may_be_bad || rng.chance(400) {
        return good;
    }
    match rng.between(0, 3) {
        0 => Program { ends_after: Some(rng.millis(5, 300)), ..good },
        1 => Program { ends_after: Some(rng.millis(2_000, 12_000)), ..good },
        2 => Program { healthy_after: None, ..good },
        _ => Program { missing: true, ..good },
    }
}

fn service() -> Service {
    let mut check = Check::new(CheckKind::Http("/healthz"));
    (check.interval, check.timeout) = (Span::secs(2), Span::millis(500));
    Service { primary: None, dns: None, checks: vec![check], tags: Vec::new() }
}

fn template(source: &str, destination: &str) -> Template {
    Template {
        source: Some(source.to_owned()),
        destination: Some(destination.to_owned()),
        mode: None,
        owner: None,
        files: Vec::new(),
        vars: BTreeMap::new(),
        keys: Vec::new(),
        prefix: None,
        check: Vec::new(),
        reload: None,
        probe: None,
        guard: Guard::default(),
        wait: Wait::default(),
        secrets: Default::default(),
        language: Default::default(),
        wave: Default::default(),
    }
}

fn reload(group: Option<Name>, socket: bool) -> Reload {
    Reload {
        signal: group.as_ref().map(|_| "USR2".to_owned()),
        command: if group.is_none() { vec!["tell-notes".to_owned()] } else { Vec::new() },
        group,
        haproxy_socket: socket.then(|| "run/haproxy.sock".to_owned()),
        timeout: Span::secs(30),
    }
}

fn probe() -> Probe {
    Probe { http: None, tcp: None, command: vec!["prove".to_owned()], within: Span::secs(5) }
}

/// A name that is known to be one.
pub(crate) fn name(text: &str) -> Name {
    Name::new(text).expect("a name of this crate")
}
