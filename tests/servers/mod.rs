//! Servers as people rent them, with systemd, sshd and a firewall, and the release that they get. Each script says at its top what it shows.

use crate::support::needs::{SCRIPT, SSHD};
use crate::support::script;
use regrow_testing::Need::{self, All, Installed, Program};
use regrow_testing::{installed, needs};

const RELEASE: Need = All(&[Program("dpkg-deb"), Program("rpmbuild"), Program("strip"), Installed("programs")]);
const SERVERS: Need = All(&[
    SCRIPT,
    SSHD,
    RELEASE,
    Program("dpkg-scanpackages"),
    Program("nft"),
    Program("systemd-nspawn"),
    Installed("debian-12"),
    Installed("debian-13"),
]);

fn run(name: &str, host_count: u8) {
    let [all, channel, wheels] = ["", "database-channel", "build-wheels"].map(installed);
    let variables = [("INSTALLED", all.as_os_str()), ("CHANNEL", channel.as_os_str()), ("WHEELS", wheels.as_os_str())];
    script::run(&format!("servers/{name}"), host_count, &[], &variables);
}

mod long {
    use super::*;

    #[test]
    fn the_commands_of_the_readme_work_on_mixed_servers() {
        needs!(SERVERS, "pebble", Installed("database-channel"), Installed("build-wheels"));
        run("readme.sh", 5);
    }

    #[test]
    fn failures_are_named_and_the_same_command_finishes() {
        needs!(SERVERS);
        run("failures.sh", 5);
    }

    #[test]
    fn firewalls_follow_the_nodes() {
        needs!(SERVERS, "script");
        run("firewalls.sh", 5);
    }

    #[test]
    fn nodes_move_to_new_addresses() {
        needs!(SERVERS, "conntrack", Installed("database-channel"));
        run("moves.sh", 5);
    }

    #[test]
    fn the_install_script_and_the_package_run_the_example() {
        needs!(SERVERS);
        run("install.sh", 3);
    }

    #[test]
    #[ignore = "make soak: it compiles Regrow"]
    fn cargo_installs_from_git() {
        needs!(SCRIPT, "git", "haproxy");
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/servers/cargo_install.sh");
        let status = std::process::Command::new("bash").arg(script).status().expect("bash runs");
        assert!(status.success(), "{status}");
    }

    /// nextest runs `packaging/dist.sh` first.
    #[test]
    #[ignore = "make soak: it compiles Regrow three times"]
    fn an_arm64_server_joins_an_x86_cluster() {
        needs!(SERVERS, Installed("qemu-user"));
        let release = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/dist");
        script::run(
            "servers/arm64.sh",
            4,
            &[],
            &[("INSTALLED", installed("").as_os_str()), ("DIST", release.as_ref())],
        );
    }
}
