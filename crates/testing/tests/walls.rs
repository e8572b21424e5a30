//! The walls of the house: which crate may know which, and that pure crates touch nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The core, from the bottom up. A crate may depend on those of earlier rows only.
const CORE: [&[&str]; 11] = [
    &["backoff", "text", "testing"],
    &["model", "sys"],
    &["detect", "gossip", "http", "redis-client", "render", "spec", "store"],
    &["plan"],
    &["scheduler"],
    // The folder `planner` of each feature that has one. Cargo refuses a circle among them.
    &[PLANNERS],
    &["control", "encryption"],
    &["api", "aws", "node", "queue"],
    &["client"],
    &["agent", "build"],
    // They stand above the features: the binary lists them, and the simulator also runs the decisions of `app` and `notify`.
    &["regrow", "sim"],
];

const PLANNERS: &str = "planners";

/// The features that a feature may depend on. A new edge is a design decision.
const FEATURE_EDGES: [(&str, &[&str]); 10] = [
    ("app", &["compose", "logs"]),
    ("backup", &["programs"]),
    ("cluster", &["backup"]),
    ("database", &["app", "backup", "programs", "redis", "shell"]),
    ("ec2", &["cluster", "jobs"]),
    ("git", &["app"]),
    ("jobs", &["hosts", "logs"]),
    ("notify", &["jobs"]),
    ("page", &["access", "app", "backup", "database", "jobs", "logs", "proxy", "shell"]),
    ("proxy", &["network"]),
];

/// Crates that read no clock, no randomness, no environment, no file and no socket.
const PURE: [&str; 10] =
    ["backoff", "detect", "model", "spec", "render", "gossip", "plan", "scheduler", "control", "compose"];

/// What a pure crate's sources may not name, and why.
const BANNED: [(&str, &str); 15] = [
    ("std::fs", "files"),
    ("std::net::Tcp", "sockets"),
    ("std::net::Udp", "sockets"),
    ("std::env", "the environment"),
    ("std::process::", "processes"),
    ("std::thread", "threads"),
    ("std::io::std", "standard streams"),
    ("SystemTime", "the clock"),
    ("Instant", "the clock"),
    ("HashMap", "unordered maps"),
    ("HashSet", "unordered maps"),
    ("tokio::", "the runtime"),
    ("getrandom", "randomness"),
    ("regrow_text::read", "files"),
    ("regrow_text::pem", "files"),
];

/// Sources with a `read_to_string`: of files that the kernel or Regrow itself writes, and of what programs say. What people
/// save is read through `text`, which knows byte-order marks and other encodings.
const READS_OWN_FILES: [&str; 24] = [
    "crates/agent/src/address_monitor.rs",
    "crates/agent/src/folder.rs",
    "crates/agent/src/hangup.rs",
    "crates/agent/src/requests.rs",
    "crates/agent/src/store_location.rs",
    "crates/node/src/doctor/resources.rs",
    "crates/node/src/doctor/system.rs",
    "crates/node/src/haproxy.rs",
    "crates/node/src/port.rs",
    "crates/node/src/proc.rs",
    "crates/node/src/provider/docker/stop.rs",
    "crates/node/src/provider/process/record.rs",
    "crates/node/src/sandbox/share.rs",
    "crates/node/src/shim/cgroup.rs",
    "crates/regrow/src/cli/full/redis/launch.rs",
    "crates/store/src/disk/real.rs",
    "features/app/src/client/edit_watcher.rs",
    "features/app/src/client/folder_list.rs",
    "features/backup/src/client/restic.rs",
    "features/database/src/manager/postgres/hang.rs",
    "features/database/src/manager/postgres/transfer.rs",
    "features/etcd-api/src/cli/store/relocate.rs",
    "features/etcd-api/src/cli/store/restore.rs",
    "features/proxy/src/client/haproxy/old_workers.rs",
];

/// Crates that a pure crate may not depend on.
const BANNED_CRATES: [&str; 8] = ["tokio", "rand", "getrandom", "hyper", "axum", "rustix", "nix", "mio"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the workspace").to_path_buf()
}

