//! The Procfile: a line `TYPE: COMMAND` for each type of process.

use super::shell::{ShellWords, is_assignment};
use crate::error::{Error, Result};
use serde::Serialize;
use std::path::Path;

/// On Heroku the shell is bash. A command with one of these needs it.
const OF_BASH: [&str; 6] = [" source ", " [[ ", " &>", " <(", " <<<", " wait -n"];

/// A type of process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Process {
    /// Such as `web`.
    pub name: String,
    /// A line for the shell.
    pub command: String,
}

impl Process {
    /// Whether it keeps running. `release` runs once, for migrations, and `console` is for people.
    pub fn is_service(&self) -> bool {
        !matches!(self.name.as_str(), "release" | "console")
    }

    /// The command without its comment, so that arguments can follow. A single one replaces its shell, and so gets the signals.
    pub fn shell_line(&self) -> String {
        let ShellWords { mut words, is_single } = ShellWords::of(&self.command);
        let program = words.iter().position(|word| !is_assignment(word));
        if let Some(at) = program.filter(|at| is_single && words[*at] != "exec") {
            words.insert(at, "exec");
        }
        let line = words.join(" ");
        let unquoted = String::from_iter(words.iter().filter(|it| !it.contains(['"', '\''])).flat_map(|it| [" ", it]));
        if OF_BASH.iter().any(|it| unquoted.contains(it)) {
            // Only arguments that there are may follow: nothing can stand after a `fi`.
            format!(r#"exec bash -c 'eval "shift; $1 ${{2+\"\$@\"}}"' bash {}"#, regrow_text::shell::quoted(&line))
        } else {
            line
        }
    }

    /// The first word of each of its commands.
    pub(super) fn programs(&self) -> Vec<&str> {
        let words = ShellWords::of(&self.command).words;
        let is_program = |word: &&&str| !is_assignment(word) && !["exec", "env"].contains(word);
        let commands = words.split_inclusive(|word| word.ends_with([';', '&', '|']));
        commands.filter_map(|words| Some(words.iter().find(is_program)?.trim_end_matches([';', '&', '|']))).collect()
    }
}

/// Whether a folder has a script `start`, which is its process `web` if it has no Procfile.
pub fn has_default(folder: &Path) -> bool {
    super::node::manifest(folder)["scripts"]["start"].is_string()
}

/// Reads the Procfile of a folder.
pub fn read(folder: &Path) -> Result<Vec<Process>> {
    let path = folder.join("Procfile");
    match regrow_text::read(&path) {
        Err(error) if error.is_missing() => {
            let lookalike = lookalike(folder);
            if lookalike.is_none() && has_default(folder) {
                return Ok(vec![Process { name: "web".to_owned(), command: "npm start".to_owned() }]);
            }
            if let Ok(Err(error)) =
                regrow_text::read(&folder.join("package.json")).map(|it| serde_json::from_str::<serde_json::Value>(&it))
            {
                return Err(Error::Input(format!(
                    "{} has no Procfile, and its package.json is not JSON: {error}",
                    folder.display()
                )));
            }
            let help =
                lookalike.map_or("write one, as `web: python3 server.py`".to_owned(), |it| format!("rename {it}"));
            Err(Error::Input(format!("there is no Procfile in {}: {help}", folder.display())))
        }
        text => {
            let processes = parse(&text?).map_err(|why| Error::Input(format!("{}: {why}", path.display())))?;
            processes.iter().for_each(warn_of_odd_space);
            Ok(processes)
        }
    }
}

/// Such a space comes with text from a web page, and the shell takes it for a part of a word.
fn warn_of_odd_space(Process { name, command }: &Process) {
    if let Some(space) = command.chars().find(|c| c.is_whitespace() && !c.is_ascii()) {
        crate::say(format!(
            "warning: `{name}` in the Procfile has a no-break space (U+{:04X}); type a plain space there",
            u32::from(space)
        ));
    }
}

/// A Procfile under a wrong name.
pub fn lookalike(folder: &Path) -> Option<&'static str> {
    ["procfile", "Procfile.txt", "ProcFile"].into_iter().find(|name| folder.join(name).exists())
}

#[derive(Debug, thiserror::Error)]
enum ParseError {
    #[error("line {line} is not `TYPE: COMMAND`; a type has letters, digits, - and _")]
    Malformed { line: usize },
    #[error("line {line} has the type `{name}` again: rename or remove it")]
    Repeated { line: usize, name: String },
    #[error("it has no process: add one, as `web: ./server`")]
    Empty,
}

fn parse(text: &str) -> std::result::Result<Vec<Process>, ParseError> {
    let mut processes: Vec<Process> = Vec::new();
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (name, command) = line.split_once(':').map(|(name, rest)| (name.trim(), rest.trim())).unwrap_or_default();
        let is_name = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        if !is_name || !name.starts_with(char::is_alphanumeric) || command.is_empty() || command.contains('\0') {
            return Err(ParseError::Malformed { line: number });
        }
        if processes.iter().any(|known| known.name == name) {
            return Err(ParseError::Repeated { line: number, name: name.to_owned() });
        }
        processes.push(Process { name: name.to_owned(), command: command.to_owned() });
    }
    if processes.is_empty() { Err(ParseError::Empty) } else { Ok(processes) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_for_bash_takes_arguments() {
        for (command, arguments, expect) in [
            ("[[ a ]] && printf '<%s>' a", "'b c' '$(d)'", "<a><b c><$(d)>"),
            ("if [[ a ]]; then printf $#; fi", "", "0"),
        ] {
            let line = Process { name: "web".to_owned(), command: command.to_owned() }.shell_line();
            let output =
                std::process::Command::new("sh").args(["-c", &format!("{line} {arguments}")]).output().unwrap();
            assert_eq!(String::from_utf8_lossy(&output.stdout), expect);
        }
    }

    /// Shows which commands replace their shell.
    #[test]
    fn shell_lines() {
        for (command, expect) in [
            (r#"gunicorn "app:create_app()" 2>&1"#, r#"exec gunicorn "app:create_app()" 2>&1"#),
            (r#"app -w $(nproc | tr -d ")") 'a;  b' c\&d"#, r#"exec app -w $(nproc | tr -d ")") 'a;  b' c\&d"#),
            ("A=${PORT:-a b} B=$A app --c=d", "A=${PORT:-a b} B=$A exec app --c=d"),
            ("A=1 exec app", "A=1 exec app"),
            ("app a#b $# '#' # it's (old)", "exec app a#b $# '#'"),
            ("migrate && app # both", "migrate && app"),
            ("app | tee log", "app | tee log"),
        ] {
            assert_eq!(Process { name: "web".to_owned(), command: command.to_owned() }.shell_line(), expect);
        }
    }
}
