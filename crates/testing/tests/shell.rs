//! The assertions of `tests/support/lib.sh` fail when they should.

use std::process::Command;

/// `say TEXT CODE` is a command to check. `sleep` only advances the shell's clock, so `soon` gives up after a few tries.
const FUNCTIONS: &str = r#"say() { echo "$1"; return "$2"; }; sleep() { SECONDS=$((SECONDS + 20)); }"#;

fn passes(line: &str) -> bool {
    let library = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/support/lib.sh");
    let script = format!(". \"$0\"; {FUNCTIONS}; {line}");
    Command::new("bash").args(["-c", &script, library]).output().expect("bash runs").status.success()
}

#[test]
fn both_output_and_exit_code_count() {
    for (line, expected) in [
        ("is yes say yes 0", true),
        ("is yes say no 0", false),
        ("is yes say yes 1", false),
        ("is '' false", false),
        ("is ''", false),
        ("soon", false),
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
        ("text=$(false; echo yes)", false),
    ] {
        assert_eq!(passes(line), expected, "{line}");
    }
}

#[test]
fn lacks_fails_on_the_pattern_and_on_a_failed_command() {
    for (line, expected) in [
        ("lacks secret say clean 0", true),
        ("lacks secret true", true),
        ("lacks secret say 'a secret' 0", false),
        ("lacks secret say clean 1", false),
        ("lacks secret no-such-program", false),
        ("lacks secret", false),
        ("lacks secret sh -c 'echo secret >&2'", false),
        (r"lacks ^secret printf 'first\nsecret\nlast'", false),
        (r"lacks secret printf '\xff\0secret'", false),
        (r"lacks 'a.*b' printf 'a\xffb'", false),
        ("lacks '^1$' seq 100000", false),
        ("lacks 'key|token' say token 0", false),
        ("lacks --key say --key 0", false),
        ("lacks -F a+b say a+b 0", false),
        ("lacks -F a.b say a+b 0", true),
        ("lacks '' true", false),
        ("lacks '(' say clean 0", false),
        ("lacks secret exits 3 say clean 3", true),
    ] {
        assert_eq!(passes(line), expected, "{line}");
        assert_eq!(passes(&format!("soon {line}")), expected, "soon {line}");
    }
}

#[test]
fn soon_runs_the_command_for_each_try() {
    let listed_for_a_while = "list() { if ((SECONDS < 40)); then echo n5; fi; }";
    assert!(!passes(&format!("{listed_for_a_while}; lacks n5 list")));
    assert!(passes(&format!("{listed_for_a_while}; soon lacks n5 list")));
}
