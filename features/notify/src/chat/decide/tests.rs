//! Shows how lines are read, who may give them where, and when a button is valid.

use super::*;
use regrow_model::spec::Chat;
use regrow_model::{Digest, Time};
use regrow_scheduler::world::{World, name};
use serde_json::{Value, json};
use std::assert_matches;

fn cluster() -> (Chat, World) {
    let mut world = World::web(json!({}));
    world.governor(json!({}));
    world.job("codeupdate", codeupdate("update"));
    world.job("status", json!({"parameters": {"env": {"type": "list"}}, "exec": {"command": ["true"]}}));
    let parameters = json!({"env": {}, "host": {"type": "host"}, "module": {}, "args": {"default": ""}});
    world.job("adhoc", json!({"parameters": parameters, "adhoc": {"module": "${module}", "args": "${args}"}}));
    let chat = json!({
        "slack": {"token": {"env": "T"}},
        "users": {
            "UANN": {"name": "ann", "role": "operator"},
            "UBOB": {"name": "bob", "role": "reader"},
            "UDEV": {"name": "dev", "role": "operator", "environments": ["dev"], "jobs": ["codeupdate", "status"]},
        },
        "channels": {"COPS": {}, "CDEV": {"environments": ["dev"]}, "direct": {"environments": []}},
        "jobs": {
            "codeupdate": {"arguments": ["tag", "env"]},
            "adhoc": {"arguments": ["env", "host", "module"], "rest": "args"},
        },
    });
    (serde_json::from_value(chat).expect("settings"), world)
}

fn codeupdate(program: &str) -> Value {
    json!({"parameters": {"tag": {}, "env": {"default": "prod"}}, "exec": {"command": [program]}})
}

fn from(user: &str, channel: &str) -> Request {
    let input = Input::Text(String::new());
    Request { id: Digest::of([]), at: Time(0), user: user.into(), channel: channel.into(), thread: None, input }
}

#[track_caller]
fn check(user: &str, channel: &str, text: &str, expected: &str) {
    let (chat, world) = cluster();
    let result = match authorize(&chat, &world.view, &from(user, channel), &slack::as_typed(text), Time(0)) {
        Ok(Command::Change(Change::Run(_, answers))) => {
            answers.iter().map(|(name, value)| format!("{name}={value} ")).collect()
        }
        Ok(Command::Explain(object)) => object.to_string(),
        Ok(command) => format!("{command:?}"),
        Err(refusal) => refusal.to_string(),
    };
    assert!(result.starts_with(expected), "{text}: {result}");
}

