//! Each line of the planner's contract, as a script.

use super::cluster::{Cluster, content, failed, told};
use crate::template;
use regrow_scheduler::world::name;
use std::assert_matches;

use regrow_model::action::Tell;
use regrow_model::key::Record;
use regrow_model::observed::{self, EndpointState, Phase, Stage};
use regrow_model::{Action, InstanceId, Key, Outcome, Plan, desired, limits};
use std::time::Duration;

const PORTS: &str = "{% for e in services.web %}{{ e.port }}\n{% endfor %}";

#[test]
fn a_first_set_is_installed_and_loaded_at_once_and_then_nothing_is_left_to_do() {
    let mut cluster = Cluster::new();
    cluster.template(PORTS, |_| {});
    cluster.endpoints(&["web-0:21000", "web-1:21001"]);
    let install = cluster.step();
    assert_eq!(content(&install), "21000\n21001\n");
    cluster.install_and_load();
    assert_eq!(cluster.held(), [""; 0]);
    assert_eq!(cluster.plan(), Plan::default());
    let status = cluster.status();
    assert_eq!(status.written.unwrap().digest, status.loaded.unwrap().digest);
}

#[test]
fn a_failed_probe_brings_the_last_good_set_back_and_is_tried_again_later() {
    let mut cluster = Cluster::new();
    cluster.template(PORTS, |spec| {
        spec.reload = serde_json::from_str(r#"{"group": "proxy", "signal": "USR2"}"#).unwrap();
    });
    cluster.endpoints(&["web-0:21000"]);
    cluster.act(Outcome::Installed);
    cluster.later(2_000);
    cluster.reader("proxy-0", Phase::Running);
    let load = cluster.act(told());
    assert_matches!(&load.action, Action::Load { tell: Tell::Nobody, .. }, "it has read the file: {load:?}");
    cluster.later(5_000);
    cluster.endpoints(&["web-0:21000", "web-1:21001"]);
    cluster.act(Outcome::Installed);
    let load = cluster.act(failed(Stage::Probe, "503 from the probe"));
    assert_matches!(&load.action, Action::Load { tell: Tell::Signal { signal, .. }, .. } if signal == "USR2");
    let problem = cluster.status().problem.unwrap();
    assert_eq!((problem.stage, problem.input.as_str()), (Stage::Probe, "service/web"));
    let restore = cluster.act(told());
    assert_eq!(restore.action.verb(), "restore", "the way back does not wait");
    let status = cluster.status();
    assert_eq!(status.written.unwrap().digest, status.loaded.unwrap().digest);
    let retry_at = status.problem.unwrap().retry_at;
    assert!(retry_at > cluster.now);
    assert_eq!(cluster.held(), ["KnownBad: 503 from the probe"]);
    assert_eq!(cluster.plan().recheck_at, Some(retry_at));
    cluster.now = retry_at;
    cluster.install_and_load();
    assert_eq!(cluster.status().problem, None);
}

#[test]
fn a_change_waits_for_more_until_it_is_quiet() {
    let mut cluster = Cluster::new();
    cluster.template(PORTS, |spec| spec.wait = serde_json::from_str(r#"{"min": "10ms", "max": "30ms"}"#).unwrap());
    cluster.endpoints(&["web-0:21000"]);
    cluster.install_and_load();
    cluster.later(1_000);
    cluster.endpoints(&["web-0:21000", "web-1:21001"]);
    let first = cluster.now;
    cluster.write();
    assert_eq!(cluster.status().pending_since, Some(first));
    for more in 2..8 {
        assert_eq!(cluster.held(), [""; 0]);
        assert!(cluster.plan().recheck_at > Some(cluster.now));
        cluster.later(6);
        if cluster.now >= first.after(Duration::from_millis(30)) {
            break;
        }
        let ports: Vec<String> = (0..=more).map(|slot| format!("web-{slot}:{}", 21_000 + slot)).collect();
        cluster.endpoints(&ports.iter().map(String::as_str).collect::<Vec<_>>());
    }
    assert_eq!(cluster.now.since(first).as_millis(), 30, "no later than max");
    cluster.install_and_load();
    assert_eq!(cluster.status().pending_since, None);
}

#[test]
fn keys_are_inputs_too() {
    let mut cluster = Cluster::new();
    cluster.template("{{ getv('/port') }}", |spec| {
        spec.keys = vec!["/port".to_owned()];
        spec.prefix = Some("/web".to_owned());
    });
    cluster.key("/web/port", Some("80"));
    assert_eq!(content(&cluster.step()), "80");
    cluster.install_and_load();
    cluster.key("/web/port", Some("81"));
    assert_eq!(content(&cluster.step()), "81");
}

fn signalled(spec: &mut regrow_model::spec::Template) {
    spec.reload = serde_json::from_str(r#"{"group": "proxy", "signal": "USR2"}"#).unwrap();
}

/// A cluster with one good set, read by a proxy that has been running for a while.
fn loaded(change: impl FnOnce(&mut regrow_model::spec::Template)) -> Cluster {
    let mut cluster = Cluster::new();
    cluster.template(PORTS, |spec| {
        signalled(spec);
        change(spec);
    });
    cluster.endpoints(&["web-0:21000"]);
    cluster.act(Outcome::Installed);
    cluster.later(2_000);
    cluster.reader("proxy-0", Phase::Running);
    cluster.act(told());
    cluster.later(5_000);
    cluster.events.clear();
    assert_eq!(cluster.plan(), Plan::default());
    cluster
}

/// Shows that a file that is there keeps its mode unless one is named, and that naming the default is a change.
#[test]
fn a_mode_is_for_new_files_unless_it_is_named() {
    let [plain, named] = [None, Some("0644".to_owned())].map(|mode| {
        let mut cluster = Cluster::new();
        cluster.template("x", |spec| spec.mode = mode);
        crate::template::render(&cluster.view, &name("n1"), &name("web")).unwrap()
    });
    let mode = |set: &crate::template::RenderedSet| (set.files[0].mode, set.files[0].keeps_mode);
    assert_eq!((mode(&plain), mode(&named)), ((0o644, true), (0o644, false)));
    assert_ne!(plain.digest, named.digest);
}

#[test]
fn an_install_is_complete_and_names_its_cause() {
    let mut cluster = Cluster::new();
    cluster.template(PORTS, |spec| {
        spec.check = ["haproxy", "-c", "-f", "{staged}"].map(str::to_owned).to_vec();
        spec.mode = Some("0600".to_owned());
        spec.owner = Some("haproxy".to_owned());
    });
    cluster.endpoints(&["web-0:21000"]);
    let planned = cluster.step();
    let Action::Install { files, check, directory, inputs, .. } = &planned.action else { panic!("{planned:?}") };
    let file = &files[0];
    assert_eq!(
        (file.destination.as_str(), file.mode, file.owner.as_deref()),
        ("/srv/run/web.cfg", 0o600, Some("haproxy"))
    );
    assert_eq!((check[3].as_str(), directory.as_str()), ("{staged}", "/srv"), "placeholders are the doer's");
    assert_eq!(inputs.healthy[&name("web")], 1);
    assert_eq!(planned.cause, cluster.view.templates[&name("web")].cause, "the first set is the template's own");
    let mut cluster = loaded(|_| {});
    cluster.later(10);
    cluster.endpoints(&["web-1:21001"]);
    let planned = cluster.step();
    assert_eq!(planned.cause, cluster.view.service_index[&name("web")].cause);
    assert_eq!(planned.why, "service/web changed");
}

#[test]
fn inputs_that_change_without_the_files_are_recorded_and_nothing_is_loaded() {
    let mut cluster = loaded(|_| {});
    cluster.later(10);
    cluster.endpoints(&["web-0:21000"]);
    let index = cluster.view.service_index[&name("web")].revision;
    let planned = cluster.write();
    assert_eq!(planned.why, "its inputs changed and its files did not");
    assert_eq!(cluster.status().loaded.unwrap().inputs.services[&name("web")], index, "a drain that waits goes on");
    assert_eq!(cluster.events, [""; 0]);
    assert_eq!(cluster.plan(), Plan::default());
}

/// Shows that another checkout with the same sources changes nothing where `destination` is absolute, and else installs
/// the files in that folder.
#[test]
fn another_folder_matters_to_relative_destinations_only() {
    for (destination, why) in
        [("/etc/web.cfg", "its inputs changed and its files did not"), ("run/web.cfg", "template/web changed")]
    {
        let mut cluster = loaded(|spec| spec.destination = Some(destination.to_owned()));
        let template = (*cluster.view.templates[&name("web")].value).clone();
        let moved = desired::Template { root: "/builds/7".to_owned(), ..template };
        cluster.put(Record::DesiredTemplate(name("web"), Box::new(moved)));
        assert_eq!(cluster.step().why, why);
    }
}

#[test]
fn a_refused_check_leaves_the_good_set_and_is_told_once() {
    let mut cluster = loaded(|_| {});
    let good = cluster.status();
    cluster.endpoints(&["web-1:21001"]);
    cluster.act(failed(Stage::Check, "line 1: nonsense"));
    assert_eq!(cluster.status().loaded, good.loaded);
    assert_eq!(cluster.status().written, good.written);
    assert_eq!(cluster.events, ["refused: its check refuses the files: line 1: nonsense (changed by service/web)"]);
    cluster.later(3_600_000);
    assert_eq!(cluster.held(), ["KnownBad: line 1: nonsense"], "the same files are checked the same");
    // The inputs move on, the files do not: still known, without being installed or told again.
    cluster.endpoints(&["web-1:21001"]);
    cluster.write();
    assert_eq!(cluster.held(), ["KnownBad: line 1: nonsense"]);
    assert_eq!(cluster.events.len(), 1);
    cluster.endpoints(&["web-2:21002"]);
    cluster.install_and_load();
    assert_eq!(cluster.status().problem, None);
}

#[test]
fn a_source_that_does_not_render_is_told_once_and_tried_again_when_what_it_read_changes() {
    let mut cluster = loaded(|_| {});
    cluster.template("{{ services.web[1].port }}", signalled);
    let refused = cluster.write();
    assert!(refused.why.starts_with("web.j2:1:"), "{}", refused.why);
    let problem = cluster.status().problem.unwrap();
    assert_eq!((problem.stage, problem.input.as_str()), (Stage::Render, "template/web"));
    assert_eq!(cluster.events.len(), 1, "{:?}", cluster.events);
    cluster.later(3_600_000);
    assert_eq!(cluster.held().len(), 1);
    cluster.endpoints(&["web-0:21000", "web-1:21001"]);
    assert_eq!(content(&cluster.step()), "21001");
}

#[test]
fn a_service_that_is_unknown_is_waited_for() {
    let mut cluster = Cluster::new();
    cluster.template(PORTS, |_| {});
    cluster.write();
    assert_eq!(cluster.status().problem.unwrap().stage, Stage::Render);
    assert_eq!(cluster.held().len(), 1);
    cluster.endpoints(&[]);
    assert_eq!(content(&cluster.step()), "");
}

#[test]
fn an_emptied_service_is_refused_and_comes_back_by_itself() {
    let mut cluster = loaded(|_| {});
    let good = cluster.status();
    cluster.endpoints(&[]);
    cluster.write();
    assert_eq!(cluster.status().loaded, good.loaded);
    let reason = "service/web has no healthy endpoint left of 1, and guard.refuse_empty is set";
    assert_eq!(cluster.events, [format!("refused: its guard refuses the change: {reason} (changed by service/web)")]);
    assert_eq!(cluster.held(), [format!("Guard: {reason}")]);
    cluster.endpoints(&["web-0:21000"]);
    cluster.write();
    assert_eq!(cluster.status().problem, None);
    assert_eq!(cluster.plan(), Plan::default());
    let mut cluster = loaded(|spec| spec.guard.refuse_empty = false);
    cluster.endpoints(&[]);
    assert_eq!(content(&cluster.step()), "");
}

#[test]
fn a_guarded_service_stays_as_it_was_while_another_changes() {
    let blog = |cluster: &mut Cluster, state| {
        let web = cluster.view.endpoints[&name("web")].values().next().unwrap();
        let instance: InstanceId = "blog-0".parse().unwrap();
        let endpoint = observed::Endpoint { instance: instance.clone(), port: 8002, state, ..(**web).clone() };
        cluster.put(Record::Endpoint(name("blog"), instance, Box::new(endpoint)));
        cluster.put(Record::Service(name("blog"), observed::Service { cause: cluster.cause(), at: cluster.now }));
    };
    for min in [None, Some(1)] {
        let mut cluster = Cluster::new();
        let source = format!("{PORTS}{}", PORTS.replace("web", "blog"));
        cluster.template(&source, |spec| spec.guard.min.extend(min.map(|min| (name("blog"), min))));
        cluster.endpoints(&["web-0:21000"]);
        blog(&mut cluster, EndpointState::Passing);
        cluster.install_and_load();
        blog(&mut cluster, EndpointState::Failing);
        cluster.write();

        cluster.endpoints(&["web-1:21001"]);
        assert_eq!(content(&cluster.step()), "21001\n8002\n");
        cluster.install_and_load();
        cluster.write();
        assert!(cluster.held()[0].starts_with("Guard: service/blog has"), "{:?}", cluster.held());
        assert_eq!(cluster.plan().actions, []);
    }
}

#[test]
fn fewer_than_the_guard_asks_for_is_waited_for_at_first_and_refused_later() {
    let mut cluster = Cluster::new();
    cluster.template(PORTS, |spec| {
        spec.guard.min.insert(name("web"), 2);
    });
    cluster.endpoints(&["web-0:21000"]);
    assert_eq!(cluster.held(), ["Guard: service/web has 1 healthy endpoints, guard.min is 2"]);
    cluster.endpoints(&["web-0:21000", "web-1:21001"]);
    cluster.install_and_load();
    cluster.events.clear();
    cluster.endpoints(&["web-0:21000"]);
    cluster.write();
    assert_eq!(cluster.held(), ["Guard: service/web has 1 healthy endpoints, guard.min is 2"]);
    assert_eq!(cluster.events.len(), 1, "told once");
}

#[test]
fn files_that_cannot_be_written_are_tried_again_with_growing_waits() {
    let mut cluster = loaded(|_| {});
    cluster.endpoints(&["web-1:21001"]);
    let mut waits = Vec::new();
    for _ in 0..8 {
        cluster.act(failed(Stage::Write, "no space left on device"));
        let retry_at = cluster.plan().recheck_at.unwrap();
        waits.push(retry_at.since(cluster.now).as_secs());
        assert_eq!(cluster.held(), ["KnownBad: no space left on device"]);
        cluster.now = retry_at;
    }
    assert_eq!(waits, [1, 2, 4, 8, 16, 32, 60, 60]);
    assert_eq!(cluster.events.len(), 1, "told once");
    cluster.install_and_load();
}

#[test]
fn whoever_reads_the_files_is_told_once_it_can_hear() {
    let mut cluster = loaded(|_| {});
    cluster.endpoints(&["web-1:21001"]);
    cluster.act(Outcome::Installed);
    // One that was already running is signalled.
    let tell = |planned: &regrow_model::Planned| match &planned.action {
        Action::Load { tell, .. } => tell.clone(),
        other => panic!("a load, not {other:?}"),
    };
    let Tell::Signal { instances, signal, .. } = tell(&cluster.step()) else { panic!("a signal") };
    assert_eq!((instances, signal.as_str()), (vec![("proxy-0".parse().unwrap(), 1)], "USR2"));
    // One that was assigned after the swap has read the new files.
    cluster.later(10);
    cluster.reader("proxy-0", Phase::Running);
    assert_eq!(tell(&cluster.step()), Tell::Nobody);
    // With none there it waits for one to come, and goes on rendering for it.
    cluster.reader("proxy-0", Phase::Exited);
    assert_eq!(cluster.held(), [""; 0]);
    cluster.endpoints(&["web-2:21002"]);
    assert_eq!(content(&cluster.step()), "21002\n");
}

#[test]
fn a_reader_that_starts_during_the_swap_is_told_however_late_it_is_seen() {
    let mut cluster = loaded(|_| {});
    cluster.reader("proxy-0", Phase::Starting);
    cluster.later(10);
    cluster.endpoints(&["web-1:21001"]);
    cluster.act(Outcome::Installed);
    // Which files it has read is not known, and it cannot be told yet.
    assert_eq!(cluster.held(), [""; 0]);
    cluster.later(5_000);
    let id = "proxy-0".parse().unwrap();
    let seen = (*cluster.view.instances[&id].value).clone();
    let running = observed::Instance { phase: Phase::Running, since: cluster.now, ..seen };
    cluster.put(Record::Instance(id, Box::new(running)));
    // It may have no handler for the signal yet.
    assert_eq!(cluster.held(), [""; 0]);
    assert_eq!(cluster.plan().recheck_at, Some(cluster.now.after(Duration::from_secs(1))));
    cluster.later(1_000);
    let planned = cluster.step();
    assert_matches!(&planned.action, Action::Load { tell: Tell::Signal { .. }, .. }, "{planned:?}");
}

#[test]
fn a_node_without_readers_needs_no_telling_and_no_probe() {
    let mut cluster = Cluster::new();
    cluster.template(PORTS, |spec| {
        signalled(spec);
        spec.probe = serde_json::from_str(r#"{"tcp": "127.0.0.1:1"}"#).unwrap();
    });
    cluster.endpoints(&["web-0:21000"]);
    cluster.act(Outcome::Installed);
    let planned = cluster.step();
    assert_matches!(
        &planned.action,
        Action::Load { tell: Tell::Nobody, probe: None, .. },
        "no such group: {planned:?}"
    );
}

/// A cluster whose files are loaded by a HAProxy with a runtime socket.
fn haproxy(endpoints: &[&str], change: impl FnOnce(&mut regrow_model::spec::Template)) -> Cluster {
    const CONFIG: &str =
        "backend web\n{% for e in services.web %}  server {{ e.id }} {{ e.address }}:{{ e.port }}\n{% endfor %}";
    let mut cluster = Cluster::new();
    cluster.template(CONFIG, |spec| {
        spec.reload =
            serde_json::from_str(r#"{"group": "proxy", "signal": "USR2", "haproxy_socket": "run/proxy.sock"}"#)
                .unwrap();
        change(spec);
    });
    cluster.endpoints(endpoints);
    cluster.act(Outcome::Installed);
    cluster.later(2_000);
    cluster.reader("proxy-0", Phase::Running);
    cluster.act(told());
    cluster.later(5_000);
    cluster
}

/// What is sent to HAProxy's socket.
fn commands(planned: &regrow_model::Planned) -> String {
    let (Action::Disable { socket, commands, .. } | Action::Load { tell: Tell::Haproxy { socket, commands }, .. }) =
        &planned.action
    else {
        panic!("by the socket, not {:?}", planned.action)
    };
    assert_eq!(socket, "/srv/run/proxy.sock");
    commands.join("; ")
}

const THREE: [&str; 3] = ["web-0:21000", "web-1:21001", "web-2:21002"];
const WEB_2_RETURNS: &str = "set server web/web-2 addr 127.0.0.1 port 21002; set server web/web-2 state ready";

/// Shows that HAProxy is told of a server that leaves before anything is waited for, checked or installed, once.
#[test]
fn a_server_leaves_the_rotation_before_the_files_are_checked() {
    let mut cluster =
        haproxy(&THREE, |spec| spec.wait = serde_json::from_str(r#"{"min": "1s", "max": "2s"}"#).unwrap());
    cluster.endpoints(&THREE[..2]);
    let disable = cluster.act(told());
    assert_eq!((disable.action.verb(), commands(&disable).as_str()), ("disable", "set server web/web-2 state maint"));
    assert_eq!(cluster.held(), [""; 0], "the change settles");
    // Another one ends meanwhile.
    cluster.endpoints(&THREE[..1]);
    cluster.later(2_000);
    assert_eq!(commands(&cluster.act(told())), "set server web/web-1 state maint");
    assert_eq!(cluster.status().loaded.unwrap().inputs.healthy[&name("web")], 3, "whoever drains goes on waiting");
    cluster.install_and_load();
    assert_eq!((cluster.status().disabled_at, cluster.plan()), (None, Plan::default()));
}

/// Shows each way in which a change comes to nothing after HAProxy was told: it has the servers of the good files back.
#[test]
fn a_server_returns_when_the_files_without_it_are_not_loaded() {
    // Their check fails.
    let mut cluster = haproxy(&THREE, |_| {});
    cluster.endpoints(&THREE[..2]);
    cluster.act(told());
    cluster.act(failed(Stage::Check, "nonsense"));
    assert_eq!(commands(&cluster.act(told())), WEB_2_RETURNS);
    assert_eq!(cluster.held(), ["KnownBad: nonsense"], "the refusal stays known");
    cluster.endpoints(&THREE);
    cluster.write();
    assert_eq!(cluster.plan(), Plan::default());
    // It is healthy again before the files are rendered.
    let mut cluster = haproxy(&THREE, |_| {});
    cluster.endpoints(&THREE[..2]);
    cluster.act(told());
    cluster.endpoints(&THREE);
    cluster.write();
    assert_eq!(commands(&cluster.act(told())), WEB_2_RETURNS);
    assert_eq!(cluster.plan(), Plan::default());
    // The same, and the agent ended in between: nobody knows what HAProxy was told.
    cluster.endpoints(&THREE[..2]);
    let disable = cluster.act(told());
    cluster.endpoints(&THREE);
    template::forget(&mut cluster.view.local, &disable);
    cluster.write();
    assert_matches!(&cluster.act(told()).action, Action::Load { tell: Tell::Signal { .. }, .. });
    assert_eq!(cluster.plan(), Plan::default());
    // A guard refuses the change, because more has ended.
    let mut cluster = haproxy(&THREE, |spec| spec.guard.min = [(name("web"), 2)].into());
    cluster.endpoints(&THREE[..2]);
    cluster.act(told());
    cluster.endpoints(&THREE[..1]);
    cluster.write();
    assert_eq!(commands(&cluster.act(told())), WEB_2_RETURNS);
    assert_eq!(cluster.status().problem.unwrap().stage, Stage::Guard);
}

/// Shows what HAProxy is not told before the files: what a guard refuses, and what would leave a backend empty.
#[test]
fn a_server_stays_that_a_guard_keeps_or_that_is_the_last() {
    let mut cluster = haproxy(&THREE, |spec| spec.guard.min = [(name("web"), 3)].into());
    cluster.endpoints(&THREE[..2]);
    cluster.write();
    assert_eq!(cluster.held(), ["Guard: service/web has 2 healthy endpoints, guard.min is 3"]);
    let mut cluster = haproxy(&THREE[..1], |_| {});
    cluster.endpoints(&THREE[1..2]);
    assert_eq!(cluster.step().action.verb(), "install", "the new server comes first");
}

#[test]
fn a_change_of_servers_goes_through_the_socket_and_its_refusal_leads_to_a_reload() {
    let mut cluster = haproxy(&["web-0:21000", "web-1:21001"], |_| {});
    cluster.endpoints(&["web-0:21000"]);
    assert_eq!(commands(&cluster.act(told())), "set server web/web-1 state maint");
    cluster.act(Outcome::Installed);
    assert_eq!(commands(&cluster.act(told())), "set server web/web-1 state maint");
    cluster.endpoints(&["web-0:21000", "web-1:21005"]);
    cluster.act(Outcome::Installed);
    let load = cluster.act(failed(Stage::Reload, "No such server."));
    assert_eq!(commands(&load), "set server web/web-1 addr 127.0.0.1 port 21005; set server web/web-1 state ready");
    assert!(cluster.status().bad.is_empty(), "the set is not to blame");
    let load = cluster.act(told());
    assert_matches!(&load.action, Action::Load { tell: Tell::Signal { .. }, .. }, "{load:?}");
    assert_eq!(cluster.status().problem, None);
    // An agent that has started anew does not know what the process was told: it reloads.
    cluster.view.local = regrow_model::view::Local::default();
    cluster.endpoints(&["web-0:21000"]);
    cluster.act(Outcome::Installed);
    assert_matches!(&cluster.step().action, Action::Load { tell: Tell::Signal { .. }, .. });
}

#[test]
fn a_good_set_that_cannot_be_put_back_is_tried_again_and_a_newer_one_may_overtake_it() {
    let mut cluster = loaded(|_| {});
    cluster.endpoints(&["web-1:21001"]);
    cluster.act(Outcome::Installed);
    cluster.act(failed(Stage::Reload, "exit code 1"));
    assert_eq!(cluster.act(failed(Stage::Reload, "still broken")).action.verb(), "restore");
    let retry_at = cluster.status().problem.unwrap().retry_at;
    assert!(retry_at > cluster.now);
    assert_eq!(cluster.held(), ["KnownBad: exit code 1"]);
    let mut waited = Cluster { now: retry_at, view: cluster.view.clone(), events: Vec::new() };
    assert_eq!(waited.act(told()).action.verb(), "restore");
    cluster.endpoints(&["web-2:21002"]);
    cluster.install_and_load();
    let status = cluster.status();
    assert_eq!((status.problem, status.bad.len()), (None, 1));
}

#[test]
fn a_good_set_that_was_never_read_and_cannot_be_put_back_gives_way_to_the_newest() {
    let mut cluster = loaded(|_| {});
    cluster.endpoints(&["web-1:21001"]);
    let install = cluster.step();
    // Its outcome is lost: nobody knows what is in place, and the last good set is to go back.
    template::forget(&mut cluster.view.local, &install);
    assert_eq!(cluster.act(failed(Stage::Reload, "never heard of it")).action.verb(), "restore");
    let problem = cluster.status().problem.unwrap();
    assert_eq!((problem.stage, problem.reason.as_str()), (Stage::Reload, "never heard of it"));
    cluster.install_and_load();
    let status = cluster.status();
    assert_eq!((status.written.unwrap().digest, status.problem), (status.loaded.unwrap().digest, None));
}

#[test]
fn a_first_set_that_does_not_load_has_nothing_to_go_back_to_and_is_loaded_again() {
    let mut cluster = Cluster::new();
    cluster.template(PORTS, |spec| spec.reload = serde_json::from_str(r#"{"command": ["true"]}"#).unwrap());
    cluster.endpoints(&["web-0:21000"]);
    cluster.act(Outcome::Installed);
    cluster.act(failed(Stage::Reload, "exit code 1"));
    assert_eq!(cluster.held(), ["KnownBad: exit code 1"]);
    cluster.now = cluster.plan().recheck_at.unwrap();
    assert_eq!(cluster.act(told()).action.verb(), "load");
    assert_eq!(cluster.status().problem, None);
}

/// Files that were there before the first set are the last good set, until one is loaded.
#[test]
fn what_was_there_before_returns_when_the_first_set_does_not_load() {
    let mut cluster = Cluster::new();
    cluster.template(PORTS, |spec| spec.reload = serde_json::from_str(r#"{"command": ["true"]}"#).unwrap());
    cluster.endpoints(&["web-0:21000"]);
    let before = regrow_model::Digest::of([b"before".as_slice()]);
    let replaced = || Outcome::Replaced { before, folder: "/data/before".to_owned() };
    cluster.act(replaced());
    cluster.act(failed(Stage::Reload, "exit code 1"));
    // The program that would not take the new files cannot be told of the old ones either.
    let back = cluster.act(failed(Stage::Reload, "exit code 1"));
    assert_matches!(&back.action, Action::Restore { digest, .. } if *digest == before, "at once: {back:?}");
    assert_eq!(cluster.held(), ["KnownBad: exit code 1"], "it stays");
    assert!(cluster.events[0].ends_with("; the previous files are saved in /data/before"), "{:?}", cluster.events);
    assert!(cluster.events[2].starts_with("restored: back to the original files"), "{:?}", cluster.events);
    cluster.now = cluster.plan().recheck_at.unwrap();
    cluster.act(replaced());
    cluster.act(told());
    let status = cluster.status();
    assert_eq!((status.problem, status.written.unwrap().digest), (None, status.loaded.unwrap().digest));
    assert_eq!(status.before.unwrap().folder, "/data/before", "it is kept, and known to be");
}

/// HAProxy lets go of its ports each time that it tries a file that it then refuses.
#[test]
fn a_refused_reload_is_tried_again_after_minutes_or_with_other_files() {
    for (reload, waits) in [
        (r#"{"group": "proxy", "signal": "USR2"}"#, [120, 240, 480, 480]),
        (r#"{"command": ["true"]}"#, [10, 40, 160, 480]),
    ] {
        let mut cluster = loaded(|spec| spec.reload = serde_json::from_str(reload).unwrap());
        cluster.endpoints(&["web-0:21000", "web-1:21001"]);
        for wait in waits {
            cluster.act(Outcome::Installed);
            cluster.act(failed(Stage::Reload, "the old worker still answers"));
            assert_eq!(cluster.act(told()).action.verb(), "restore");
            assert!(cluster.events.last().unwrap().contains(&format!("again in {wait} s")), "{:?}", cluster.events);
            assert_eq!(cluster.held(), ["KnownBad: the old worker still answers"]);
            let again = cluster.plan().recheck_at.unwrap();
            assert_eq!(again.since(cluster.now).as_secs(), wait, "{reload}");
            cluster.now = again;
        }
        cluster.act(Outcome::Installed);
        cluster.act(failed(Stage::Reload, "the old worker still answers"));
        cluster.act(told());
        cluster.endpoints(&["web-0:21000"]);
        cluster.endpoints(&["web-0:21000", "web-2:21002"]);
        cluster.later(2_000);
        cluster.install_and_load();
    }
}

/// A program that starts anew for a reload misses the next one, and nothing says so.
#[test]
fn reloads_that_nobody_confirms_are_apart() {
    let mut cluster = Cluster::new();
    cluster.template(PORTS, |spec| spec.reload = serde_json::from_str(r#"{"command": ["true"]}"#).unwrap());
    cluster.endpoints(&["web-0:21000"]);
    cluster.install_and_load();
    cluster.later(60);
    cluster.endpoints(&["web-1:21001"]);
    cluster.act(Outcome::Installed);
    assert_eq!(cluster.held(), [""; 0]);
    assert_eq!(cluster.plan().recheck_at.unwrap().since(cluster.now).as_millis(), 1_440);
    cluster.later(1_000);
    cluster.endpoints(&["web-2:21002"]);
    assert_eq!(content(&cluster.act(Outcome::Installed)), "21002\n", "what waits is kept fresh");
    cluster.later(440);
    assert_eq!(cluster.act(told()).action.verb(), "load");
}

#[test]
fn a_template_waits_for_its_keys_and_only_for_those_that_it_reads() {
    let mut cluster = Cluster::new();
    cluster.template("{{ getv('/app/port', '80') }}", |spec| spec.keys = vec!["/app".to_owned()]);
    cluster.view.local.unread.insert("/app".to_owned());
    assert_eq!(cluster.held(), ["After: the keys under /app have not been read from the store yet"]);
    cluster.key("/app/port", Some("81"));
    cluster.view.local.unread.clear();
    assert_eq!(content(&cluster.step()), "81");
    cluster.install_and_load();
    cluster.key("/app/other", Some("1"));
    assert_eq!(cluster.plan(), Plan::default(), "a key that it does not read is no change of it");
    cluster.key("/app/port", None);
    assert_eq!(content(&cluster.step()), "80");
}

#[test]
fn a_crash_between_any_two_actions_converges() {
    // In place and not loaded: it is loaded, whatever came in between.
    let mut cluster = Cluster::new();
    cluster.template(PORTS, |_| {});
    cluster.endpoints(&["web-0:21000"]);
    let install = cluster.act(Outcome::Installed);
    // What is in place is known from the disk.
    let written = std::mem::take(&mut cluster.view.local.written);
    cluster.view.local = regrow_model::view::Local { written, ..Default::default() };
    cluster.later(60_000);
    let load = cluster.act(told());
    assert_eq!(load.action.verb(), "load");
    // An outcome that comes late, of a set that is no longer in place, changes nothing.
    cluster.endpoints(&["web-1:21001"]);
    cluster.install_and_load();
    let before = cluster.status();
    cluster.come_of(&load, &failed(Stage::Probe, "late"));
    assert_eq!(cluster.status(), before);
    // The install was done and its outcome lost: it is done again, and is idempotent.
    cluster.view.template_status.clear();
    let again = cluster.step();
    assert_eq!(again.action.verb(), "install");
    assert_ne!(again.action, install.action);
}

#[test]
fn a_halt_stops_everything_and_a_template_that_left_is_forgotten() {
    let mut cluster = loaded(|_| {});
    cluster.endpoints(&["web-1:21001"]);
    let halt = desired::Halt { cause: cluster.cause(), at: cluster.now };
    cluster.put(Record::Halt(halt));
    assert_eq!(cluster.plan(), Plan::default());
    cluster.view.delete(&Key::Halt);
    let planned = cluster.step();
    cluster.view.delete(&Key::DesiredTemplate(name("web")));
    cluster.come_of(&planned, &Outcome::Installed);
    cluster.write();
    assert!(cluster.view.template_status.is_empty());
    assert_eq!(cluster.plan(), Plan::default());
}

#[test]
fn bad_sets_are_remembered_up_to_a_number() {
    let mut cluster = loaded(|_| {});
    for port in 0..40 {
        cluster.endpoints(&[&format!("web-1:{}", 22_000 + port)]);
        cluster.act(failed(Stage::Check, &"x".repeat(10_000)));
    }
    let status = cluster.status();
    assert_eq!(status.bad.len(), limits::BAD_VERSIONS_KEPT);
    assert_eq!(status.problem.unwrap().reason.len(), limits::OUTPUT_BYTES_MAX);
}
