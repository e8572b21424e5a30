//! Deploys from real git servers. Each test is a script in this folder, which says at its top what it shows.

use crate::support;
use crate::support::hosts::Hosts;
use crate::support::needs::{NAMESPACES, SCRIPT, SSHD};
use crate::support::script::run;
use crate::support::{Cluster, guide};
use regrow_testing::needs;

#[test]
fn a_real_gitea() {
    needs!(SCRIPT, Installed("gitea"), "busybox", "git");
    run("deploy/gitea.sh", 1, &["gitea"], &[]);
}

#[test]
fn secrets_and_signatures() {
    needs!(SCRIPT, Installed("sops"), "age", "busybox", "git", "gpg", "openssl", "ssh");
    run("deploy/trust.sh", 2, &["sops"], &[]);
}

#[test]
fn secrets_of_the_cluster() {
    needs!(SCRIPT, "busybox", "git");
    run("deploy/secrets.sh", 1, &[], &[]);
}

#[test]
fn routes_from_a_commit() {
    needs!(SCRIPT, "git", "haproxy");
    run("deploy/routes.sh", 2, &[], &[]);
}

#[test]
fn branches_get_previews() {
    needs!(SCRIPT, "busybox", "git", "haproxy");
    run("deploy/previews.sh", 1, &[], &[]);
}

/// Shows that the guide leads from an empty repository to a running service.
#[test]
fn the_page_is_true() {
    needs!(NAMESPACES, "curl", "git", "python3");
    let (mut agent, hosts) = (Cluster::empty(), Hosts::make(1));
    agent.start_on(&hosts, 1, &["agent", "--node", "n1"]);
    support::until("the agent answers", || agent.try_status());
    agent.write("gitconfig", "[user]\nname = ops\nemail = ops@example.com\n");
    for example in guide::examples("guide/git.md") {
        let script = format!("regrow() {{ \"$0\" --data data \"$@\"; }}; exec 2>&1\n{}", example.command);
        let mut shell = hosts.command(1, "sh");
        shell.args(["-c", &script, support::program()]).current_dir(agent.path(""));
        shell.env("GIT_CONFIG_GLOBAL", agent.path("gitconfig")).env("no_proxy", "*");
        example.check("guide/git.md", &String::from_utf8_lossy(&shell.output().expect("sh runs").stdout));
    }
}

mod long {
    use super::*;

    #[test]
    fn commits_over_ssh_with_github() {
        needs!(SCRIPT, SSHD, "busybox", "etcdctl", "git", "haproxy", "iptables");
        run("deploy/commits.sh", 2, &[], &[("TRANSPORT", "ssh".as_ref()), ("FORGE", "github".as_ref())]);
    }

    #[test]
    fn commits_over_http_with_gitlab() {
        needs!(SCRIPT, "busybox", "etcdctl", "git", "haproxy", "iptables");
        run("deploy/commits.sh", 2, &[], &[("TRANSPORT", "http".as_ref()), ("FORGE", "gitlab".as_ref())]);
    }

    #[test]
    fn commits_are_built() {
        needs!(SCRIPT, "age", "git", "node", "npm");
        run("deploy/builds.sh", 1, &[], &[]);
    }

    #[test]
    fn nodes_kills_and_full_disks() {
        needs!(SCRIPT, "busybox", "etcdctl", "git");
        run("deploy/nodes.sh", 2, &[], &[]);
    }
}