/// The names of the crates in `crates` or `features`.
fn names(folder: &str) -> BTreeSet<String> {
    let paths = std::fs::read_dir(root().join(folder)).expect("a folder").map(|entry| entry.expect("an entry").path());
    paths
        .filter(|path| path.is_dir())
        .map(|path| path.file_name().expect("a name").to_string_lossy().into_owned())
        .collect()
}

fn folder(krate: &str) -> PathBuf {
    match krate.strip_suffix("-planner") {
        Some(feature) => root().join("features").join(feature).join("planner"),
        None if names("features").contains(krate) => root().join("features").join(krate),
        None => root().join("crates").join(krate),
    }
}

fn planners() -> BTreeSet<String> {
    let candidates = names("features").into_iter().map(|feature| format!("{feature}-planner"));
    candidates.filter(|planner| folder(planner).exists()).collect()
}

fn is_pure(krate: &str) -> bool {
    PURE.contains(&krate) || krate.ends_with("-planner")
}

fn all_crates() -> BTreeSet<String> {
    [names("crates"), names("features"), planners()].into_iter().flatten().collect()
}

fn own_dependencies(krate: &str) -> Vec<String> {
    dependencies(krate)
        .iter()
        .filter(|name| name.starts_with("regrow"))
        .map(|name| name.replace("regrow-", ""))
        .collect()
}

fn row(krate: &str) -> Option<usize> {
    let name = if krate.ends_with("-planner") { PLANNERS } else { krate };
    CORE.iter().position(|row| row.contains(&name))
}

fn dependencies(krate: &str) -> BTreeSet<String> {
    let text = std::fs::read_to_string(folder(krate).join("Cargo.toml")).expect("its manifest");
    let mut in_dependencies = false;
    let mut names = BTreeSet::new();
    for line in text.lines() {
        if line.starts_with('[') {
            in_dependencies = line == "[dependencies]";
        } else if in_dependencies && !line.trim_start().starts_with('#') {
            let name: String = line.chars().take_while(|c| c.is_alphanumeric() || matches!(c, '-' | '_')).collect();
            if !name.is_empty() {
                names.insert(name);
            }
        }
    }
    names
}

fn sources(folder: &Path, all: &mut BTreeMap<PathBuf, String>) {
    for entry in std::fs::read_dir(folder).expect("a folder of sources") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            sources(&path, all);
        } else if path.extension().is_some_and(|end| end == "rs") {
            let text = std::fs::read_to_string(&path).expect("a source");
            all.insert(path, text);
        }
    }
}

/// The lines of code below a folder, without comments and tests, each with its place.
fn code_lines(folder: &Path) -> Vec<(String, String)> {
    let mut all = BTreeMap::new();
    sources(folder, &mut all);
    assert!(!all.is_empty(), "{} has sources", folder.display());
    let mut lines = Vec::new();
    for (path, text) in all.iter().filter(|(path, _)| !path.to_string_lossy().ends_with("tests.rs")) {
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or(text).lines().enumerate();
        lines.extend(code.map(|(at, line)| {
            (format!("{}:{}", path.display(), at + 1), line.split("//").next().unwrap_or(line).to_owned())
        }));
    }
    lines
}

fn assert_pure(folder: &Path) {
    for (place, line) in code_lines(folder) {
        for (banned, what) in BANNED {
            assert!(!line.contains(banned), "{place}: pure code may not use {what} ({banned})");
        }
    }
}

#[test]
fn the_core_points_one_way_and_knows_no_feature() {
    let listed = CORE.concat().into_iter().filter(|name| *name != PLANNERS);
    assert_eq!(names("crates"), listed.map(str::to_owned).collect());
    for krate in (&names("crates") | &planners()).iter().filter(|krate| row(krate) < Some(CORE.len() - 1)) {
        for other in own_dependencies(krate) {
            assert!(row(&other).is_some(), "{krate} is of the core, and may not depend on the feature {other}");
            let are_planners = planners().contains(krate) && planners().contains(&other);
            assert!(are_planners || row(&other) < row(krate), "{krate} may not depend on {other}");
        }
    }
}

