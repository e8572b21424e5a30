//! The page `jobs` of the guide: its example is true.

use crate::support::{Cluster, guide};
use regrow_testing::needs;
use std::path::Path;

/// Shows that what the page says of jobs is what happens.
#[test]
fn the_page_is_true() {
    needs!("python3");
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/toolbox/jobs.md");
    let page = std::fs::read_to_string(page).expect("the page");
    let first = |of: &str| page.split(of).nth(1).and_then(|rest| rest.split("```").next()).expect("an example");
    let cluster = Cluster::empty();
    cluster.write("regrow.yaml", first("```yaml\n"));
    cluster.write("greet.sh", first("```sh\n"));
    guide::run("toolbox/jobs.md", |shell| {
        shell.current_dir(cluster.folder.path()).env("REGROW_DATA", cluster.path("data"));
        for door in ["HTTP", "ETCD", "GOSSIP", "RPC"] {
            shell.env(format!("REGROW_{door}"), "off");
        }
    });
}
