//! Two hosts, each with its own Docker, and no registry.

use super::engine::Engine;
use super::{assert_has, containers};
use crate::support::hosts::Hosts;
use crate::support::needs::DOCKER;
use crate::support::{Cluster, until};
use regrow_testing::{full, needs};

const SPEC: &str = "cluster: shop
services:
  web: {checks: [{http: /healthz}]}
groups:
  web: {service: web, size: 2, provider: docker, image: 'shop-web:1', port: 8000}
";

fn start_agent(engine: &Engine, agent: &mut Cluster, host: u8) {
    let at = format!("10.77.0.{host}");
    let store = if host == 1 { "--etcd 10.77.0.1:2379" } else { "--store http://10.77.0.1:2379" };
    let flags = format!("--node n{host} --address {at} --gossip {at}:7946 --http {at}:8500 --insecure {store}");
    engine.start_agent(agent, &flags.split(' ').collect::<Vec<_>>());
}

mod long {
    use super::*;

    /// Images are pushed by layer, an update waits for them, and a host that fails is replaced and leaves nothing behind.
    #[test]
    fn a_host_fails_and_returns() {
        needs!(DOCKER, "curl");
        let hosts = Hosts::make(2);
        let (first, mut second) = (Engine::new(&hosts, 1).with_base_image(), Engine::new(&hosts, 2));
        let (mut n1, mut n2) = (Cluster::empty(), Cluster::empty());
        start_agent(&first, &mut n1, 1);
        start_agent(&second, &mut n2, 2);
        n1.until_status("both are there", |status| status["nodes"].as_array().is_some_and(|nodes| nodes.len() == 2));
        let push = |image: &str| {
            first.sh(&format!(
                "'{}' --data {} image push {image}",
                crate::support::program(),
                n1.path("data").display()
            ))
        };
        let until_spread = |on_first: usize, on_second: usize| {
            n1.until_status("the instances are where they should be", |status| {
                containers(status, "web", "n1").len() == on_first && containers(status, "web", "n2").len() == on_second
            });
        };
        first.build("shop-web:1", "");
        assert_has(&push("shop-web:1"), "n1: has all layers\nn2: sent 2 of 2 layers");
        n1.write("regrow.yaml", SPEC);
        n1.ok(&["apply", "--wait", "60s"]);
        until_spread(1, 1);
        assert_eq!(second.sh("docker ps --format '{{.Ports}}'"), "10.77.0.2:20000->8000/tcp");
        assert_has(&first.sh("curl -sS 10.77.0.2:20000"), "hello from web-");

        // The agent that is asked does not have the image itself.
        let before = (first.containers(), second.containers());
        first.build("shop-web:2", "RUN touch /two");
        n2.write("regrow.yaml", &SPEC.replace("web:1", "web:2"));
        n2.ok(&["apply"]);
        n1.until_shown(&["status"], "regrow image push shop-web:2");
        assert_eq!((first.containers(), second.containers()), before, "nothing stops before every node has the image");
        assert_has(&push("shop-web:2"), "n2: sent 1 of 3 layers");
        n2.ok(&["apply", "--wait", "60s"]);
        second.sh("docker exec $(docker ps -q) test -e /two");

        // A tag that moves changes nothing, and `apply` says so.
        let warnings = || {
            serde_json::from_str::<serde_json::Value>(&n1.ok(&["apply", "--json"])).expect("JSON")["warnings"]
                .to_string()
        };
        n1.write("regrow.yaml", &n2.read("regrow.yaml"));
        let built = first.sh("docker image inspect --format '{{.Id}}' shop-web:2");
        assert_eq!(warnings(), "null");
        first.sh("docker tag shop-web:1 shop-web:2");
        assert_has(&warnings(), "`regrow group replace web --pull`");
        first.sh(&format!("docker tag {built} shop-web:2"));

        n1.ok(&["prune", "--yes"]);
        assert_eq!(second.sh("docker images --format '{{.Tag}}'"), "2");
        first.sh("docker inspect shop-web:1");

        // Its container runs on, and must not serve when the host is back.
        let leftover = second.containers().remove(0);
        hosts.cut(2);
        until_spread(2, 0);
        hosts.mend(2);
        until("the leftover is removed", || {
            assert!(!n1.status().to_string().contains(&leftover));
            (!second.containers().contains(&leftover)).then_some(())
        });
        n1.until_healthy();
        n1.ok(&["group", "scale", "web", "3", "--wait", "60s"]);
        until_spread(2, 1);

        // Docker itself starts nothing after a reboot.
        let leftover = second.containers().remove(0);
        second.power_off();
        n2.agent_is_gone();
        until_spread(3, 0);
        second.start(&[]);
        assert_eq!(second.sh("docker ps -q"), "");
        start_agent(&second, &mut n2, 2);
        until("the leftover is removed", || (!second.containers().contains(&leftover)).then_some(()));
        if full() {
            // Instances move to a node after 30 s, and away from one whose Docker stops.
            until_spread(2, 1);
            second.stop();
            until_spread(3, 0);
        }
    }
}
