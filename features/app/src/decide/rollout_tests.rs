//! The planner with the group and instance planners, a repository in memory, and nodes that check out at once.

use super::Build;
use regrow_app_planner::{settings, *};
use regrow_control::apply;
use regrow_model::app::App;
use regrow_model::app::{Checkout, CommitFile, CommitFiles, CommitInfo, FileSearch, ReleaseId, Verdict};
use regrow_model::limits::{COMMITS_KEPT, RELEASES_KEPT};
use regrow_model::{Digest, Name};
use regrow_scheduler::resize;
use regrow_scheduler::world::{Fate, World, name};
use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub(super) struct Shop {
    pub(super) world: World,
    commits: BTreeMap<ReleaseId, CommitFiles>,
    /// Nodes that do not check anything out.
    slow: BTreeSet<Name>,
    /// The paths with written files that each node finds.
    pub(super) written: BTreeSet<String>,
}

/// Files by path. A text that begins with `->` is a link.
pub(super) fn files(spec: &str, others: &[(&str, &str)]) -> CommitFiles {
    let spec = format!("{{cluster: prod, {spec}}}");
    let file = |text: &str| match text.strip_prefix("->") {
        Some(target) => CommitFile::Link(target.to_owned()),
        None => CommitFile::File { content: text.into(), executable: false },
    };
    [("regrow.yaml", spec.as_str())].iter().chain(others).map(|(path, text)| (path.to_string(), file(text))).collect()
}

/// Two groups, with these programs. The program `broken` fails its check.
pub(super) fn spec(web: &str, api: &str) -> String {
    let group = |name, program| {
        format!("{name}: {{service: {name}, size: 2, command: [{program}], drain: 0s, update: {{health_within: 5s}}}}")
    };
    format!(
        "services: {{web: {{checks: [http: /]}}, api: {{checks: [http: /]}}}}, groups: {{{}, {}}}",
        group("web", web),
        group("api", api)
    )
}

impl Shop {
    pub(super) fn new(settings: &str) -> Shop {
        let mut world = World::new();
        world.more_planners.push(regrow_app_planner::plan);
        let mut shop = Shop { world, commits: BTreeMap::new(), slow: BTreeSet::new(), written: BTreeSet::new() };
        shop.world.broken.insert("broken".to_owned());
        shop.apply(settings, "").expect("applied");
        shop
    }

    pub(super) fn apply(&mut self, settings: &str, rest: &str) -> Result<(), AppError> {
        let text = format!("{{cluster: prod, deploy: {{shop: {{git: /git, {settings}}}}}, {rest}}}");
        let resolved = apply::resolve("/etc", &[("regrow.yaml".to_owned(), text)], &BTreeMap::new()).expect("a spec");
        settings::check(&self.world.view, &resolved)?;
        let cause = self.world.cause();
        self.world.commit(apply::apply(&self.world.view, &resolved, &cause, self.world.now).recorded);
        Ok(())
    }

