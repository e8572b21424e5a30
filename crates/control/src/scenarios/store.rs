//! Shows that a lost member is replaced in steps that never make the store less safe, and that a step that was cut short is
//! found.

use crate::apply::{self, OrderError, Replication};
use regrow_model::desired::{NodeGoal, StoreMembers};
use regrow_model::key::{Change, Record};
use regrow_model::{CauseId, Key, Revision, Standing, Time, View, desired, observed};
use regrow_scheduler::node_goal::{self, NodeError};
use regrow_scheduler::store::{Listed, REPLACED_AFTER, Step, is_fragmented, next, restored, retire};
use regrow_scheduler::world::name;
use std::assert_matches;
use std::collections::BTreeMap;

/// A cluster, and an etcd that does as it is told.
struct Bench {
    view: View,
    etcd: Vec<Listed>,
    announced: Vec<String>,
    now: Time,
    next_id: u64,
}

impl Bench {
    /// `nodes` nodes, and three members that are in use.
    fn new(nodes: usize) -> Bench {
        let mut bench =
            Bench { view: View::default(), etcd: Vec::new(), announced: Vec::new(), now: Time(1_000_000), next_id: 1 };
        (1..=nodes).for_each(|node| bench.boot(node));
        let recorded = apply::replicate(&bench.view, &three(), &cause()).expect("three nodes are ready");
        bench.write(recorded.changes);
        let members = bench.record().members.clone();
        for member in &members {
            bench.etcd.push(Listed {
                id: bench.next_id,
                name: member.name.clone(),
                peers: vec![member.peer.clone()],
                answers: true,
                is_learner: false,
            });
            bench.next_id += 1;
        }
        assert_eq!(bench.step(), None, "nothing depends on them yet");
        bench.announced = members.iter().map(|member| member.client.clone()).collect();
        assert_matches!(bench.step(), Some(Step::Write { .. }), "they are in use");
        assert_eq!(bench.step(), None);
        bench
    }

    fn boot(&mut self, node: usize) {
        let etcd = vec![format!("https://10.0.0.{node}:2379")];
        let record = observed::Node { address: format!("10.0.0.{node}"), etcd, ..observed::Node::default() };
        self.view.put(Record::Node(name(&format!("n{node}")), Box::new(record)), Revision(1));
        self.view.delete(&Key::Member(name(&format!("n{node}"))));
    }

    /// The node's lease has ended, and gossip says why.
    fn lose(&mut self, node: usize, standing: Standing) {
        let node = format!("n{node}");
        self.view.delete(&Key::Node(name(&node)));
        let member = observed::Member {
            standing,
            incarnation: 1,
            address: String::new(),
            tags: BTreeMap::new(),
            agent: true,
            worker: false,
            listing: None,
            by: name("n1"),
            why: String::new(),
            since: self.now,
            confirmed: Some(self.now),
            overruled: false,
            cause: cause(),
        };
        self.view.put(Record::Member(name(&node), Box::new(member)), Revision(1));
        self.answers(&node, false);
    }

    fn answers(&mut self, node: &str, answers: bool) {
        let its = |listed: &&mut Listed| listed.name.starts_with(&format!("{node}-"));
        self.etcd.iter_mut().filter(its).for_each(|listed| listed.answers = answers);
    }

    fn record(&self) -> &StoreMembers {
        &self.view.store_members.as_ref().expect("a record").value
    }

    fn write(&mut self, changes: Vec<Change>) {
        for change in changes {
            match change {
                Change::Put(record) => self.view.put(record, Revision(1)),
                Change::Delete(key) => self.view.delete(&key),
            }
        }
    }

