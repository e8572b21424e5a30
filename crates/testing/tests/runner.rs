//! `make test`, `make test-all` and `.ci/run` with the real nextest, on a project of a few tests.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

const TESTS: &str = r#"
#[test] fn short() {}
#[test] fn long() { assert!(std::env::var("ONLY").is_err()) }
#[test] #[ignore] fn soak() {}
#[test] fn flaky() { assert!(std::fs::remove_file("fail-once").is_err()) }
"#;

const CONFIG: &str = r#"
profile.default.junit.path = "junit.xml"
profile.short.junit.path = "junit.xml"
profile.short.default-filter = "not test(=long)"
"#;

#[test]
fn long_scenarios_are_counted_and_run_only_in_test_all() {
    let project = Project::new();
    project.passes("make test", "Left to make test-all: 1 (the long scenarios)\n2 passed, 0 failed");
    project.passes("make test-all", "Left to make soak: 1\n3 passed, 0 failed");
    project.passes(r#"make test-all ONLY="-E 'test(/^long$/)'""#, "\n1 passed, 0 failed");
    project.fails("make test ONLY=long", "Left to make test-all: 1\n    long\n");
    project.write(".config/nextest.toml", &CONFIG.replace("=long", "=renamed"));
    project.fails("make test", "do not exist: 1\n    renamed\n");
}

#[test]
fn a_flaky_test_passes_only_in_ci_which_names_it() {
    let project = Project::new();
    for command in ["CI=true make test", "NEXTEST_RETRIES=3 make test-all"] {
        project.write("fail-once", "");
        project.fails(command, "FAILED: 1\n    sample flaky\n");
    }
    project.write("fail-once", "");
    project.passes("bash .ci/run", "FLAKY, passed only on a retry: 1\n    sample flaky\n2 passed, 0 failed");
}

/// A crate with this repository's scripts. It has nothing to install and no linters.
struct Project(TempDir);

impl Project {
    fn new() -> Project {
        let project = Project(tempfile::tempdir().expect("a folder"));
        let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        for file in ["Makefile", ".ci/run", "scripts/test.sh", "scripts/test_summary.py"] {
            project.write(file, &std::fs::read_to_string(repository.join(file)).expect("a script"));
        }
        for file in ["scripts/install.sh", "scripts/lint.sh"] {
            project.write(file, "#!/bin/sh\n");
        }
        project.write("Cargo.toml", "package = { name = 'sample', edition = '2024' }\n[workspace]\n");
        project.write(".config/nextest.toml", CONFIG);
        project.write("src/lib.rs", TESTS);
        project.passes("cargo generate-lockfile --offline", "");
        project
    }

    fn write(&self, file: &str, text: &str) {
        let path = self.0.path().join(file);
        std::fs::create_dir_all(path.parent().expect("a parent")).expect("a folder");
        std::fs::write(&path, text).expect("a file");
        std::fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).expect("the file is ours");
    }

    fn passes(&self, command: &str, expected: &str) {
        let (has_passed, printed) = self.run(command);
        assert!(has_passed && printed.contains(expected), "{command}:\n{printed}");
    }

    fn fails(&self, command: &str, expected: &str) {
        let (has_passed, printed) = self.run(command);
        assert!(!has_passed && printed.contains(expected), "{command}:\n{printed}");
    }

    fn run(&self, command: &str) -> (bool, String) {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("{command} 2>&1")]).current_dir(&self.0);
        // The settings of the run that this test is part of must not reach the inner one.
        shell.env_clear();
        for name in ["PATH", "HOME", "CARGO_HOME", "RUSTUP_HOME", "RUSTUP_TOOLCHAIN"] {
            if let Some(value) = std::env::var_os(name) {
                shell.env(name, value);
            }
        }
        let output = shell.output().expect("sh runs");
        (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
    }
}