    pub(super) fn deploy(&self) -> Deploy<'_> {
        Deploy::of(&self.world.view, &name("shop")).expect("the deploy")
    }

    pub(super) fn build(&self, files: &CommitFiles) -> Result<Build, super::SourceError> {
        Build::read(self.deploy().inputs(None)?, files)
    }

    pub(super) fn ask(&mut self, request: Request) {
        let cause = self.world.cause();
        self.world.commit(request.work_out(&self.world.view, &name("shop"), &cause, self.world.now).expect("accepted"));
    }

    pub(super) fn push_files(&mut self, files: CommitFiles, continues: bool) -> &mut Shop {
        let id = ReleaseId::try_from(format!("{:08}", self.commits.len()).repeat(5)).expect("an id");
        self.commits.insert(id.clone(), files);
        let result = Ok(Fetched {
            commits: vec![CommitInfo {
                id,
                author: "ops".into(),
                subject: "change".into(),
                upload: None,
                change: None,
            }],
            continues,
        });
        let App { wanted, state, .. } = *self.deploy();
        self.ask(Request::Fetched { settings: wanted.cause.clone(), after: state.head.clone(), asked: 0, result });
        self
    }

    pub(super) fn push(&mut self, web: &str, api: &str) -> &mut Shop {
        self.push_files(files(&spec(web, api), &[]), true)
    }

    fn scale(&mut self, group: &str, size: u32) {
        let cause = self.world.cause();
        self.world
            .commit(resize::scale(&self.world.view, &name(&format!("shop-{group}")), size, &cause).expect("scaled"));
    }

    /// Simulates the agents' tasks.
    pub(super) fn work(&mut self) {
        let deploy = self.deploy();
        if let Some(commit) = next_to_build(deploy.state).cloned() {
            let result = match deploy.state.commit(&commit).and_then(|known| known.info.amendment()) {
                Some(change) => deploy.amended(change).map_err(Reason::from),
                None => self
                    .build(&self.commits[&commit])
                    .map_err(Reason::from)
                    .and_then(|build| Ok(build.release(deploy)?)),
            };
            let base = deploy.state.current.as_ref().map(|current| current.release);
            self.ask(Request::Built {
                settings: deploy.wanted.cause.clone(),
                base,
                commit,
                result: result.map(Box::new),
                requests: BTreeMap::new(),
            });
        }
        let searched = self.deploy().searched_rollout();
        let search = searched.map(|rollout| FileSearch { rollout: rollout.cause.clone(), paths: self.written.clone() });
        let checkout = Checkout { trees: self.deploy().needed_trees(), search, ..Checkout::default() };
        for node in self.world.view.nodes.clone().into_keys() {
            if !self.slow.contains(&node) && self.deploy().checkout(&node) != Some(&checkout) {
                self.ask(Request::CheckedOut(node, checkout.clone()));
            }
        }
    }

    pub(super) fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.work();
            self.world.pass(Duration::from_secs(1));
        }
    }

    /// The programs that serve, those of `api` first.
    pub(super) fn serving(&self) -> String {
        let serving = self.world.view.assignments.iter().filter(|(id, _)| self.world.serves(id));
        serving.map(|(_, assignment)| assignment.workload.command()[0].as_str()).collect::<Vec<_>>().join(" ")
    }

    pub(super) fn last(&self) -> String {
        self.deploy().state.commits.last().expect("a commit").summary()
    }
}

#[test]
fn a_commit_whose_check_finds_no_primary_is_rolled_back() {
    let with_check =
        |path| files(&format!("groups: {{db: {{command: [db], size: 2, check: /up, primary: {path}}}}}"), &[]);
    let mut shop = Shop::new("");
    shop.world.primaries.insert("shop-db-0".parse().expect("an instance"));
    shop.push_files(with_check("/primary"), true).pass(60);
    shop.push_files(with_check("/typo"), true).pass(3);
    let primaries = std::mem::take(&mut shop.world.primaries);
    shop.pass(65);
    shop.world.primaries = primaries;
    shop.pass(30);
    assert!(shop.last().contains("rolled back") && shop.last().contains("there is no primary"), "{}", shop.last());
}

#[test]
fn a_commit_that_removes_all_groups_waits_for_a_retry() {
    let mut shop = Shop::new("");
    shop.push("v1", "v1").pass(60);
    for _ in 0..2 {
        shop.push_files(files("jobs: {}", &[]), true).pass(60);
        assert!(shop.last().contains("it would remove all groups"), "{}", shop.last());
        assert_eq!(shop.serving(), "v1 v1 v1 v1");
    }
    shop.ask(Request::Retry);
    shop.pass(60);
    assert_eq!(shop.serving(), "");
}

