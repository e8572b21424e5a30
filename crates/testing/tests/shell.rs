//! The assertions of `tests/support/lib.sh` fail when they should.

use std::process::Command;

fn passes(line: &str) -> bool {
    let library = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/support/lib.sh");
    let script = format!(". \"$0\"; say() {{ echo \"$1\"; return \"$2\"; }}; {line}");
    Command::new("bash").args(["-c", &script, library]).output().expect("bash runs").status.success()
}

#[test]
fn both_output_and_exit_code_count() {
    for (line, expected) in [
        ("is yes say yes 0", true),
        ("is yes say no 0", false),
        ("is yes say yes 1", false),
        ("is '' false", false),
        ("has ^y say yes 0", true),
        ("has ^y say no 0", false),
        ("has ^y say yes 1", false),
        ("has 'not found' no-such-program", false),
        ("has ^y exits 3 say yes 3", true),
        ("has ^y exits 3 say no 3", false),
        ("has ^y exits 3 say yes 0", false),
        ("has ^y exits 3 say yes 101", false),
        ("has ^y exits '0|1' say yes 1", true),
        ("has ^y exits '0|1' say yes 101", false),
    ] {
        assert_eq!(passes(line), expected, "{line}");
    }
}