    /// Does the next step, and what the agents do then.
    fn step(&mut self) -> Option<Step> {
        let step = next(&self.view, &self.etcd, &self.announced, self.now);
        let record = match step.clone()? {
            Step::Remove { id, record, .. } => {
                self.etcd.retain(|listed| listed.id != id);
                record
            }
            Step::Add { peer, as_learner, record, .. } => {
                self.add(&peer);
                let added = record.members.last().expect("it was added").clone();
                let listed = self.etcd.last_mut().expect("it was added");
                (listed.name, listed.answers, listed.is_learner) = (added.name, true, as_learner);
                Some(record)
            }
            Step::Promote(id) => {
                self.etcd.iter_mut().filter(|listed| listed.id == id).for_each(|listed| listed.is_learner = false);
                None
            }
            Step::Write { record, .. } => Some(record),
            Step::Announce(urls) => {
                self.announced = urls;
                None
            }
            Step::End => {
                self.view.delete(&Key::StoreMembers);
                None
            }
        };
        if let Some(record) = record {
            let recorded = apply::change_members(&self.view, Some(&record), "why", &cause()).expect("it fits");
            self.write(recorded.changes);
        }
        step
    }

    fn add(&mut self, peer: &str) {
        self.etcd.push(Listed {
            id: self.next_id,
            name: String::new(),
            peers: vec![peer.to_owned()],
            answers: false,
            is_learner: false,
        });
        self.next_id += 1;
    }

    fn nodes(&self) -> Vec<String> {
        self.record().members.iter().map(|member| member.node.to_string()).collect()
    }
}

fn cause() -> CauseId {
    CauseId::new(Time(7), 7)
}

fn three() -> Replication {
    Replication { size: 3, nodes: Vec::new(), without: Vec::new(), client_port: 2389, peer_port: 2390 }
}

/// A failed node keeps its member for ten minutes, one that has left does not; then another node takes its place, and all
/// agents learn the new addresses.
#[test]
fn a_lost_member_is_replaced() {
    for (standing, wait) in [(Standing::Failed, REPLACED_AFTER), (Standing::Left, std::time::Duration::ZERO)] {
        let mut bench = Bench::new(4);
        bench.lose(2, standing);
        if !wait.is_zero() {
            assert_eq!(bench.step(), None, "it may come back");
        }
        bench.now = bench.now.after(wait);
        assert_matches!(bench.step(), Some(Step::Remove { .. }));
        let Some(Step::Add { record, .. }) = bench.step() else { panic!("n4 takes its place") };
        let added = record.members.last().expect("added");
        assert_eq!((added.name.as_str(), added.joins), ("n4-4", true));
        assert_eq!(added.initial, "n1-1=https://10.0.0.1:2390,n3-3=https://10.0.0.3:2390,n4-4=https://10.0.0.4:2390");
        assert_matches!(bench.step(), Some(Step::Write { .. }), "it has joined");
        assert_matches!(bench.step(), Some(Step::Announce(_)));
        assert_eq!(bench.step(), None);
        assert_eq!(bench.nodes(), ["n1", "n3", "n4"]);
        assert!(bench.announced.contains(&"https://10.0.0.4:2389".to_owned()));
    }
}

/// A member whose disk was replaced never votes again: a new one takes its place, on the same node if no other is free.
#[test]
fn a_member_without_its_data_is_replaced() {
    let mut bench = Bench::new(3);
    let member = bench.record().members[1].clone();
    assert!(member.has_run);
    let status = observed::StoreMember {
        member,
        token: String::new(),
        error: Some("gone".to_owned()),
        is_lost: true,
        awaits_restart: false,
    };
    bench.view.put(Record::StoreMember(name("n2"), status), Revision(1));
    bench.answers("n2", false);
    while bench.step().is_some() {}
    let names: Vec<&str> = bench.record().members.iter().map(|member| member.name.as_str()).collect();
    assert_eq!(names, ["n1-1", "n3-3", "n2-4"]);
}

#[test]
fn a_member_follows_the_new_address_of_its_node() {
    let mut bench = Bench::new(3);
    let moved = observed::Node { address: "10.0.0.22".to_owned(), ..observed::Node::default() };
    bench.view.put(Record::Node(name("n2"), Box::new(moved)), Revision(1));
    bench.answers("n2", false);
    while bench.step().is_some() {}
    assert_eq!(bench.announced, ["https://10.0.0.1:2389", "https://10.0.0.22:2389", "https://10.0.0.3:2389"]);
}