#[test]
fn an_absent_replica_postpones_only_the_update_of_its_database() {
    let version = |program: &str| {
        let groups = format!("db: {{size: 3, command: [{program}], data: [tables]}}, web: {{command: [{program}]}}");
        files(&format!("groups: {{{groups}}}"), &[])
    };
    let programs = |shop: &Shop| {
        let healthy = shop.world.view.assignments.iter().filter(|(id, _)| shop.world.view.is_healthy(id));
        Vec::from_iter(healthy.map(|(_, assignment)| assignment.workload.command()[0].as_str())).join(" ")
    };
    let mut shop = Shop::new("");
    shop.world.nodes(3);
    shop.push_files(version("v1"), true).pass(60);
    shop.world.node_goal("n3", Some(regrow_model::desired::NodeGoal::Drain));
    shop.pass(30);

    shop.push_files(version("v2"), true).pass(60);
    assert!(shop.last().starts_with("deployed"), "{}", shop.last());
    assert_eq!(programs(&shop), "v1 v1 v2");
    assert_eq!(shop.deploy().postponed_updates().count(), 1);

    shop.world.node_goal("n3", None);
    shop.pass(60);
    assert_eq!(programs(&shop), "v2 v2 v2 v2");
    assert_eq!(shop.deploy().postponed_updates().count(), 0);
}

#[test]
fn the_data_of_a_group_outside_the_app_gets_a_warning() {
    let mut shop = Shop::new("");
    shop.apply("", "groups: {wiki: {command: [v1], data: [/srv/pg]}}").expect("applied");
    shop.push_files(files("groups: {db: {command: [v1], data: [/srv/pg]}}", &[]), true).pass(60);
    let plan = &shop.deploy().state.commits[0].reason;
    assert!(plan.contains("group wiki, which is not of this app, writes to /srv/pg too"), "{plan}");
}

#[test]
fn a_branch_that_was_never_fetched_is_worse_than_a_forge_that_is_down() {
    let mut shop = Shop::new("");
    shop.push("v1", "v1").pass(60);
    for (settings, has_never_worked) in [("", false), ("branch: mian", true)] {
        shop.apply(settings, "").expect("applied");
        let App { wanted, state, .. } = *shop.deploy();
        let result = Err(Reason("cannot fetch".to_owned()));
        shop.ask(Request::Fetched { settings: wanted.cause.clone(), after: state.head.clone(), asked: 0, result });
        assert_eq!(shop.deploy().has_never_worked(), has_never_worked, "{settings}");
    }
}

#[test]
fn a_rollback_undoes_the_healthy_part_too_and_keeps_a_size_set_by_hand() {
    let mut shop = Shop::new("drift: report");
    shop.push("w1", "a1").pass(10);
    shop.scale("api", 3);
    shop.push("broken", "a2").pass(20);
    assert!(shop.last().starts_with("rolled back: group/shop-web: shop-web-"), "{}", shop.last());
    assert_eq!(shop.serving(), "a1 a1 a1 w1 w1");
    shop.push("broken", "a2").pass(2);
    assert!(shop.last().starts_with("refused: it has the same effect as 00000001"), "{}", shop.last());
    shop.world.broken.clear();
    shop.ask(Request::Retry);
    shop.pass(20);
    assert_eq!(shop.serving(), "a2 a2 broken broken");
}

#[test]
fn drift_is_reverted_after_its_time_and_not_during_a_pause() {
    let mut shop = Shop::new("revert_after: 10s");
    shop.push("w1", "a1").pass(10);
    shop.scale("api", 0);
    shop.scale("web", 1);
    shop.ask(Request::Pause("repair".into()));
    shop.pass(20);
    shop.ask(Request::Resume);
    shop.pass(9);
    assert_eq!((shop.serving().as_str(), shop.deploy().progress()), ("w1", Progress::Drifted));
    shop.pass(2);
    assert_eq!((shop.serving().as_str(), shop.deploy().progress()), ("w1 w1", Progress::Current));
}

