//! The planner against a provider that is a set of addresses.

use super::*;
use crate::{Request, remaining_visitors};
use proptest::prelude::*;
use regrow_ec2_planner::pool;
use regrow_model::desired::{self, NodeGoal};
use regrow_model::event::EventKind;
use regrow_model::key::Record;
use regrow_model::proxy::ProxyState;
use regrow_model::{Action, Recorded, observed};
use regrow_scheduler::world::{World, name};
use serde_json::{Value, json};
use std::net::IpAddr;
use std::time::Duration;

const FOREIGN: u8 = 99;

struct Site {
    world: World,
    zone: Existing,
    reads: usize,
}

/// How far the leader gets with a change.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Luck {
    Finishes,
    ProviderIsDown,
    FailsAfterAdding,
    KilledAfterAdding,
    KilledAfterRemoving,
}

fn address(number: u8) -> IpAddr {
    IpAddr::from([203, 0, 113, number])
}

impl Site {
    /// Three nodes that serve, and a domain that has these addresses.
    fn new(published: &[u8]) -> Site {
        let zone = Existing { addresses: published.iter().copied().map(address).collect(), alias: None };
        let mut site = Site { world: World::new(), zone, reads: 0 };
        site.configure(json!({"dns": {"provider": "cloudflare", "token": {"secret": "dns"}}}));
        site.route_to("shop.example.com");
        (1..=3).for_each(|number| site.start(number));
        site
    }

    fn route_to(&mut self, domain: &str) {
        let spec = serde_json::from_value(json!({"domain": [domain], "service": "web"})).expect("a route");
        let route = desired::Route { spec, cause: self.world.cause() };
        self.world.put(Record::DesiredRoute(name("web"), Box::new(route)));
    }

    fn configure(&mut self, proxy: Value) {
        self.world.governor(json!({}));
        let cluster = desired::Cluster::clone(self.world.view.cluster.as_ref().expect("a cluster"));
        let proxy = serde_json::from_value(proxy).expect("a proxy");
        self.world.put(Record::Cluster(Box::new(desired::Cluster { proxy, ..cluster })));
    }

    /// Its agent starts, and has not reported yet.
    fn boot(&mut self, number: u8) {
        self.world.now = self.world.now.after(Duration::from_secs(1));
        let node = name(&format!("n{number}"));
        self.world.view.delete(&Key::Member(node.clone()));
        let agent =
            observed::Node { address: address(number).to_string(), since: self.world.now, ..Default::default() };
        self.world.put(Record::Node(node, Box::new(agent)));
    }

    fn start(&mut self, number: u8) {
        self.boot(number);
        let state = ProxyState { is_listening: true, agent_since: Some(self.world.now), ..ProxyState::default() };
        self.world.put(Record::Proxy(name(&format!("n{number}")), state));
    }

    fn lose(&mut self, number: u8) {
        let node = name(&format!("n{number}"));
        self.world.lose(node.as_str());
        let member = observed::Member::clone(&self.world.view.members[&node]);
        let member = observed::Member { address: format!("{}:7946", address(number)), ..member };
        self.world.put(Record::Member(node, Box::new(member)));
    }

    fn save(&mut self, domain: &Domain, old: &DnsName, new: &DnsName) {
        let request = Request::DnsName { domain: domain.clone(), old: old.clone().into(), new: new.clone().into() };
        let cause = self.world.cause();
        self.world.commit(request.work_out(&self.world.view, &cause).expect("the only writer"));
    }

    /// Does the jobs that are due, and returns the last bytes of the domain's addresses.
    fn run(&mut self, luck: Luck) -> Vec<u8> {
        let targets = Targets::of(&self.world.view);
        for Job { domain, record, step } in plan(&self.world.view, &targets, self.world.now).jobs {
            match step {
                Step::Update => self.update(&domain, record, &targets, luck),
                Step::Confirm => self.save(&domain, &record, &confirmed(&record, &targets)),
                Step::Observe => {
                    self.save(&domain, &record, &observed(&record, &self.zone.addresses, &targets, self.world.now));
                }
                Step::Forget => self.save(&domain, &record, &DnsName::default()),
            }
        }
        (0..=u8::MAX).filter(|number| self.zone.addresses.contains(&address(*number))).collect()
    }

