//! A test whose needs are missing never passes unnoticed.

use regrow_testing::needs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

/// Makes the test below act as a test that needs two programs.
const AS_SUBJECT: &str = "REGROW_NEEDS_SUBJECT";
const NAME: &str = "needs::a_missing_program_fails_the_test_or_is_reported";

#[derive(Debug, PartialEq)]
enum Outcome {
    Ran,
    Failed,
    Reported(String),
}

#[test]
fn a_missing_program_fails_the_test_or_is_reported() {
    if std::env::var_os(AS_SUBJECT).is_some() {
        needs!("first", All(&[Program("second")]));
        return std::fs::write("ran", "").unwrap();
    }
    let (report, ci) = (("REGROW_SKIPPED", "report"), ("CI", "true"));
    let reported = |missing: &str| Outcome::Reported(format!("regrow-testing {NAME}\t{missing}\n"));
    assert_eq!(subject([0o755, 0o755], &[report, ci]), Outcome::Ran);
    assert_eq!(subject([0o755, 0o644], &[report]), reported("second on the PATH"));
    assert_eq!(subject([0o644, 0o644], &[report]), reported("first on the PATH\tsecond on the PATH"));
    assert_eq!(subject([0o755, 0o644], &[report, ci]), Outcome::Failed);
    assert_eq!(subject([0o755, 0o644], &[]), Outcome::Failed);
    assert_eq!(subject([0o755, 0o644], &[("REGROW_SKIPPED", "no/such/folder")]), Outcome::Failed);
}

/// Runs the subject where the two programs have these modes.
fn subject(modes: [u32; 2], variables: &[(&str, &str)]) -> Outcome {
    let folder = tempfile::tempdir().unwrap();
    for (program, mode) in ["first", "second"].into_iter().zip(modes) {
        std::fs::write(folder.path().join(program), "").unwrap();
        std::fs::set_permissions(folder.path().join(program), PermissionsExt::from_mode(mode)).unwrap();
    }
    let mut test = Command::new(std::env::current_exe().unwrap());
    test.args(["--exact", NAME]).current_dir(&folder).env_clear().env(AS_SUBJECT, "1").env("PATH", folder.path());
    let passed = test.envs(variables.iter().copied()).output().unwrap().status.success();
    match (passed, folder.path().join("ran").exists(), std::fs::read_to_string(folder.path().join("report")).ok()) {
        (true, true, None) => Outcome::Ran,
        (false, false, None) => Outcome::Failed,
        (true, false, Some(report)) => Outcome::Reported(report),
        other => panic!("passed, ran, reported: {other:?}"),
    }
}