#[test]
fn a_commit_that_fits_on_no_node_says_so_and_gives_way_to_its_fix() {
    let mut shop = Shop::new("");
    shop.push_files(files("groups: {web: {command: [w0], placement: {nodes: [typo]}}}", &[]), true).pass(30);
    let notes = shop.deploy().status(shop.world.now).notes;
    assert!(notes[0].starts_with("deploying") && notes[0].contains("node"), "{notes:?}");
    shop.push("w1", "a1").pass(15);
    assert_eq!(shop.serving(), "a1 a1 w1 w1");
}

#[test]
fn objects_have_one_owner() {
    let mut shop = Shop::new("");
    shop.apply("", "services: {shop-api: {}}").expect("applied");
    shop.push("w1", "a1").pass(5);
    assert!(shop.last().starts_with("refused: service/shop-api was applied by hand"), "{}", shop.last());
    shop.apply("adopt: true", &spec("hand", "hand")).expect("applied");
    shop.push("broken", "a1").pass(20);
    assert_eq!(shop.serving(), "hand hand hand hand");
    shop.push("w1", "a1").pass(20);
    assert_matches!(shop.apply("", &spec("hand", "hand")), Err(AppError::Owned { .. }));
    assert_matches!(shop.apply("folder: /other", ""), Err(AppError::Moved { .. }));
    shop.apply("", "").expect("applied");
    shop.pass(5);
    assert_eq!(shop.serving(), "a1 a1 w1 w1");
}

#[test]
fn back_cancels_a_rollout_and_then_walks_the_history() {
    let mut shop = Shop::new("");
    shop.push("w1", "a1").push("w2", "a1").pass(20);
    shop.push("w3", "a1").pass(2);
    for expected in ["a1 a1 w2 w2", "a1 a1 w1 w1"] {
        shop.ask(Request::Back(None));
        shop.pass(10);
        assert_eq!(shop.serving(), expected);
    }
    shop.ask(Request::Resume);
    shop.pass(10);
    assert_eq!(shop.serving(), "a1 a1 w3 w3");
}

#[test]
fn an_old_error_of_a_node_does_not_refuse_the_next_try() {
    let mut shop = Shop::new("");
    shop.slow.insert(name("n1"));
    shop.push("v1", "v1").pass(1);
    let errors = shop.deploy().needed_trees().into_iter().map(|tree| (tree, "disk full".to_owned())).collect();
    shop.ask(Request::CheckedOut(name("n1"), Checkout { errors, ..Checkout::default() }));
    shop.pass(1);
    assert_eq!(shop.last(), "refused: node/n1: disk full");
    shop.ask(Request::Retry);
    shop.pass(1);
    assert_eq!(shop.last(), "deploying");
}

#[test]
fn a_rollback_waits_for_a_node_that_still_lists_the_earlier_tree() {
    let version = |program| files(&format!("app: shop, {}", spec(program, program)), &[("code", program)]);
    let mut shop = Shop::new("");
    shop.push_files(version("v1"), true).pass(60);
    let earlier = shop.deploy().needed_trees();
    shop.push_files(version("v2"), true).pass(60);
    let trees = &earlier | &shop.deploy().needed_trees();
    shop.ask(Request::CheckedOut(name("n1"), Checkout { trees, ..Checkout::default() }));
    shop.slow.insert(name("n1"));
    shop.ask(Request::Back(None));
    shop.pass(20);
    assert_eq!(shop.serving(), "v2 v2 v2 v2");
    shop.slow.clear();
    shop.pass(60);
    assert_eq!(shop.serving(), "v1 v1 v1 v1");
}

#[test]
fn a_paused_cluster_uses_up_no_timeout() {
    let mut shop = Shop::new("timeout: 10s");
    shop.world.pause(Some(shop.world.now.after(Duration::from_secs(30))));
    shop.push("w1", "a1").pass(29);
    assert_eq!(shop.serving(), "");
    shop.pass(10);
    assert_eq!(shop.deploy().progress(), Progress::Current);
}