#[test]
fn lines_are_read_as_people_type_them() {
    for (text, expected) in [
        ("", "Help"),
        ("Status", "Status"),
        ("explain web", "group/web"),
        ("explain node/n1", "node/n1"),
        ("scale web -1", "usage: `scale <group> <size>`"),
        ("`codeupdate\u{a0}api  dev`", r#"env="dev" tag="api""#),
        ("codeupdate env=dev “two words”", r#"env="dev" tag="two words""#),
        ("codeupdate", "the parameter `tag` is missing; usage: `codeupdate <tag> [<env>]`"),
        ("codeupdate api dev env=prod", "the parameter `env` is given twice"),
        ("codeupdate api dev now", "`now` is not expected"),
        ("codeupdate 'api", "a quote is not closed"),
        ("adhoc dev <http://web1.example|web1.example> ping", r#"args="" env="dev" host="web1.example" module="ping""#),
        (
            "adhoc dev all shell echo ‘a  b’ &amp;&amp; cat &lt;x &gt;y &amp;lt;",
            r#"args="echo 'a  b' && cat <x >y &lt;""#,
        ),
        ("adhoc dev all uri url=<https://a.example/?x&amp;y>", r#"args="url=https://a.example/?x&y""#),
        ("adhoc dev all shell ```df -h```", r#"args="df -h""#),
        ("`adhoc dev all shell echo `date``", r#"args="echo `date`""#),
        ("adhoc dev all shell “df -h”", r#"args="df -h""#),
        ("adhoc dev all wait_for host=db env=prod", r#"args="host=db env=prod" env="dev" host="all""#),
        ("reboot", "there is no command or job `reboot`"),
        (&format!("adhoc dev all shell rm /{}", "ä".repeat(9_000)), "a command may have 1000 bytes"),
    ] {
        check("UANN", "COPS", text, expected);
    }
}

#[test]
fn roles_and_limits_are_applied_with_their_reasons() {
    for (user, channel, text, expected) in [
        ("UEVE", "COPS", "codeupdate", "user UEVE has no role"),
        ("UANN", "CRANDOM", "status", "commands are not accepted here"),
        ("UBOB", "DBOB", "status", "Status"),
        ("UBOB", "COPS", "pause", "person/bob (reader) may not change objects of the kind cluster"),
        ("UBOB", "COPS", "codeupdate api", "person/bob (reader) may not change objects of the kind job"),
        ("UDEV", "CDEV", "codeupdate api dev", r#"env="dev""#),
        ("UDEV", "COPS", "codeupdate api", "the environment `prod` is not allowed for dev; allowed: dev"),
        ("UDEV", "COPS", "run status env=dev,prod", "the environment `prod` is not allowed"),
        ("UDEV", "COPS", "run status env=", "the environment `` is not allowed"),
        ("UDEV", "COPS", "scale web 0", "the environment `shop` is not allowed for dev"),
        ("UDEV", "COPS", "adhoc dev all ping", "the job `adhoc` is not allowed for dev; allowed: codeupdate, status"),
        ("UANN", "CDEV", "codeupdate api prod", "the environment `prod` is not allowed for this channel"),
        ("UANN", "DANN", "resume", "the environment `shop` is not allowed for this channel; allowed: none"),
    ] {
        check(user, channel, text, expected);
    }
    let (chat, world) = cluster();
    assert_eq!(authorize(&chat, &world.view, &from("UANN", "COPS"), "pause", Time(600_001)), Err(Refusal::Late));
}

#[test]
fn a_button_needs_both_roles_the_same_plan_and_time() {
    let (mut chat, mut world) = cluster();
    let change = Change::Run(name("codeupdate"), serde_json::from_value(json!({"env": "dev", "tag": "api"})).unwrap());
    let plan = Preview::of(&change, &world.view, Vec::new()).expect("a plan").digest;
    let proposal =
        Proposal { request: from("UDEV", "COPS"), line: "codeupdate api dev".into(), plan, expires: Time(9) };
    let click = |chat: &Chat, world: &World, user, now| {
        let change = proposal.authorize(chat, &world.view, &from(user, "COPS"), Time(now))?;
        proposal.check(&Preview::of(&change, &world.view, Vec::new())?)
    };
    assert_eq!(click(&chat, &world, "UANN", 8), Ok(()));
    assert_eq!(click(&chat, &world, "UANN", 9), Err(Refusal::Expired));
    assert_matches!(click(&chat, &world, "UBOB", 8), Err(Refusal::Role(_)));
    world.job("codeupdate", codeupdate("erase"));
    assert_eq!(click(&chat, &world, "UANN", 8), Err(Refusal::Stale));
    chat.users.remove("UDEV");
    assert_eq!(click(&chat, &world, "UANN", 8), Err(Refusal::User("UDEV".into())));
}

#[test]
fn only_new_messages_of_people_to_the_app_are_commands() {
    for (key, value, is_command) in [
        ("text", json!("<@UBOT>: pause"), true),
        ("text", json!("never type <@UBOT> pause"), false),
        ("bot_id", json!("B1"), false),
        ("edited", json!({"ts": "2.0"}), false),
        ("type", json!("message"), false),
    ] {
        let mut event =
            json!({"type": "app_mention", "text": "<@UBOT> pause", "user": "U", "channel": "C", "ts": "1.5"});
        event[key] = value;
        let request = slack::request(&json!({"type": "event_callback", "event": event}), Time(0));
        assert_eq!(request.map(|it| it.input), is_command.then(|| Input::Text("pause".into())), "{event}");
    }
}

#[test]
fn a_message_to_a_colleague_is_no_command() {
    for (text, is_command) in [("<@UAPP> pause", true), ("<@UBOB> pause it with <@UAPP>", false)] {
        let event = json!({"type": "app_mention", "text": text, "user": "UANN", "channel": "COPS", "ts": "1.1"});
        let payload =
            json!({"type": "event_callback", "event": event, "authorizations": [{"is_bot": true, "user_id": "UAPP"}]});
        assert_eq!(slack::request(&payload, Time(0)).is_some(), is_command, "{text}");
    }
}