#[test]
fn a_member_is_replaced_on_request_unless_the_store_needs_it() {
    let mut bench = Bench::new(3);
    assert!(retire(&bench.view, &name("n9")).expect_err("no member").to_string().contains("n9 has no member"));
    let retired = retire(&bench.view, &name("n2")).expect("the others run");
    bench.view.put(Record::StoreMembers(retired), Revision(1));
    while bench.step().is_some() {}
    assert_eq!(bench.record().members.last().map(|member| member.name.as_str()), Some("n2-4"));
    bench.lose(3, Standing::Failed);
    assert!(retire(&bench.view, &name("n2")).expect_err("n3 is down").to_string().contains("the store needs this one"));
}

/// After a recovery, one member is left.
#[test]
fn a_single_member_grows_by_a_learner_once_two_nodes_are_free() {
    let mut bench = Bench::new(3);
    bench.etcd.truncate(1);
    bench.lose(2, Standing::Failed);
    bench.lose(3, Standing::Failed);
    bench.boot(4);
    while bench.step().is_some() {}
    assert_eq!(bench.nodes(), ["n1"], "two members are less safe than one");
    assert_eq!(bench.announced, ["https://10.0.0.1:2389"], "the lost members could return as a second store");
    bench.boot(5);
    assert_matches!(bench.step(), Some(Step::Add { as_learner: true, .. }));
    while bench.step().is_some() {}
    assert_eq!(bench.nodes(), ["n1", "n4", "n5"]);
    assert!(bench.etcd.iter().all(|listed| !listed.is_learner));
}

#[test]
fn only_a_large_file_that_is_mostly_unused_is_defragmented() {
    assert!(is_fragmented(200 << 20, 50 << 20));
    assert!(!is_fragmented(200 << 20, 150 << 20));
    assert!(!is_fragmented(30 << 20, 1 << 20));
}

/// A member stays if no node can take its place, or if another member does not answer.
#[test]
fn a_replacement_never_makes_it_worse() {
    let mut bench = Bench::new(3);
    bench.lose(2, Standing::Left);
    assert_eq!(bench.step(), None, "no node is free");
    bench.boot(4);
    bench.answers("n3", false);
    assert_eq!(bench.step(), None, "n3 is needed for a majority");
    bench.answers("n3", true);
    assert_matches!(bench.step(), Some(Step::Remove { .. }));
    bench.answers("n1", false);
    assert_eq!(bench.step(), None, "both of the others are needed");
}

/// Between any two halves of a step the leader may fail: the next one completes it or takes it back.
#[test]
fn steps_that_were_cut_short_are_found() {
    let mut bench = Bench::new(4);
    // Added to etcd, and the record was not written.
    bench.add("https://10.0.0.9:2390");
    assert_matches!(bench.step(), Some(Step::Remove { record: None, .. }));
    assert_eq!(bench.step(), None);
    // Removed from etcd, and the record was not written.
    bench.etcd.remove(0);
    assert_matches!(bench.step(), Some(Step::Write { .. }));
    assert_eq!(bench.nodes(), ["n2", "n3"]);
    assert_matches!(bench.step(), Some(Step::Add { .. }));
    assert_eq!(bench.nodes().len(), 3);
}

/// A node that is to leave gives its member away while it still runs; a drained one keeps it.
#[test]
fn a_node_that_leaves_gives_its_member_away() {
    let mut bench = Bench::new(4);
    let goal = |goal| desired::Node { goal, why: None, cause: cause(), at: Time(1), has_visitors: false };
    bench.view.put(Record::DesiredNode(name("n1"), goal(NodeGoal::Drain)), Revision(1));
    assert_eq!(bench.step(), None);
    bench.view.put(Record::DesiredNode(name("n1"), goal(NodeGoal::Stop)), Revision(1));
    while bench.step().is_some() {}
    assert_eq!(bench.nodes(), ["n2", "n3", "n4"]);
}

/// A node is not stopped if the store would lose its majority.
#[test]
fn the_last_majority_does_not_stop() {
    let mut bench = Bench::new(3);
    let stop = |bench: &Bench, node| {
        node_goal::node_goal(&bench.view, &name(node), Some(NodeGoal::Stop), None, &cause(), Time(1)).map(drop)
    };
    assert_eq!(stop(&bench, "n1"), Ok(()));
    bench.boot(4);
    bench.lose(2, Standing::Failed);
    assert_eq!(stop(&bench, "n1"), Err(NodeError::KeepsStore { node: name("n1") }));
    assert_eq!(stop(&bench, "n4"), Ok(()), "it has no member");
}