#[test]
fn a_thousand_nodes_wait_for_the_last_one_until_it_is_lost() {
    let mut shop = Shop::new("healthy_for: 0s");
    shop.world.nodes(1_000);
    shop.slow.insert(name("n777"));
    shop.push("w1", "a1").pass(1);
    assert_eq!(
        shop.deploy().status(shop.world.now).notes,
        ["deploying 00000000: node/n777 does not have the files yet"]
    );
    shop.world.lose("n777");
    shop.pass(1);
    assert_eq!(shop.serving(), "a1 a1 w1 w1");
}

#[test]
fn unrelated_commits_do_not_push_the_way_back_out_of_the_history() {
    let mut shop = Shop::new("healthy_for: 0s");
    (0..130).for_each(|number| shop.push(&format!("w{}", number.min(15)), "a1").pass(1));
    assert_eq!((shop.deploy().history().count(), shop.deploy().releases().count()), (COMMITS_KEPT, RELEASES_KEPT));
    assert_eq!(shop.deploy().back_to(None).expect("a commit").commit.to_string(), "00000014");
}

#[test]
fn the_state_stays_small() {
    let mut shop = Shop::new("healthy_for: 0s");
    let ids = |shop: &Shop| Vec::from_iter(shop.deploy().history().map(|commit| commit.info.id.clone()));
    (0..12).for_each(|number| shop.push(&format!("w{number}"), "a1").pass(1));
    assert_eq!(shop.deploy().state.commits.len(), 3);

    shop.ask(Request::Back(Some("00000004".to_owned())));
    // The nodes look for written files first.
    shop.pass(2);
    assert_eq!(shop.serving(), "a1 a1 w4 w4");
    assert_eq!(shop.deploy().back_to(None).expect("a commit").commit.to_string(), "00000003");
    shop.ask(Request::Resume);
    shop.pass(1);
    assert_eq!(shop.deploy().state.commits.len(), 3);
    assert_eq!(ids(&shop), Vec::from_iter(shop.commits.keys().cloned()));
}

/// Random pushes, forced pushes, kills and lost transactions: no broken commit becomes current, each commit gets a
/// verdict, and in the end the cluster runs the current one.
#[test]
fn any_history_ends_at_a_healthy_commit() {
    for seed in 0..regrow_testing::size(10, 100) {
        let mut draws = (0..).map(|count| Digest::of_json(&(seed, count)).number());
        let mut draw = |below: u64| draws.next().expect("endless") % below;
        let mut shop = Shop::new("healthy_for: 1s");
        let mut programs = vec![("v0", "v0")];
        shop.push("v0", "v0").pass(5);
        let current = |shop: &Shop| {
            let current = &shop.deploy().state.current.as_ref().expect("one was healthy").commit;
            current.to_string().parse::<usize>().expect("its number")
        };
        for _ in 0..300 {
            match draw(60) {
                0 | 1 => {
                    let [web, api] = [(); 2].map(|()| ["v0", "v1", "v2", "v3", "broken"][draw(5) as usize]);
                    programs.push((web, api));
                    shop.push_files(files(&spec(web, api), &[]), draw(4) > 0);
                }
                2 => shop.world.kill(&regrow_scheduler::world::id("shop-web-0")),
                _ => shop.work(),
            }
            shop.world.round(|_| [Fate::Left, Fate::Lost, Fate::Done, Fate::Done][draw(4) as usize]);
            shop.world.live();
            shop.world.now = shop.world.now.after(Duration::from_millis(200));
            assert!(!matches!(programs[current(&shop)], ("broken", _) | (_, "broken")), "seed {seed}");
        }
        shop.pass(200);
        let verdicts: Vec<Verdict> = shop.deploy().history().map(|commit| commit.verdict).collect();
        assert!(
            verdicts.len() == programs.len() && !verdicts.iter().any(|it| it.is_pending()),
            "seed {seed}: {verdicts:?}"
        );
        let (web, api) = programs[current(&shop)];
        assert_eq!(shop.serving(), format!("{api} {api} {web} {web}"), "seed {seed}");
    }
}