    fn update(&mut self, domain: &Domain, mut record: DnsName, targets: &Targets, luck: Luck) {
        let now = self.world.now;
        if luck == Luck::ProviderIsDown {
            return self.save(domain, &record, &failed(&record, "it is down", targets, now));
        }
        self.reads += 1;
        let settings = targets.settings.as_ref().expect("a provider");
        let change = Change::of(&record, self.zone.clone(), targets);
        if !change.is_empty() {
            let started = change.started(&record, settings, now);
            self.save(domain, &record, &started);
            record = started;
            self.zone.addresses.extend(&change.add);
            match luck {
                Luck::FailsAfterAdding => return self.save(domain, &record, &failed(&record, "429", targets, now)),
                Luck::KilledAfterAdding => return,
                Luck::Finishes | Luck::ProviderIsDown | Luck::KilledAfterRemoving => {}
            }
            self.zone.addresses.retain(|address| !change.remove.contains(address));
            if luck == Luck::KilledAfterRemoving {
                return;
            }
        }
        self.save(domain, &record, &change.finished(&record, settings, targets, now));
    }

    fn wait(&mut self, seconds: u64) {
        self.world.now = self.world.now.after(Duration::from_secs(seconds));
    }

    fn visitors_of(&self, node: &str) -> String {
        remaining_visitors(&self.world.view, &name(node), self.world.now).unwrap_or_default()
    }
}

#[test]
fn a_node_returns_to_dns_only_when_its_new_proxy_listens() {
    let mut site = Site::new(&[]);
    assert_eq!(site.run(Luck::Finishes), [1, 2, 3]);
    site.lose(2);
    assert_eq!(site.run(Luck::Finishes), [1, 3]);
    site.boot(2);
    assert_eq!(site.run(Luck::Finishes), [1, 3]);
    site.start(2);
    assert_eq!(site.run(Luck::Finishes), [1, 2, 3]);
    assert_eq!(site.world.told(EventKind::DnsChanged).len(), 3);
}

#[test]
fn the_restart_of_an_agent_costs_no_request_to_the_provider() {
    let mut site = Site::new(&[]);
    site.run(Luck::Finishes);
    site.boot(2);
    assert_eq!(site.run(Luck::Finishes), [1, 2, 3]);
    site.start(2);
    site.run(Luck::Finishes);
    assert_eq!(site.reads, 1);
}

#[test]
fn records_of_other_servers_get_no_company() {
    assert_eq!(Site::new(&[FOREIGN]).run(Luck::Finishes), [FOREIGN]);

    let mut alias = Site::new(&[]);
    alias.zone.alias = Some("cdn.example.net".to_owned());
    assert_eq!(alias.run(Luck::Finishes), [0; 0]);

    let mut mixed = Site::new(&[1, 2, FOREIGN]);
    assert_eq!(mixed.run(Luck::Finishes), [1, 2, FOREIGN]);
    mixed.lose(2);
    assert_eq!(mixed.run(Luck::Finishes), [1, FOREIGN]);
    mixed.start(2);
    assert_eq!(mixed.run(Luck::Finishes), [1, 2, FOREIGN]);
}

#[test]
fn a_name_that_a_user_moves_away_is_not_taken_back() {
    let mut site = Site::new(&[]);
    site.run(Luck::Finishes);
    site.zone.addresses = [address(FOREIGN)].into();
    site.wait(3_600);
    assert_eq!(site.run(Luck::Finishes), [FOREIGN]);
}

#[test]
fn a_drain_waits_for_the_provider_and_then_for_the_ttl() {
    let mut site = Site::new(&[]);
    site.run(Luck::Finishes);
    site.world.node_goal("n2", Some(NodeGoal::Drain));
    assert!(site.visitors_of("n2").contains("being removed"));
    site.run(Luck::ProviderIsDown);
    assert!(site.visitors_of("n2").contains("it is down"));
    site.wait(2);
    assert_eq!(site.run(Luck::KilledAfterRemoving), [1, 3]);
    site.run(Luck::Finishes);
    site.wait(119);
    assert!(site.visitors_of("n2").contains("clients may use its address"));
    site.wait(1);
    assert_eq!(site.visitors_of("n2"), "");
}

