use crate::decide::error::SourceError;
use crate::decide::rollout_tests::{Shop, files};
use regrow_model::spec::Spec;
use serde_json::{Value, json};

fn copy(settings: &str, spec: &str) -> Result<Spec, SourceError> {
    let shop = Shop::new(&format!("as: test, secrets: [test-*], {settings}"));
    Ok(shop.build(&files(spec, &[("app.j2", "")]))?.resolved.spec)
}

/// Every name in the spec has `own` in it, so a reference that is not renamed shows.
#[test]
fn no_name_of_the_app_remains() {
    let spec = "app: shop, sandbox: false, external: [registered], release: {in: own-web, command: [migrate]},
        environment: {URL: 'pg://a:${secret.own-db}@${service.registered}', KEY: {secret: own-key}},
        groups: {
            own-web: {command: [serve], domain: a.test, after: [group/own-db], hooks: {on_boot: {job: own-job}}},
            own-db: {provider: docker, image: db, volumes: ['own-data:/data'], networks: [own-net],
                     registry: {user: a, password: {secret: own-login}}}},
        routes: {own-admin: {domain: a.test, path: /admin, service: own-web, password: {user: a, secret: own-admin}},
                 own-other: {domain: a.test, path: /other, service: registered}},
        templates: {own-conf: {source: app.j2, destination: conf, secrets: {a: {secret: own-key}},
                               reload: {group: own-web}, guard: {min: {own-web: 1}}}},
        jobs: {own-job: {exec: {command: [a]}, secrets: {a: {secret: own-key}}, webhook: {secret: own-hook}},
               own-inside: {in: own-web, exec: {command: [a]}}},
        schedules: {own-nightly: {job: own-job, every: 1h}},
        copies: {test: {external: [registered], schedules: {own-nightly: {}}}}";
    let mut spec = json!(copy("domain: b.test", spec).expect("a copy"));
    assert_eq!(
        [spec["app"].take(), spec["groups"]["test-shop-own-db"]["aliases"].take()],
        [json!("shop"), json!(["own-db"])]
    );
    assert_eq!(spec["routes"]["test-shop-own-other"]["service"], "registered");
    let text = spec.to_string().replace("test-shop-own", "").replace("test-own", "").replace("down", "");
    assert!(!text.contains("own") && !text.contains("a.test"), "{text}");
}

#[test]
fn domains() {
    let spec =
        "groups: {web: {command: [a], domain: [shop.test, shop2.test]}, api: {command: [a], domain: api.shop.test}},
        routes: {www: {domain: www.shop.test, redirect: 'https://shop.test'}, web: {certificate: {secret: pem}}}";
    for (settings, copies, expected) in [
        ("domain: b.test", "", json!({"test-shop-api": ["api-b.test"], "test-shop-web": ["b.test"]})),
        ("", "", json!({})),
        ("", "test: {groups: {api: {domain: c.test}}}", json!({"test-shop-api": ["c.test"]})),
        ("domain: b.test", "test: {groups: {api: null}}, other: {groups: null}", json!({"test-shop-web": ["b.test"]})),
    ] {
        let routes = copy(settings, &format!("{spec}, copies: {{{copies}}}")).expect(settings).routes;
        assert!(routes.values().all(|route| route.certificate.is_none()));
        assert_eq!(Value::from_iter(routes.iter().map(|(name, it)| (name.as_str(), json!(it.domain)))), expected);
    }
}

#[test]
fn nothing_is_shared_with_the_app() {
    let group = |keys: &str| format!("groups: {{db: {{command: [db], {keys}}}}}");
    let moved = "port: 5432, environment: {URL: 'pg://10.0.0.1:5432/a'}}}, copies: {test: {groups: {db: {port: 5433}}";
    for (spec, expected) in [
        (group("port: 5432"), "group/db would share the port 5432"),
        (group(moved), "`URL` of group/db would lead to group/db"),
        (group("data: [/var/db]"), "the path /var/db"),
        (group("directory: /srv, data: [db]"), "the path /srv/db"),
        (group("provider: docker, image: db, volumes: ['/var/db:/db']"), "the path /var/db"),
        ("jobs: {a: {exec: {command: [a]}, secrets: {a: {file: /etc/key}}}}".to_owned(), "the secret in /etc/key"),
        ("templates: {a: {source: app.j2, destination: /etc/a}}".to_owned(), "the path /etc/a"),
    ] {
        let why = copy("", &spec).expect_err(expected).to_string();
        assert!(why.contains(expected) && why.contains("copies.test"), "{why}");
    }
    copy("", &group("data: ['/var/${GROUP}', db]")).expect("its own data");
    copy("", &group(&moved.replace("5433", "5433, environment: {URL: other}"))).expect("its own port");
}

#[test]
fn a_server_outside_the_app_must_be_named_for_the_copy() {
    let spec = |value: &str, entry: &str| {
        let groups = "web: {command: [a]}, db: {command: [b], check: {tcp: true}}";
        format!(
            "app: shop, external: [blog], environment: {{{value}}}, groups: {{{groups}}}, copies: {{test: {{{entry}}}}}"
        )
    };
    for value in ["A: 'pg://a:b@10.0.0.9:5432/c'", "A: 'https://api.test'", "A: 'redis://localhost'", "A_HOST: mail"] {
        let why = copy("", &spec(value, "")).expect_err(value).to_string();
        assert!(why.contains("the same server") && why.contains("copies.test"), "{why}");
        copy("", &spec(value, &format!("groups: {{web: {{environment: {{{value}}}}}}}"))).expect_err("`db` has it too");
        copy("", &spec(value, &format!("environment: {{{value}}}"))).expect(value);
    }
    for value in ["A: 'pg://a@${service.db}/c'", "A: 'sqlite:///a.db'", "A: 'http://localhost:${PORT}'", "A_HOST: db"] {
        copy("", &spec(value, "")).expect(value);
    }
    let why = copy("", &spec("A: '${service.blog}'", "")).expect_err("refused").to_string();
    assert!(why.contains("would call `blog`"), "{why}");
    copy("", &spec("A: '${service.blog}'", "external: [blog]")).expect("named");
}

#[test]
fn a_copy_has_only_the_schedules_that_are_named_for_it() {
    let spec = "jobs: {a: {exec: {command: [a]}}}, schedules: {mail: {job: a, every: 1h}, tidy: {job: a, every: 1h}},
        copies: {test: {schedules: {tidy: {}}}}";
    let schedules = copy("", spec).expect("a copy").schedules;
    assert_eq!(Vec::from_iter(schedules.keys().map(|name| name.as_str())), ["test-shop-tidy"]);
}
