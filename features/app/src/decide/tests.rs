//! Tests of which objects a changed file affects, where written paths go, and which commits are refused.

use super::rollout_tests::{Shop, files};
use regrow_model::app::TreeEntry;
use regrow_scheduler::world::name;

#[test]
fn a_file_touches_the_objects_that_watch_it() {
    let spec = "groups: {
        all: {size: 0, command: [serve]},
        app: {size: 0, directory: app, command: [serve, '--config=../conf/app.ini']},
        lib: {size: 0, command: [serve], watch: [lib]},
        nginx: {size: 0, provider: docker, image: nginx, volumes: ['./conf/nginx.conf:/etc/nginx.conf:ro']},
        redis: {size: 0, provider: docker, image: redis}},
        services: {db: {checks: [script: [checks/db.sh]]}}";
    let cases = [
        ("README.md", ""),
        ("app/main.py", "group/shop-all group/shop-app"),
        ("app-old/main.py", "group/shop-all"),
        ("conf/app.ini", "group/shop-all group/shop-app"),
        ("conf/nginx.conf", "group/shop-all group/shop-nginx"),
        ("lib/util.py", "group/shop-all group/shop-app group/shop-lib"),
        ("checks/db.sh", "service/shop-db group/shop-all"),
    ];
    let first: Vec<_> = cases.iter().map(|(path, _)| (*path, "old")).chain([("app/lib", "->../lib")]).collect();
    let mut shop = Shop::new("");
    shop.push_files(files(spec, &first), true).pass(10);
    for (path, expected) in cases {
        let build = shop.build(&files(spec, &[&first[..], &[(path, "new")]].concat())).expect(path);
        let differences =
            shop.deploy().preview(&build.release(shop.deploy()).expect(path), shop.world.now).expect(path);
        assert_eq!(
            differences.iter().map(|it| it.object.to_string()).collect::<Vec<_>>().join(" "),
            expected,
            "{path}"
        );
    }
}

#[test]
fn written_paths_are_shared() {
    let spec = "groups: {db: {directory: db, command: [serve], data: ['var/${SLOT}']}}";
    let build =
        Shop::new("folder: /srv").build(&files(spec, &[("db/my.cnf", ""), ("db/var/.gitkeep", "")])).expect("read");
    assert_eq!(build.resolved.spec.groups[&name("shop-db")].data, ["/srv/shared/db/var/${SLOT}"]);
    assert_eq!(build.tree.entries["db/var"], TreeEntry::Link("/srv/shared/db/var".to_owned()));
}

#[test]
fn a_stage_gets_only_its_own_encrypted_files() {
    let build = |decrypt| {
        let all = files("", &[("prod/db.age", "1"), ("staging/db.age", "2"), ("prod/notes", "")]);
        Shop::new(&format!("age_key: {{env: KEY}}, decrypt: [{decrypt}]")).build(&all).map(|build| build.tree.entries)
    };
    let staging = build("staging/*").expect("read");
    assert_eq!(["staging/db", "prod/db", "prod/notes"].map(|path| staging.contains_key(path)), [true, false, true]);
    assert!(build("stagign/*").expect_err("a typo").to_string().contains("names stagign/*"));
}

#[test]
fn refusals() {
    let mount = |volume: &str| format!("groups: {{a: {{provider: docker, image: a, volumes: ['{volume}']}}}}");
    let cases: [(&str, &[_], &str); _] = [
        (&mount("./db:/db"), &[("db/seed", "")], "without `:ro`, which is in the repository"),
        (&mount("./conf:/conf:ro"), &[], "which is not in the commit"),
        (&mount("../db:/db"), &[], "outside the spec's folder"),
        (&mount("./db-${SLOT}:/db"), &[], "needs a fixed folder"),
        ("groups: {a: {command: [a], watch: [ap]}}", &[("app/a", "")], "`watch` names ap,"),
        ("jobs: {a: {exec: {command: [a]}, secrets: {key: {file: key}}}}", &[("key", "open")], "key is not encrypted"),
        (
            "app: shop, sandbox: false, templates: {a: {source: a.j2, destination: a}}",
            &[("a.j2", "->/etc/shadow")],
            "a.j2 is outside",
        ),
        ("deploy: {other: {git: /other}}", &[], "`deploy` cannot come from git"),
        ("", &[("key.age", "")], "has no `age_key`"),
        ("", &[("key", ""), ("key.age", "")], "beside key.age"),
        ("", &[("etc", "->/etc"), ("etc/passwd", "")], "not safe"),
        ("", &[("../up", "")], "not safe"),
        ("", &[("big", "version https://git-lfs.github.com/spec/v1")], "Git LFS"),
    ];
    let shop = Shop::new("");
    for (spec, others, expected) in cases {
        let why = shop.build(&files(spec, others)).expect_err(expected).to_string();
        assert!(why.contains(expected), "{why}");
    }
}
