//! Shows what becomes of Compose files: the spec as its loader reads it, the notes, and the errors.

use regrow_compose::{App, Input, Severity, Translation, Variables, report, translate, translate_app};
use regrow_model::spec;
use regrow_spec::SourceFile;
use serde_json::{Value, json};
use std::sync::LazyLock;

const FILES: [(&str, &str); 10] = [
    ("derived.env", "V=qa\nURL=pg://${V}"),
    ("live.env", "URL=pg://live\nV=live"),
    ("qa.env", "URL=pg://qa\nV=qa\nFILE=web"),
    (".env.staging", "URL=pg://staging"),
    (".env", "PASSWORD=hunter2\nEMPTY=\nV=file"),
    ("web.env", "MODE=production"),
    ("name.env", "COMPOSE_PROJECT_NAME=variable\nCOMPOSE_PROFILES=p"),
    ("forms.env", "# c\nexport A=a#b # c\nB='$A\\n'\nC=\"$A\\n\\$A\nz\" # c\nV\n"),
    ("cut.env", "A=hunter2$rest"),
    ("open.env", "\nA='hunter2"),
];

static ENVIRONMENT: LazyLock<Variables> =
    LazyLock::new(|| [("HOME", "/home/ann"), ("V", "v")].map(|(name, value)| (name.into(), value.into())).into());

#[test]
fn whole_file() {
    let translation = translate(&input(include_str!("shop.yaml"))).unwrap();
    assert!(!report(&translation.notes).contains("hunter2"));
    insta::assert_snapshot!(translation.spec);
}

