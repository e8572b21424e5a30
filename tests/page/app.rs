//! The page of an app, in Chromium. Each script says at its top what it shows.

use crate::network::PRIVATE;
use crate::support::needs::{SCRIPT, SSHD};
use crate::support::script::run;
use regrow_testing::Need::{self, All, Installed, Package, Program};
use regrow_testing::{installed, needs};

const BROWSER: Need =
    All(&[SCRIPT, Package("python3-selenium"), Program("chromedriver"), Program("chromium"), Program("haproxy")]);
const ONE_NODE: Need = All(&[BROWSER, Installed("restic"), Program("iptables")]);

#[test]
fn a_user_runs_an_app_from_its_page() {
    needs!(ONE_NODE, "setpriv");
    run("page/everyday.sh", 1, &["restic"], &[]);
}

mod long {
    use super::*;

    #[test]
    fn every_page_fits_a_phone_and_passes_axe() {
        needs!(ONE_NODE, Installed("axe"));
        run("page/looks.sh", 1, &["restic"], &[("AXE", installed("axe").as_os_str())]);
    }

    #[test]
    fn mishaps_are_shown_or_outlasted() {
        needs!(ONE_NODE);
        run("page/mishaps.sh", 1, &["restic"], &[]);
    }

    #[test]
    fn open_pages_follow_the_changes_of_others() {
        needs!(ONE_NODE);
        run("page/open_pages.sh", 1, &["restic"], &[]);
    }

    #[test]
    fn builds_and_databases_through_ssh() {
        needs!(
            BROWSER,
            SSHD,
            PRIVATE,
            "etcd",
            "strip",
            Package("postgresql"),
            Installed("axe"),
            Installed("database-channel")
        );
        let [axe, channel] = ["axe", "database-channel"].map(installed);
        run("page/over_ssh.sh", 5, &[], &[("AXE", axe.as_os_str()), ("CHANNEL", channel.as_os_str())]);
    }
}
