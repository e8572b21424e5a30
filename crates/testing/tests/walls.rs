//! The walls of the house: which crate may know which, and that pure crates touch nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The allowed dependencies among our own crates: one way, and none on the binary. `sim` and `testing` are for tests.
const MAY_KNOW: [(&str, &[&str]); 20] = [
    ("testing", &[]),
    ("text", &[]),
    ("cache", &[]),
    ("logs", &[]),
    ("model", &[]),
    ("compose", &["model"]),
    ("gossip", &["model"]),
    ("store", &["model", "text"]),
    ("encryption", &["store", "text"]),
    ("control", &["model"]),
    ("confd", &["model", "control"]),
    ("inventory", &["control"]),
    ("effects", &["confd", "inventory", "logs", "model", "control", "redis-client", "text"]),
    ("delivery", &["cache", "control", "effects", "model", "text"]),
    ("serve", &["cache", "model", "control", "store", "gossip", "logs", "text"]),
    ("redis-client", &["text"]),
    ("redis", &["redis-client", "text"]),
    ("jobs", &["model", "control", "store", "redis-client", "text"]),
    ("sim", &["model", "control", "gossip", "store"]),
    (
        "regrow",
        &[
            "model",
            "control",
            "effects",
            "serve",
            "store",
            "gossip",
            "redis",
            "jobs",
            "text",
            "compose",
            "confd",
            "inventory",
            "cache",
            "delivery",
            "encryption",
            "logs",
        ],
    ),
];

/// Crates that read no clock, no randomness, no environment, no file and no socket.
const PURE: [&str; 6] = ["model", "gossip", "control", "compose", "confd", "inventory"];

/// What a pure crate's sources may not name, and why.
const BANNED: [(&str, &str); 13] = [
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
];

/// Sources with a `read_to_string`: of files that the kernel or Regrow itself writes, and of what programs say. What people
/// save is read through `text`, which knows byte-order marks and other encodings.
const READS_OWN_FILES: [&str; 14] = [
    "effects/src/doctor/resources.rs",
    "effects/src/doctor/system.rs",
    "effects/src/haproxy.rs",
    "effects/src/port.rs",
    "effects/src/proc.rs",
    "effects/src/provider/process/record.rs",
    "regrow/src/cli/redis/launch.rs",
    "regrow/src/cli/store/relocate.rs",
    "regrow/src/cli/store/restore.rs",
    "regrow/src/runtime/agent.rs",
    "regrow/src/runtime/folder.rs",
    "regrow/src/runtime/hangup.rs",
    "regrow/src/runtime/store_location.rs",
    "store/src/disk/real.rs",
];

/// Crates that a pure crate may not depend on.
const BANNED_CRATES: [&str; 8] = ["tokio", "rand", "getrandom", "hyper", "axum", "rustix", "nix", "mio"];

fn crates() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("crates/").to_path_buf()
}

fn dependencies(krate: &str) -> BTreeSet<String> {
    let text = std::fs::read_to_string(crates().join(krate).join("Cargo.toml")).expect("its manifest");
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

#[test]
fn every_crate_is_in_the_table() {
    let mut found: Vec<String> = std::fs::read_dir(crates())
        .expect("crates/")
        .map(|entry| entry.expect("an entry").path())
        .filter(|path| path.is_dir())
        .map(|path| path.file_name().expect("a name").to_string_lossy().into_owned())
        .collect();
    found.sort();
    let mut known: Vec<String> = MAY_KNOW.iter().map(|(name, _)| (*name).to_owned()).collect();
    known.sort();
    assert_eq!(found, known);
}

#[test]
fn dependencies_point_one_way() {
    for (krate, may_know) in MAY_KNOW {
        for dependency in dependencies(krate) {
            if let Some(other) = dependency.strip_prefix("regrow-") {
                assert!(may_know.contains(&other), "{krate} may not depend on {other}");
            }
            assert_ne!(dependency, "regrow", "{krate} depends on the binary");
        }
    }
}

#[test]
fn pure_crates_touch_nothing() {
    for krate in PURE {
        for dependency in dependencies(krate) {
            assert!(!BANNED_CRATES.contains(&dependency.as_str()), "{krate} is pure and may not use {dependency}");
        }
        let mut all = BTreeMap::new();
        sources(&crates().join(krate).join("src"), &mut all);
        assert!(!all.is_empty(), "{krate} has sources");
        for (path, text) in all {
            // What stands behind `#[cfg(test)]` at the end of a file is not part of the crate.
            let code = text.split("#[cfg(test)]\nmod ").next().unwrap_or(&text);
            for (number, line) in code.lines().enumerate() {
                let line = line.split("//").next().unwrap_or(line);
                for (banned, what) in BANNED {
                    assert!(
                        !line.contains(banned),
                        "{}:{}: {krate} is pure and may not use {what} ({banned})",
                        path.display(),
                        number + 1
                    );
                }
            }
        }
    }
}

#[test]
fn files_of_people_are_read_through_text() {
    let mut all = BTreeMap::new();
    for (krate, _) in MAY_KNOW.iter().filter(|(krate, _)| !["text", "testing"].contains(krate)) {
        sources(&crates().join(krate).join("src"), &mut all);
    }
    let reads = |text: &String| text.split("#[cfg(test)]\nmod ").next().unwrap_or(text).contains("read_to_string");
    let found: BTreeSet<String> = all
        .iter()
        .filter(|(_, text)| reads(text))
        .filter_map(|(path, _)| Some(path.strip_prefix(crates()).ok()?.to_str()?.to_owned()))
        .collect();
    let known: BTreeSet<String> = READS_OWN_FILES.iter().map(|path| (*path).to_owned()).collect();
    assert_eq!(found, known, "use regrow_text::read, or add the source here if nobody saves what it reads");
}

/// Otherwise each edit of a planner would compile all end-to-end tests again.
#[test]
fn end_to_end_tests_know_only_the_clients() {
    let manifest = std::fs::read_to_string(crates().join("../tests/Cargo.toml")).expect("its manifest");
    let ours: Vec<&str> =
        manifest.lines().filter_map(|line| line.strip_prefix("regrow-")?.split(['.', ' ']).next()).collect();
    assert_eq!(ours, ["gossip", "store", "testing"]);
}

/// A crate has one test program, and a file that is no module of it would never run.
#[test]
fn every_file_of_tests_is_a_module() {
    let mut all = BTreeMap::new();
    let folders =
        MAY_KNOW.iter().map(|(krate, _)| crates().join(krate).join("tests")).chain([crates().join("../tests")]);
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
