//! Which branches get previews, and what those may use.

use super::Build;
use super::rollout_tests::{Shop, files};
use regrow_app_planner::{AppError, Deploy, Request, is_of_preview};
use regrow_model::app::{AppSettings, ReleaseId, SandboxChoice};
use regrow_model::key::Record;
use regrow_scheduler::world::name;
use std::assert_matches;

const SETTINGS: &str =
    "secrets: ['*'], adopt: true, age_key: {env: KEY}, previews: {branches: '*', domain: pr.test, max: 3}";

impl Shop {
    /// Reports these branches, and returns the names of the previews.
    fn list(&mut self, branches: &[&str]) -> Vec<String> {
        let head = ReleaseId::try_from("1".repeat(40)).expect("an id");
        let heads = branches.iter().map(|branch| (branch.to_string(), head.clone())).collect();
        self.ask(Request::Branches { settings: self.deploy().wanted.cause.clone(), heads });
        self.previews()
    }

    fn previews(&self) -> Vec<String> {
        self.world.view.apps.keys().filter_map(|it| it.as_str().strip_suffix("-shop")).map(str::to_owned).collect()
    }
}

#[test]
fn previews_follow_the_branches() {
    let mut shop = Shop::new(SETTINGS);
    assert_eq!(shop.list(&["main", "Fix/login"]), ["fix-login"]);
    let all = shop.list(&["Fix/login", "fix-login", "a-very-long-name-of-a-branch", "zürich"]);
    assert_eq!(all.iter().map(String::len).collect::<Vec<_>>(), [24, 14, 9], "{all:?}");
    assert_eq!(shop.deploy().state.without_preview, Some(1));
    assert_eq!(shop.list(&["fix-login", "zürich"]), [&all[1], "z-rich"]);

    shop.ask(Request::Pause("for a test".to_owned()));
    assert_eq!(shop.list(&[]).len(), 2);
    shop.ask(Request::Resume);
    shop.apply(&SETTINGS.replace("pr.test", "new.test"), "").expect("applied");
    shop.list(&["zürich"]);
    assert_eq!(shop.world.view.apps[&name("z-rich-shop")].domain(), ["z-rich.new.test".parse().expect("a domain")]);
    let cause = shop.world.cause();
    let removal = Request::Remove.work_out(&shop.world.view, &name("z-rich-shop"), &cause, shop.world.now);
    assert_matches!(removal, Err(AppError::Preview { .. }));
    shop.apply("", "").expect("applied");
    assert!(shop.previews().is_empty());
}

/// The branch has the name of another copy, whose secrets it must not get.
#[test]
fn a_preview_gets_nothing_of_the_app() {
    let mut shop = Shop::new(SETTINGS);
    shop.apply(SETTINGS, "groups: {staging-db: {command: [db]}}").expect("applied");
    shop.list(&["staging"]);
    let view = &shop.world.view;
    let preview = Deploy::of(view, &name("staging-shop")).expect("a preview");
    let wanted = preview.wanted;
    assert!(wanted.git().is_some_and(|git| !git.adopt && git.age_key.is_none()));
    let commit =
        files("groups: {web: {command: [a], domain: shop.test, environment: {A: {secret: db}}}}", &[("key.age", "")]);
    let build = Build::read(preview.inputs(None).expect("inputs"), &commit).expect("read");
    assert_eq!(build.resolved.spec.groups[&name("staging-shop-web")].secrets(), [name("preview-db")]);
    assert!(build.tree.entries.is_empty());
    let objects =
        ["deploy/staging-shop", "group/staging-shop-web", "deploy/shop", "group/staging-db", "node/staging-1"];
    assert_eq!(objects.map(|it| is_of_preview(view, &it.parse().expect(it))), [true, true, false, false, false]);
}

#[test]
fn the_preview_of_an_app_from_before_the_sandbox_gets_root_only_by_name() {
    for (allow, expected) in [("", true), (", allow: [root]", false)] {
        let mut shop = Shop::new(&format!("previews: {{branches: '*'{allow}}}"));
        shop.list(&["try"]);
        let migrated = AppSettings { sandbox: SandboxChoice::Undecided, builds_locally: true, ..Default::default() };
        let mut state = Deploy::of(&shop.world.view, &name("try-shop")).expect("a preview").state.clone();
        state.first_settings = Some(migrated);
        shop.world.put(Record::App(name("try-shop"), Box::new(state)));

        let inputs = Deploy::of(&shop.world.view, &name("try-shop")).expect("a preview").inputs(None).expect("inputs");
        assert_eq!(inputs.settings.builds_locally, !expected, "{allow}");
        let build = Build::read(inputs, &files("groups: {web: {command: [a]}}", &[])).expect("read");
        assert_eq!(build.resolved.spec.groups.values().all(|group| group.app_sandbox.is_some()), expected, "{allow}");
    }
}