#[test]
fn a_drain_waits_for_the_ttl_with_which_the_record_was_created() {
    let mut site = Site::new(&[]);
    site.configure(json!({"dns": {"provider": "cloudflare", "token": {"secret": "dns"}, "ttl": "1h"}}));
    site.run(Luck::Finishes);
    site.configure(json!({"dns": {"provider": "cloudflare", "token": {"secret": "dns"}}}));
    site.run(Luck::Finishes);
    for seconds in [3_660, 120] {
        site.world.node_goal("n2", Some(NodeGoal::Drain));
        site.run(Luck::Finishes);
        site.wait(seconds - 1);
        assert!(site.visitors_of("n2").contains("clients may use its address"));
        site.wait(1);
        assert_eq!(site.visitors_of("n2"), "");
        site.world.node_goal("n2", None);
        assert_eq!(site.run(Luck::Finishes), [1, 2, 3]);
    }
}

#[test]
fn the_records_of_a_removed_domain_follow_the_nodes_while_a_wildcard_serves_it() {
    let mut site = Site::new(&[]);
    site.run(Luck::Finishes);
    let steps_with = |site: &mut Site, domain: &str| {
        site.route_to(domain);
        site.wait(3_600);
        let jobs = plan(&site.world.view, &Targets::of(&site.world.view), site.world.now).jobs;
        jobs.into_iter().find(|job| job.domain.as_str() == "shop.example.com").map(|job| job.step)
    };
    assert_eq!(steps_with(&mut site, "*.example.com"), Some(Step::Update));
    assert_eq!(steps_with(&mut site, "*.other.example.com"), Some(Step::Forget));
}

#[test]
fn the_last_records_stay_and_hold_up_no_drain() {
    let mut site = Site::new(&[]);
    site.run(Luck::Finishes);
    for node in ["n1", "n2", "n3"] {
        site.world.node_goal(node, Some(NodeGoal::Drain));
    }
    assert_eq!(site.run(Luck::Finishes), [1, 2, 3]);
    assert_eq!(site.visitors_of("n1"), "");
}

#[test]
fn private_addresses_reach_no_public_provider() {
    let mut site = Site::new(&[]);
    let addresses = json!({"n1": ["10.0.0.1"], "n2": ["100.64.0.2", "203.0.113.22"], "n3": ["fd00::3"]});
    site.configure(json!({"dns": {"provider": "hetzner", "token": {"secret": "dns"}, "addresses": addresses}}));
    site.run(Luck::Finishes);
    assert_eq!(site.zone.addresses, [address(22)].into());
}

#[test]
fn without_a_provider_a_lost_node_in_dns_is_a_problem_until_it_returns() {
    let mut site = Site::new(&[1, 2, 3]);
    site.configure(json!({}));
    assert!(!may_have_work(&site.world.view));
    site.lose(2);
    assert_eq!(site.run(Luck::Finishes), [1, 2, 3]);
    assert!(problems(&site.world.view)[0].problem.contains("lost node n2 (203.0.113.2)"));
    assert_eq!(site.world.told(EventKind::DnsFailed).len(), 1);
    site.world.view.delete(&Key::Member(name("n2")));
    site.run(Luck::Finishes);
    assert_eq!(problems(&site.world.view).len(), 1, "the cluster has forgotten the node, and DNS has not");
    site.start(2);
    site.run(Luck::Finishes);
    assert!(site.world.view.dns_names.is_empty());
}

#[test]
fn a_drain_waits_for_a_successor_that_restarts_and_for_a_provider_that_never_responded() {
    let mut site = Site::new(&[1, 2]);
    site.world.node_goal("n3", Some(NodeGoal::Drain));
    site.run(Luck::ProviderIsDown);
    assert!(site.visitors_of("n3").contains("cannot be changed"));
    site.boot(2);
    site.world.node_goal("n1", Some(NodeGoal::Drain));
    assert_eq!(site.run(Luck::Finishes), [1, 2]);
    assert!(site.visitors_of("n1").contains("keeps its address"));
}

#[test]
fn the_last_ipv4_address_stays() {
    let mut site = Site::new(&[]);
    let addresses = json!({"n2": ["2001:db8::2"], "n3": ["2001:db8::3"]});
    site.configure(json!({"dns": {"provider": "hetzner", "token": {"secret": "dns"}, "addresses": addresses}}));
    site.run(Luck::Finishes);
    site.world.node_goal("n1", Some(NodeGoal::Drain));
    assert_eq!(site.run(Luck::Finishes), [1]);
}