#[test]
fn features_hardly_know_each_other() {
    for feature in names("features") {
        let edges = FEATURE_EDGES.iter().find(|(name, _)| *name == feature).map_or(&[][..], |(_, edges)| edges);
        for other in own_dependencies(&feature) {
            let is_core = row(&other).is_some_and(|row| row < CORE.len() - 1);
            assert!(is_core || edges.contains(&other.as_str()), "{feature} may not depend on {other}");
        }
    }
}

/// Those crates are for Linux, and the client is also built for macOS.
#[test]
fn the_client_has_no_code_of_the_agent() {
    let tree = ["tree", "--locked", "-p", "regrow", "--no-default-features", "--edges", "normal", "--prefix", "none"];
    let output = std::process::Command::new(env!("CARGO")).args(tree).current_dir(root()).output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8_lossy(&output.stdout);
    let crates: BTreeSet<&str> = text.lines().filter_map(|line| line.split(' ').next()).collect();
    assert!(crates.contains("regrow-app"), "{crates:?}");
    assert!(!crates.contains("regrow-agent") && !crates.contains("regrow-node"), "{crates:?}");
}

#[test]
fn pure_crates_touch_nothing() {
    for krate in all_crates().iter().filter(|krate| is_pure(krate)) {
        for dependency in dependencies(krate) {
            assert!(!BANNED_CRATES.contains(&dependency.as_str()), "{krate} is pure and may not use {dependency}");
        }
        for other in own_dependencies(krate) {
            assert!(other == "text" || is_pure(&other), "{krate} is pure and may not use {other}");
        }
        assert_pure(&folder(krate).join("src"));
    }
}

/// A folder `decide` shares its crate with code that acts, so the compiler does not keep it pure.
#[test]
fn the_decisions_of_features_are_pure() {
    let mut all = BTreeMap::new();
    sources(&root().join("features"), &mut all);
    let folders: Vec<&Path> =
        all.keys().filter(|path| path.ends_with("decide/mod.rs")).filter_map(|path| path.parent()).collect();
    assert!(folders.len() >= 5, "{folders:?}");
    let impure = all_crates().into_iter().filter(|name| name != "text" && !is_pure(name));
    let banned: Vec<String> = impure
        .map(|name| format!("regrow_{}::", name.replace('-', "_")))
        .chain(BANNED_CRATES.map(|name| format!("use {name}::")))
        .collect();
    for folder in folders {
        assert_pure(folder);
        for (place, line) in code_lines(folder) {
            assert!(!banned.iter().any(|name| line.contains(name)), "{place} uses a crate that is not pure");
            for path in line.split("crate::").skip(1) {
                assert!(path.split("::").take(2).any(|part| part == "decide"), "{place} uses code outside `decide`");
            }
        }
    }
}

#[test]
fn files_of_people_are_read_through_text() {
    let mut all = BTreeMap::new();
    for krate in all_crates().iter().filter(|krate| !["text", "testing"].contains(&krate.as_str())) {
        sources(&folder(krate).join("src"), &mut all);
    }
    let reads = |text: &String| text.split("#[cfg(test)]\nmod ").next().unwrap_or(text).contains("read_to_string");
    let found: BTreeSet<String> = all
        .iter()
        .filter(|(path, text)| reads(text) && !path.to_string_lossy().contains("_tests/"))
        .filter_map(|(path, _)| Some(path.strip_prefix(root()).ok()?.to_str()?.to_owned()))
        .collect();
    let known: BTreeSet<String> = READS_OWN_FILES.iter().map(|path| (*path).to_owned()).collect();
    assert_eq!(found, known, "use regrow_text::read, or add the source here if nobody saves what it reads");
}

#[test]
fn the_code_of_apps_and_clusters_has_typed_errors() {
    let crates = ["plan", "scheduler", "control", "build", "app", "git", "proxy", "cluster"].map(str::to_owned);
    let folders = crates.into_iter().chain(planners()).map(|krate| folder(&krate).join("src"));
    for folder in folders.chain([root().join("crates/model/src/app")]) {
        for (place, line) in code_lines(&folder) {
            let without_maps = line.replace("Map<String, String>", "").replace("Map<Name, String>", "");
            assert!(
                !(without_maps.contains("Result<") && without_maps.contains(", String>")),
                "{place}: use an error type"
            );
        }
    }
}

