//! No script in `tests/` has a check in one of the forms that cannot fail.

use std::path::{Path, PathBuf};

/// The functions that check something.
const CHECKS: [&str; 7] = ["is", "has", "lacks", "exits", "fails", "soon", "eventually"];
/// Checks that pass on empty input.
const EXPECT_NOTHING: [&str; 4] = ["exits 1 grep ", "is '' ", "is \"\" ", "lacks "];
/// Functions that run their command several times.
const RETRY: [&str; 2] = ["soon ", "eventually "];

#[derive(Debug, PartialEq)]
enum Flaw {
    /// The first try reads the pipe of `<(command)`, and all others find it empty.
    RetryReadsAnEmptyPipe,
    /// Nothing notices when the command in `<(command)` fails and prints nothing.
    FailedCommandPasses,
    /// `set -e` ignores a failure on the left of `&&`, and the right side does not run.
    AndHidesAFailure,
}

#[test]
fn every_check_can_fail() {
    let scripts = scripts(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests"));
    assert!(!scripts.is_empty());
    let mut found = Vec::new();
    for path in scripts {
        let text = std::fs::read_to_string(&path).expect("a script").replace("\\\n", "");
        for line in text.lines() {
            if let Some(flaw) = flaw(line) {
                found.push(format!("{}: {flaw:?}: {line}", path.display()));
            }
        }
    }
    assert!(found.is_empty(), "see \"Writing a test\" in CONTRIBUTING.md:\n{}", found.join("\n"));
}

#[test]
fn flaws_are_recognised() {
    for (line, expected) in [
        ("soon exits 1 grep n5 <(regrow node ls)", Some(Flaw::RetryReadsAnEmptyPipe)),
        ("exits 1 grep hunter2 n1.log <(regrow events)", Some(Flaw::FailedCommandPasses)),
        ("    is '' uniq -d <(sort posts)", Some(Flaw::FailedCommandPasses)),
        ("rm lock && is free state", Some(Flaw::AndHidesAFailure)),
        ("is free state && rm lock", Some(Flaw::AndHidesAFailure)),
        ("is 'a && b' sh -c \"cd it's && ls\"", None),
        ("both() { is 1 first && is 2 second; }", None),
        ("is 2 grep -c web <(regrow status)", None),
        ("soon lacks n5 regrow node ls", None),
        ("# not: soon grep a <(b)", None),
    ] {
        assert_eq!(flaw(line), expected, "{line}");
    }
}

fn flaw(line: &str) -> Option<Flaw> {
    if line.trim_start().starts_with('#') {
        return None;
    }
    if let Some((reader, _)) = line.split_once("<(") {
        if RETRY.iter().any(|function| reader.contains(function)) {
            return Some(Flaw::RetryReadsAnEmptyPipe);
        }
        if EXPECT_NOTHING.iter().any(|check| reader.contains(check)) {
            return Some(Flaw::FailedCommandPasses);
        }
    }
    // In a function or a subshell, the list may be the result, which the caller checks.
    let may_be_a_result = line.starts_with([' ', '(']) || line.contains("() {");
    let code = without_quoted_text(line);
    if !may_be_a_result && code.contains("&&") && code.split("&&").any(is_check) {
        return Some(Flaw::AndHidesAFailure);
    }
    None
}

fn is_check(command: &str) -> bool {
    command.split_whitespace().next().is_some_and(|name| CHECKS.contains(&name))
}

fn without_quoted_text(line: &str) -> String {
    let mut code = String::new();
    let mut open_quote = None;
    for character in line.chars() {
        match open_quote {
            Some(quote) if character == quote => open_quote = None,
            Some(_) => {}
            None if matches!(character, '\'' | '"') => open_quote = Some(character),
            None => code.push(character),
        }
    }
    code
}

fn scripts(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            found.extend(scripts(&path));
        } else if path.extension().is_some_and(|extension| extension == "sh") {
            found.push(path);
        }
    }
    found
}