impl Site {
    /// With two floating addresses, 100 and 101.
    fn floating() -> Site {
        let mut site = Site::new(&[1, 2, 3]);
        let dns = json!({"provider": "cloudflare", "token": {"secret": "dns"}});
        site.configure(json!({"dns": dns, "floating": {"pool": "edge", "command": ["move"]}}));
        let cluster = desired::Cluster::clone(site.world.view.cluster.as_ref().expect("a cluster"));
        let pools =
            serde_json::from_value(json!({"edge": {"addresses": [address(100), address(101)]}})).expect("pools");
        site.world.put(Record::Cluster(Box::new(desired::Cluster { pools, ..cluster })));
        site
    }

    /// Lets the planner move the addresses and their holders run the command, and returns the holders.
    fn move_addresses(&mut self, failing: &[&str]) -> Vec<String> {
        for planned in pool::plan(&self.world.view, self.world.now).actions {
            let Action::Record { changes, .. } = planned.action else { panic!("a pool only records") };
            self.world.commit(Recorded { changes, events: planned.events });
        }
        let claims = self.world.view.pools[&name("edge")].claims.clone();
        for (address, claim) in &claims {
            let problem = failing.contains(&claim.holder.as_str()).then(|| "no such file".to_owned());
            let request = pool::Request::Attached { address: *address, holder: name(&claim.holder), problem };
            let cause = self.world.cause();
            self.world
                .commit(request.work_out(&self.world.view, &name("edge"), &cause, self.world.now).expect("a pool"));
        }
        claims.into_values().map(|claim| claim.holder).collect()
    }
}

#[test]
fn only_attached_floating_addresses_replace_those_of_the_nodes() {
    let mut site = Site::floating();
    assert_eq!(site.move_addresses(&["n1", "n2"]), ["n1", "n2"]);
    assert_eq!(site.run(Luck::Finishes), [1, 2, 3]);
    site.move_addresses(&["n1"]);
    assert_eq!(site.run(Luck::Finishes), [101]);
    site.wait(30);
    assert_eq!(site.move_addresses(&["n1"]), ["n3", "n2"]);
    assert_eq!(site.run(Luck::Finishes), [100, 101]);
}

#[test]
fn one_node_takes_all_floating_addresses_and_shares_them_again() {
    let mut site = Site::floating();
    site.move_addresses(&[]);
    site.lose(2);
    site.lose(3);
    assert_eq!(site.move_addresses(&[]), ["n1", "n1"]);
    site.start(3);
    assert_eq!(site.move_addresses(&[]), ["n3", "n1"]);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]

    /// Whatever fails when, the domain keeps an own address and the foreign one, and ends with exactly the serving nodes.
    #[test]
    fn no_history_empties_a_name(
        has_foreign: bool,
        history in prop::collection::vec((1..=4_u8, 0..6_u8, 0..5_usize, 0..200_u64), 0..40),
    ) {
        use Luck::*;
        let mut site = Site::new(if has_foreign { &[1, FOREIGN] } else { &[1] });
        for (number, event, luck, seconds) in history {
            let node = format!("n{number}");
            match event {
                0 => site.lose(number),
                1 => site.boot(number),
                2 => site.start(number),
                3 => site.world.node_goal(&node, Some(NodeGoal::Drain)),
                4 => site.world.node_goal(&node, None),
                _ => site.wait(seconds),
            }
            let published = site.run([Finishes, ProviderIsDown, FailsAfterAdding, KilledAfterAdding, KilledAfterRemoving][luck]);
            prop_assert!(published.iter().any(|number| *number != FOREIGN));
            prop_assert_eq!(published.contains(&FOREIGN), has_foreign);
        }
        for number in 1..=3 {
            site.world.node_goal(&format!("n{number}"), None);
            site.start(number);
        }
        site.lose(4);
        let expected = if has_foreign { [1, FOREIGN].to_vec() } else { [1, 2, 3].to_vec() };
        site.wait(300);
        prop_assert_eq!(site.run(Finishes), expected);
        prop_assert!(plan(&site.world.view, &Targets::of(&site.world.view), site.world.now).jobs.is_empty());
    }
}