/// The top modules of a crate, each with the others that it names.
fn imports_of_modules(krate: &str) -> BTreeMap<String, BTreeSet<String>> {
    let top = folder(krate).join("src");
    let entries = std::fs::read_dir(&top).expect("a folder").map(|entry| entry.expect("an entry").path());
    let modules = BTreeSet::from_iter(entries.filter_map(|path| Some(path.file_stem()?.to_str()?.to_owned())));
    let mut all = BTreeMap::new();
    sources(&top, &mut all);
    let mut imports: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (path, text) in all.iter().filter(|(path, _)| !path.to_string_lossy().contains("tests")) {
        let inside = path.strip_prefix(&top).expect("a source of the crate").with_extension("");
        let module = inside.iter().next().expect("a name").to_string_lossy().into_owned();
        let depth = inside.iter().filter(|part| *part != "mod").count();
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or(text);
        let code = Vec::from_iter(code.lines().filter(|line| !line.trim_start().starts_with("//"))).join(" ");
        let code = code.replace(&"super::".repeat(depth), "crate::");
        let named = code.split("crate::").skip(1).flat_map(first_segments);
        let others = named.filter(|name| modules.contains(*name) && *name != module).map(str::to_owned);
        let others = Vec::from_iter(others);
        imports.entry(module).or_default().extend(others);
    }
    imports
}

/// `a` of the text `a::b(…)`, and `a` and `c` of `{a::b, c};`.
fn first_segments(paths: &str) -> Vec<&str> {
    let list = match paths.strip_prefix('{') {
        Some(list) => Vec::from_iter(list.split(';').next().unwrap_or(list).split(',')),
        None => vec![paths],
    };
    let is_end = |letter: char| !letter.is_alphanumeric() && letter != '_';
    list.into_iter().filter_map(|path| path.trim_start().split(is_end).next()).collect()
}

/// So each can be read, tested and moved without those above it.
#[test]
fn the_modules_that_decide_are_in_no_circle() {
    for krate in ["plan", "scheduler", "control"] {
        let mut left = imports_of_modules(krate);
        assert!(left.values().any(|imports| !imports.is_empty()), "{krate}: {left:?}");
        while let Some(lowest) = left.iter().find(|(_, imports)| imports.iter().all(|it| !left.contains_key(it))) {
            left.remove(&lowest.0.clone());
        }
        assert!(left.is_empty(), "{krate} has a circle among these modules: {left:#?}");
    }
}

/// Otherwise each edit of a planner would compile all end-to-end tests again.
#[test]
fn end_to_end_tests_know_only_the_clients() {
    let manifest = std::fs::read_to_string(root().join("tests/Cargo.toml")).expect("its manifest");
    let ours: Vec<&str> =
        manifest.lines().filter_map(|line| line.strip_prefix("regrow-")?.split(['.', ' ']).next()).collect();
    assert_eq!(ours, ["gossip", "store", "testing"]);
}

/// A crate has one test program, and a file that is no module of it would never run.
#[test]
fn every_file_of_tests_is_a_module() {
    let mut all = BTreeMap::new();
    let folders = all_crates().into_iter().map(|krate| folder(&krate).join("tests")).chain([root().join("tests")]);
    folders.filter(|folder| folder.exists()).for_each(|folder| sources(&folder, &mut all));
    for path in all.iter().filter(|(_, text)| text.contains("test]") || text.contains("\nmod ")).map(|(path, _)| path) {
        let module = if path.ends_with("mod.rs") { path.parent().expect("a folder") } else { path };
        let name = module.file_stem().expect("a name").to_string_lossy();
        let parent = ["main.rs", "mod.rs"].iter().find_map(|root| all.get(&module.with_file_name(root)));
        let is_declared = match parent {
            Some(parent) => name == "main" || parent.contains(&format!("mod {name};")),
            None => std::fs::read_dir(path.parent().expect("a folder"))
                .expect("a folder")
                .flatten()
                .all(|other| other.path() == *path || !all.contains_key(&other.path())),
        };
        assert!(is_declared, "{} is no module of its crate's test program", path.display());
    }
}