/// A failed node that gossip has forgotten is removed by the store's own record, and its member is replaced at once.
#[test]
fn a_forgotten_node_is_removed() {
    let mut bench = Bench::new(4);
    bench.lose(2, Standing::Failed);
    let removed = node_goal::node_goal(&bench.view, &name("n2"), Some(NodeGoal::Stop), None, &cause(), Time(9));
    bench.write(removed.expect("it is known").changes);
    assert_eq!(bench.view.members[&name("n2")].standing, Standing::Left);
    while bench.step().is_some() {}
    assert_eq!(bench.nodes(), ["n1", "n3", "n4"]);
}

/// When the store was moved away, the members end.
#[test]
fn members_end_when_the_store_is_elsewhere() {
    let mut bench = Bench::new(3);
    bench.announced = Vec::new();
    assert_eq!(bench.step(), Some(Step::End));
    assert!(bench.view.store_members.is_none());
}

/// When somebody deletes all keys, the record comes back from what the nodes tell; until then no other members are ordered.
#[test]
fn a_missing_record_is_restored() {
    let mut bench = Bench::new(3);
    let before = bench.record().clone();
    bench.view.delete(&Key::StoreMembers);
    assert_eq!(restored(&bench.view, &bench.announced), None, "no node has told yet");
    for member in &before.members {
        let status = observed::StoreMember {
            member: member.clone(),
            token: before.token.clone(),
            error: None,
            is_lost: false,
            awaits_restart: false,
        };
        bench.view.put(Record::StoreMember(member.node.clone(), status), Revision(1));
    }
    let refused = apply::members(&bench.view, &three()).expect_err("they are in use");
    assert!(refused.to_string().contains("members of before still run on"), "{refused}");
    assert_eq!(restored(&bench.view, &[]), None, "the store is elsewhere");
    let record = restored(&bench.view, &bench.announced).expect("all have told");
    assert_eq!(record, StoreMembers { cause: record.cause.clone(), ..before });
}

/// What cannot be is refused, and says why; the same order again changes nothing.
#[test]
fn orders_are_checked() {
    let refused = |bench: &Bench, wanted: &Replication| match apply::members(&bench.view, wanted) {
        Err(OrderError::Replication(why)) => why,
        other => panic!("{other:?}"),
    };
    let mut bench = Bench::new(3);
    assert!(refused(&bench, &three()).contains("it has 3 members already, on n1, n2, n3"));
    bench.view.delete(&Key::StoreMembers);
    for (wanted, why) in [
        (Replication { size: 2, ..three() }, "3, 5 or 7 members, not 2"),
        (Replication { without: vec![name("n2")], ..three() }, "there are 2"),
        (Replication { size: 5, ..three() }, "there are 3"),
        (Replication { nodes: vec![name("n1")], ..three() }, "1 are named"),
        (Replication { nodes: ["n1", "n2", "n9"].map(name).to_vec(), ..three() }, "n9 is not there"),
        (Replication { peer_port: 2389, ..three() }, "not both 2389"),
        (Replication { client_port: 2379, ..three() }, "n1 uses port 2379 itself"),
        (Replication { client_port: 0, ..three() }, "not 0"),
        (Replication { nodes: ["n1", "n2", "n1"].map(name).to_vec(), ..three() }, "n1 is named twice"),
    ] {
        let said = refused(&bench, &wanted);
        assert!(said.contains(why), "{said}");
    }
    let first = apply::replicate(&bench.view, &three(), &cause()).expect("it fits");
    bench.write(first.changes);
    assert_eq!(apply::replicate(&bench.view, &three(), &cause()).expect("it fits").changes, []);
    let other = apply::end_replication(&bench.view, &cause()).expect("nothing depends on them");
    bench.write(other.changes);
    assert!(bench.view.store_members.is_none());
}
