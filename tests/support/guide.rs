//! Runs the examples of a page of the guide: what it shows is what happens.

use std::path::Path;
use std::process::Command;

/// A command with what the page says that it prints.
#[derive(Debug)]
pub struct Example {
    /// The machine that it runs on, from the prompt: `n1$ `. Empty for `$ `.
    pub host: String,
    pub command: String,
    pub output: Vec<String>,
}

/// The commands of a page's blocks that begin with a fence of `console run`, in order. A command with `<<'END'` goes on to
/// the line `END`. `page` is relative to `docs/`.
pub fn examples(page: &str) -> Vec<Example> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs").join(page);
    let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let mut examples: Vec<Example> = Vec::new();
    let mut inside = false;
    for line in text.lines() {
        match line {
            "```console run" => inside = true,
            "```" => inside = false,
            _ if !inside => {}
            _ => match (examples.last_mut().filter(|last| last.is_open()), prompt(line)) {
                (Some(last), _) => last.command.push_str(&format!("\n{line}")),
                (None, Some((host, command))) => {
                    examples.push(Example { host: host.to_owned(), command: command.to_owned(), output: Vec::new() });
                }
                (None, None) => examples.last_mut().expect("a command comes first").output.push(line.to_owned()),
            },
        }
    }
    assert!(!examples.is_empty(), "{page} has no examples that run");
    examples
}

/// The machine and the command of a line that begins with a prompt.
fn prompt(line: &str) -> Option<(&str, &str)> {
    let (host, command) = line.split_once("$ ")?;
    host.chars().all(|c| c.is_ascii_alphanumeric()).then_some((host, command))
}

impl Example {
    /// Whether the text of a `<<'END'` goes on.
    fn is_open(&self) -> bool {
        self.command.contains("<<'END'") && !self.command.ends_with("\nEND")
    }

    /// Compares with what was printed. `…` in the page stands for any text, and a line of only `…` for any lines.
    pub fn check(&self, page: &str, answer: &str) {
        let answer: Vec<&str> = answer.lines().collect();
        let wanted: Vec<&str> = self.output.iter().map(String::as_str).collect();
        assert!(lines_fit(&wanted, &answer), "{page} is not true: {self:#?} printed {answer:#?}");
    }
}

fn lines_fit(page: &[&str], answer: &[&str]) -> bool {
    match page.split_first() {
        None => answer.is_empty(),
        Some((&"…", rest)) => (0..=answer.len()).any(|skipped| lines_fit(rest, &answer[skipped..])),
        Some((line, rest)) => {
            answer.first().is_some_and(|found| line_fits(line, found)) && lines_fit(rest, &answer[1..])
        }
    }
}

fn line_fits(page: &str, line: &str) -> bool {
    match page.split_once('…') {
        None => page == line,
        Some((start, rest)) => line.strip_prefix(start).is_some_and(|left| {
            left.char_indices().map(|(at, _)| at).chain([left.len()]).any(|at| line_fits(rest, &left[at..]))
        }),
    }
}

/// Runs them in one shell, with `regrow` being the binary under test, and compares what is printed, standard output and
/// error together.
pub fn run(page: &str, prepare: impl Fn(&mut Command)) {
    let examples = examples(page);
    let mark = "----- the next one -----";
    let script: String = examples.iter().map(|example| format!("{}\necho '{mark}'\n", example.command)).collect();
    let mut shell = Command::new("sh");
    let folder = Path::new(super::program()).parent().expect("a folder");
    let path = format!("{}:{}", folder.display(), std::env::var("PATH").unwrap_or_default());
    shell.arg("-c").arg(format!("exec 2>&1\n{script}")).env("PATH", path);
    prepare(&mut shell);
    let output = shell.output().expect("a shell runs");
    let output = String::from_utf8(output.stdout).expect("UTF-8");
    let mark = format!("{mark}\n");
    let mut answers = output.split(&mark);
    for example in &examples {
        example.check(page, answers.next().unwrap_or_default());
    }
}