#[test]
fn values_keep_their_spelling_and_are_interpolated() {
    let same = ["1.10", "010", "no", "22:22", "0x1f", "1e3", ".inf", "True", "ü"].map(|text| (text, text));
    for (written, expected) in same.into_iter().chain([
        (r#""a: #\n\e\"\\ ""#, "a: #\n\x1b\"\\ "),
        ("'null'", "null"),
        ("''", ""),
        ("$V ${V}x $1 $", "v vx $1 $"),
        ("$${PORT} $$$V", "${PORT} $v"),
        ("${EMPTY:-d},${EMPTY-d},${NO-d},${NO:-${V:?e}}", "d,,d,v"),
        ("${V:+a},${EMPTY:+a},${EMPTY+a},${NO+a}", "a,,a,"),
        ("$COMPOSE_PROJECT_NAME", "myshop"),
    ]) {
        let (group, _) = group(&input(&service(&format!("environment:\n      A: {written}"))));
        let value = spec::command::expand(group["environment"]["A"].as_str().unwrap(), |_| None);
        assert_eq!(value.unwrap(), expected, "{written}");
    }
}

#[test]
fn keys_that_are_carried_over() {
    for (keys, pointer, expected) in [
        (r#"command: a 'b c' "d\"" e\ f '' $$X"#, "/command", json!(["a", "b c", "d\"", "e f", "", "$$X"])),
        ("entrypoint: []", "/entrypoint", json!([""])),
        ("entrypoint:", "/entrypoint", json!(null)),
        ("env_file: forms.env", "/environment", json!({"A": "a#b", "B": "$$A\\n", "C": "a#b\n$$A\nz", "V": "v"})),
        ("env_file: [{path: none, required: false}]", "/environment", json!(null)),
        ("labels: [a=$$b, x-c]", "/labels", json!({"a": "$b", "x-c": ""})),
        ("ports: [80]", "/host_port", json!(null)),
        ("ports: [22:22]", "/host_address", json!(null)),
        ("ports: ['[::1]:81:80']", "/host_address", json!("::1")),
        ("ports: [{target: 80, published: 81-89}]", "/host_port", json!("81-89")),
        ("ports: [53:53/udp, 90-91:80-81]", "/extra_ports", json!(["53:53/udp", "91:81"])),
        ("ports: [80:80]\n    scale: 2", "/placement/spread", json!("node")),
        ("volumes: [~/a:/a, .:/b:cached]", "/volumes", json!(["/home/ann/a:/a", ".:/b"])),
        ("volumes: [{type: bind, source: a, target: /a, read_only: true}]", "/volumes", json!(["./a:/a:ro"])),
        ("volumes: [a:/a, b:/b]\nvolumes: {a: {external: true}, b: {name: c}}", "/volumes", json!(["a:/a", "c:/b"])),
        ("configs: [c]\nconfigs: {c: {file: ./c}}", "/volumes", json!(["./c:/c:ro"])),
        ("network_mode: host\n    ports: [80:80]", "/networks", json!(["host"])),
        ("healthcheck: {disable: true}", "/service", json!(null)),
        ("deploy: {mode: global}", "/placement/per_node", json!(1)),
        ("deploy: {resources: {limits: {cpus: 0.5, pids: 9}}}", "/limits", json!({"cpu": 0.5, "processes": 9})),
        ("mem_limit: 1.5G\n    ulimits: {nofile: 9}", "/limits", json!({"memory_mib": 1536, "open_files": 9})),
        ("ports: [53:53/udp, 54:54/udp]", "/extra_ports", json!(["53:53/udp", "54:54/udp"])),
        ("shm_size: 1073741824", "/shm_size", json!("1g")),
        ("tmpfs: /a:noexec", "/tmpfs", json!(["/a:noexec"])),
        (
            "volumes: [{type: tmpfs, target: /a, tmpfs: {size: 1mb, mode: 0755}}]",
            "/tmpfs",
            json!(["/a:size=1m,mode=755"]),
        ),
        ("cap_drop: [ALL]\n    cap_add: [cap_chown]\n    read_only: true", "/cap_drop", json!(["ALL"])),
        ("devices: [/a:/b:r, {source: /c, target: /c}]", "/devices", json!(["/a:/b:r", "/c"])),
        ("sysctls: [net.core.somaxconn=9]", "/sysctls", json!({"net.core.somaxconn": "9"})),
        ("extra_hosts: ['a=[::1]', 'b:::2']", "/extra_hosts", json!({"a": "::1", "b": "::2"})),
        ("extra_hosts: {a: host-gateway}", "/extra_hosts", json!({"a": "host-gateway"})),
        ("\n  b: {image: b, links: ['a:other']}", "/aliases", json!(["other"])),
        ("restart: on-failure\n    ports: [80]", "/size", json!(1)),
    ] {
        let (group, lost) = group(&input(&service(keys)));
        assert_eq!((group.pointer(pointer).unwrap_or(&Value::Null), lost.as_str()), (&expected, ""), "{keys}");
    }
}

#[test]
fn nothing_is_dropped_silently() {
    for (keys, expected) in [
        ("imgae: a\n    x-own: 1\ninclude: [b.yaml]", "a.imgae include"),
        (
            "deploy: {resources: {limits: {memory: much, gpus: 1}}}",
            "a.deploy.resources.limits.memory a.deploy.resources.limits.gpus",
        ),
        ("user: [a]\n    command: {a: b}\n    deploy: a", "a.user a.command a.deploy"),
        ("environment: {A: [b], 1B: c}", "a.environment.A a.environment.1B"),
        ("ports: [80:80, 127.0.0.1:81:81, 82, 1-2:1-3]", "a.ports[1] a.ports[2] a.ports[3]"),
        ("ports: [53/udp]", "a.ports[0]"),
        ("volumes: [./a:/a:z, {type: npipe, target: /t}]", "a.volumes[0] a.volumes[1]"),
        (
            "devices: [nvidia.com/gpu=all]\n    extra_hosts: [a, 'b:1.1.1.1', 'b:::1']",
            "a.devices[0] a.extra_hosts[0] a.extra_hosts[2]",
        ),
        ("secrets: [s]\nsecrets: {s: {environment: V}}", "a.secrets[0]"),
        ("network_mode: none", "a.network_mode"),
        ("depends_on: [b]", "a.depends_on[0]"),
        ("restart: no", "a"),
    ] {
        assert_eq!(group(&input(&service(keys))).1, expected, "{keys}");
    }
    let read = &|path: &str| Ok((path == "compose.override.yml").then(String::new));
    assert_eq!(group(&Input { read, ..input(&service("")) }).1, "compose.override.yml");
}

#[test]
fn the_first_format_has_its_services_at_the_top() {
    let (a, lost) = group(&input("a: {image: a, net: bridge, links: [b], volumes: [data:/data]}\nb: {image: b}"));
    let found = json!([a["networks"], a["after"], a["volumes"], lost]);
    assert_eq!(found, json!([["myshop_default"], ["group/b"], ["data:/data"], ""]));
    assert_eq!(group(&input("a: {image: a, net: host}")).0["networks"], json!(["host"]));
}

#[test]
fn project_name_profiles_and_folder() {
    let text = service("profiles: [p]\n    volumes: [./a:/a]\nname: Own");
    let (profiles, env_files) = (&["p".to_owned()], &["name.env".to_owned()]);
    let network = |input| group(&input).0["networks"][0].clone();
    assert_eq!(network(Input { profiles, ..input(&text) }), "own_default");
    assert_eq!(network(Input { env_files, ..input(&text) }), "variable_default");
    assert_eq!(network(Input { env_files, project_name: Some("flag"), ..input(&text) }), "flag_default");
    assert_eq!(group(&Input { profiles, is_same_folder: false, ..input(&text) }).0["volumes"][0], "/srv/My Shop/a:/a");
}

#[test]
fn errors() {
    let doubling: String = (0..40).map(|n| format!("\nx-{n}: &a{} [*a{n}, *a{n}]", n + 1)).collect();
    for (keys, expected) in [
        ("user: [", "not valid YAML"),
        ("image: b", "the key `image` twice"),
        ("ports: !other []", "the only tags"),
        ("extends: a", "leads in a circle"),
        ("extends: b", "does not exist"),
        ("user: ${EMPTY:?set it}", "services.a.user: the variable `EMPTY` needs a value: set it"),
        ("user: ${V", "is not valid"),
        ("user: ${Vü}", "is not valid"),
        ("command: a 'b", "a quote is not closed"),
        ("env_file: none", "there is no file none"),
        ("env_file: open.env", "open.env, line 2: a quote is not closed"),
        ("profiles: [p]", "no active service"),
        ("\n  A: {image: a}", "also becomes the group `a`"),
        ("cap_add: [NET_ADMN]", "is not a capability"),
        ("sysctls: {vm.max_map_count: 1}", "a setting of the whole node"),
        ("tmpfs: [/a]\n    volumes: [a:/a/]", "mounted twice"),
        ("extra_hosts: ['a:b']", "not an IP address"),
        ("working_dir: app", "groups.a.directory"),
        (&format!("user: &a0 {}{doubling}", "a".repeat(1000)), "too large"),
    ] {
        let error = translate(&input(&service(keys))).expect_err(keys).to_string();
        assert!(error.contains(expected), "{keys}: {error}");
    }
}

#[test]
fn variables_that_repeat_too_much() {
    let large = format!("A={}\n", "x".repeat(1 << 20));
    let many = |line: &dyn Fn(usize) -> String| (0..5_000).map(line).collect::<String>();
    for (text, env_file) in [
        (service("user: a"), large.clone() + &many(&|n| format!("B{n}=$A\n"))),
        (service(&format!("command: [{}]", "$A, ".repeat(5_000))), large.clone()),
        (service("user: a") + &many(&|n| format!("  s{n}: {{image: a, env_file: .env}}\n")), large.clone()),
    ] {
        let error = translate(&Input { read: &|_| Ok(Some(env_file.clone())), ..input(&text) }).expect_err("too large");
        assert!(error.to_string().ends_with("counting what variables repeat"), "{error}");
    }
}

fn service(keys: &str) -> String {
    format!("services:\n  a:\n    image: a\n    {keys}\n")
}

#[test]
fn an_app_has_its_images_built_and_its_passwords_in_secrets() {
    let text = "services:
      api: {build: ./api/, image: unused, ports: ['80:3000'], env_file: web.env,
            environment: {URL: 'pg://a:${PASSWORD}@db', LEVEL: '${LEVEL:-high}', V: null}}
      db: {image: db, command: [serve, '${V}']}";
    let domains = ["shop.test".parse().unwrap()];
    let Translation { spec, secrets, .. } = translate_app(
        &input(text),
        &App {
            domains: domains.iter().cloned().map(|domain| (None, domain)).collect(),
            copy: None,
            sets_secrets: true,
            may_spread: false,
            ..App::default()
        },
    )
    .unwrap();
    assert!(!spec.contains("hunter2"), "{spec}");
    assert_eq!(json!(secrets), json!({"myshop-api-url": "pg://a:hunter2@db", "myshop-api-v": "v"}));
    let spec = json!(regrow_spec::load(&[SourceFile { name: String::new(), text: spec }]).unwrap());
    let api = ["image", "port", "host_port", "aliases"].map(|key| &spec["groups"]["myshop-api"][key]);
    assert_eq!(json!(api), json!(["./api", 3000, null, ["api"]]));
    assert_eq!(spec["groups"]["myshop-api"]["environment"]["LEVEL"], "high");
    assert_eq!(spec["routes"]["myshop-api"]["domain"], json!(domains));

    for (service, expected) in [
        ("build: {context: ., ssh: [default]}", "this is not built"),
        ("build: ../other", "in the app's folder"),
        ("build: 'https://git.example/a.git'", "in the app's folder"),
        ("image: a, command: 'serve --auth ${PASSWORD}'", "a password would show"),
        ("image: a", "needs its port"),
        ("image: a, ports: ['5432:5432']", "needs its port"),
        ("image: a, expose: [80], volumes: ['${DATA}/pg:/pg']", "`DATA` is not set"),
        ("image: a, expose: [80], env_file: cut.env", "Line 1 uses a variable"),
    ] {
        let text = format!("services: {{web: {{{service}}}}}");
        let why = translate_app(
            &input(&text),
            &App {
                domains: domains.iter().cloned().map(|domain| (None, domain)).collect(),
                copy: None,
                sets_secrets: true,
                may_spread: false,
                ..App::default()
            },
        )
        .unwrap_err()
        .to_string();
        assert!(why.contains(expected) && !why.contains("hunter2"), "{why}");
    }
}

#[test]
fn an_app_shares_its_builds_and_its_domain_leads_to_http() {
    let text = "services:
      api: {build: {context: ., dockerfile: ./Dockerfile, args: {}}, image: shop, ports: ['443:443', '80:80'], env_file: .env}
      worker: {image: 'shop:latest'}
      db: {image: db, ports: ['5432:5432']}
      debug: {image: '${UNSET}', profiles: [debug]}";
    let (domains, env_files) = (["shop.test".parse().unwrap()], ["web.env".to_owned()]);
    let Translation { spec, notes, .. } = translate_app(
        &Input { env_files: &env_files, ..input(text) },
        &App {
            domains: domains.iter().cloned().map(|domain| (None, domain)).collect(),
            copy: None,
            sets_secrets: true,
            may_spread: false,
            ..App::default()
        },
    )
    .unwrap();
    assert_eq!(
        notes.iter().flat_map(|note| &note.places).collect::<Vec<_>>(),
        ["services.api.ports", "services.db.ports", "services.debug"]
    );
    let spec = json!(regrow_spec::load(&[SourceFile { name: String::new(), text: spec }]).unwrap());
    let (api, worker) = (&spec["groups"]["myshop-api"], &spec["groups"]["myshop-worker"]);
    assert_eq!(json!([api["port"], api["environment"], worker["image"]]), json!([80, {"MODE": "production"}, "."]));
}

#[test]
fn in_a_private_network_only_groups_with_data_stay_on_one_node() {
    let text = "services:
      web: {image: web, expose: [80], volumes: ['./site:/site:ro']}
      cache: {image: redis}
      db: {image: db, volumes: ['data:/data']}
      backup: {image: backup, volumes: ['data:/data:ro']}";
    let app = App {
        domains: ["shop.test".parse().unwrap()].iter().cloned().map(|domain| (None, domain)).collect(),
        copy: None,
        sets_secrets: true,
        may_spread: true,
        ..App::default()
    };
    let text = translate_app(&Input { node: Some("n1"), ..input(text) }, &app).unwrap().spec;
    let groups = regrow_spec::load(&[SourceFile { name: String::new(), text }]).unwrap().groups;
    let pinned = groups.iter().filter(|(_, group)| !group.placement.nodes.is_empty()).map(|(name, _)| name.as_str());
    assert_eq!(Vec::from_iter(pinned), ["myshop-backup", "myshop-db"]);
    assert!(groups.values().all(|group| group.service.is_some()));
}

#[test]
fn a_copy_gets_no_value_of_its_app() {
    for (service, env_file, expected) in [
        ("env_file: live.env", Some("qa.env"), Ok("pg://qa qa")),
        ("env_file: [{path: ./live.env}]", None, Err("its own for URL, V")),
        ("env_file: live.env", Some(".env.staging"), Err("its own for V")),
        ("env_file: [.env, live.env], environment: {V: x}", Some(".env.staging"), Ok("pg://staging")),
        ("env_file: [live.env, .env.staging], environment: {V: x}", None, Ok("pg://staging")),
        ("env_file: '${FILE:-live}.env'", Some("qa.env"), Ok("")),
        ("env_file: '${FILE:-live}.env'", Some("web.env"), Err("its own for URL, V")),
        ("environment: [V]", Some("qa.env"), Err("V from your shell")),
        ("environment: {A: 'x${V}'}", Some("qa.env"), Err("V from your shell")),
        ("environment: [V]", Some("web.env"), Ok("v")),
        ("environment: [URL]", Some("derived.env"), Err("URL from your shell")),
        ("env_file: .env", Some("derived.env"), Ok("pg://qa qa")),
    ] {
        let text = format!("services: {{web: {{image: a, {service}}}}}");
        let env_files = Vec::from_iter(env_file.map(str::to_owned));
        let read = |path: &str| (input("").read)(path.trim_start_matches("./"));
        let app = App { copy: Some("staging"), sets_secrets: true, may_spread: false, ..App::default() };
        match (translate_app(&Input { env_files: &env_files, read: &read, ..input(&text) }, &app), expected) {
            (Ok(copy), Ok(values)) => {
                assert_eq!(Vec::from_iter(copy.secrets.into_values()).join(" "), values, "{service}")
            }
            (Err(error), Err(part)) => assert!(error.to_string().contains(part), "{service}: {error}"),
            (result, _) => panic!("{service}: {result:?}"),
        }
    }
}

#[test]
fn a_copy_gets_nothing_from_a_sourced_env_file() {
    let environment = &[("PASSWORD".to_owned(), "hunter2".to_owned())].into();
    let text = "services: {web: {image: a, environment: {URL: 'pg://${PASSWORD}'}}}";
    let app = App { copy: Some("staging"), sets_secrets: true, may_spread: false, ..App::default() };
    let error =
        translate_app(&Input { environment, env_files: &["qa.env".to_owned()], ..input(text) }, &app).unwrap_err();
    assert!(error.to_string().contains("the app's PASSWORD from your shell"), "{error}");
}

#[test]
fn the_database_of_an_app_gets_time_and_notes_on_its_volumes() {
    let text = "name: prod
volumes: {renamed: {}, outside: {external: true}, named: {name: pg}}
services:
  db: {image: a, volumes: ['renamed:/a', 'outside:/b', 'named:/c'], healthcheck: {test: ready}, stop_grace_period: 10s}";
    let app = App { copy: None, sets_secrets: true, may_spread: false, ..App::default() };
    let Translation { spec, notes, .. } =
        translate_app(&Input { project_name: Some("shop"), ..input(text) }, &app).unwrap();
    let mut places = Vec::from_iter(notes.into_iter().flat_map(|note| note.places));
    places.sort();
    assert_eq!(places, ["volumes.outside", "volumes.renamed"]);

    let spec = regrow_spec::load(&[SourceFile { name: String::new(), text: spec }]).unwrap();
    let group = spec.groups.values().next().unwrap();
    assert_eq!(spec::TimeLimit::HealthWithin.of(group).as_secs(), 300);
    assert_eq!(spec::TimeLimit::StopGrace.of(group).as_secs(), 10);
}

fn input(text: &str) -> Input<'_> {
    Input {
        node: None,
        text,
        folder: "/srv/My Shop",
        is_same_folder: true,
        project_name: None,
        profiles: &[],
        env_files: &[],
        environment: &ENVIRONMENT,
        read: &|path| Ok(FILES.iter().find(|(name, _)| *name == path).map(|(_, text)| (*text).to_owned())),
    }
}

/// The group `a`, and the places of what is not carried over.
fn group(input: &Input<'_>) -> (Value, String) {
    let Translation { spec, notes, .. } = translate(input).expect(input.text);
    let spec = regrow_spec::load(&[SourceFile { name: String::new(), text: spec }]).unwrap();
    let lost = notes.into_iter().filter(|note| note.severity == Severity::Lost).flat_map(|note| note.places);
    (json!(spec)["groups"]["a"].take(), lost.collect::<Vec<_>>().join(" ").replace("services.", ""))
}
