//! Waves over many nodes, which take their steps in a random order.

use super::cluster::{Cluster, failed, told};
use crate::template;
use regrow_scheduler::world::name;

use regrow_model::key::Record;
use regrow_model::observed::{self, Stage, Turn};
use regrow_model::view::Local;
use regrow_model::{Action, Digest, Name, Outcome};
use std::collections::BTreeSet;

struct Fleet {
    cluster: Cluster,
    nodes: Vec<(Name, Local)>,
    wave: u32,
    saw_bad: BTreeSet<Name>,
    most_active: usize,
}

impl Fleet {
    fn new(count: usize, wave: u32) -> Fleet {
        let mut cluster = Cluster::new();
        let nodes: Vec<_> = (0..count).map(|number| (name(&format!("n{number}")), Local::default())).collect();
        nodes.iter().for_each(|(node, _)| cluster.put(Record::Node(node.clone(), Box::default())));
        Fleet { cluster, nodes, wave, saw_bad: BTreeSet::new(), most_active: 0 }
    }

    /// Applies a source, and returns how many nodes have loaded it when all is at rest. `bad…` fails its probe.
    fn apply(&mut self, text: &str) -> usize {
        self.cluster.template(text, |spec| spec.wave = Some(self.wave));
        loop {
            let revision = self.cluster.view.revision;
            self.nodes.sort_by_cached_key(|(node, _)| Digest::of_json(&(node, revision)));
            (0..self.nodes.len()).for_each(|at| self.step(at));
            if self.cluster.view.revision == revision {
                let loaded = self.nodes.iter().flat_map(|(_, local)| local.loaded.values());
                return loaded.filter(|set| &*set.contents[0] == text).count();
            }
        }
    }

    fn step(&mut self, at: usize) {
        let ((node, local), cluster) = (&mut self.nodes[at], &mut self.cluster);
        cluster.view.local = local.clone();
        let Some(planned) = template::plan(&cluster.view, node, cluster.now).actions.pop() else { return };
        cluster.commit(&planned.intent);
        let outcome = match &planned.action {
            Action::Record { changes } => return cluster.commit(changes),
            Action::Install { .. } => Outcome::Installed,
            Action::Load { template, .. } if local.written[template].contents[0].starts_with("bad") => {
                self.saw_bad.insert(node.clone());
                failed(Stage::Probe, "no answer")
            }
            _ => told(),
        };
        let active = cluster.view.template_status.values().filter(|status| status.turn == Some(Turn::Active));
        self.most_active = active.count().max(self.most_active);
        template::remember(local, &planned, &outcome);
        cluster.commit(&template::outcome(&cluster.view, node, &planned, &outcome, cluster.now).changes);
    }
}

#[test]
fn bad_files_reach_only_the_first_wave() {
    for (count, wave) in [(6, 1), (7, 2), (20, 3), regrow_testing::size((250, 50), (1_000, 200))] {
        let mut fleet = Fleet::new(count, wave);
        assert_eq!(["one", "bad", "bad too", "one", "two"].map(|text| fleet.apply(text)), [count, 0, 0, count, count]);
        assert_eq!((fleet.saw_bad.len(), fleet.most_active), (wave as usize, wave as usize));
        assert!(fleet.cluster.view.template_status.values().all(|status| status.turn.is_none()));
    }
}

#[test]
fn a_node_that_is_down_stops_the_wave_only_in_its_turn() {
    for (turn, loaded) in [(Turn::Queued, 3), (Turn::Active, 0)] {
        let (mut fleet, status) = (Fleet::new(3, 2), observed::Template { turn: Some(turn), ..Default::default() });
        fleet.cluster.put(Record::Node(name("down"), Box::new(observed::Node { away: true, ..Default::default() })));
        fleet.cluster.put(Record::Template(name("web"), name("down"), Box::new(status)));
        assert_eq!(fleet.apply("one"), loaded);
    }
}
