//! The commands of an app, which show the programs that it needs.

use crate::Source;
use std::collections::BTreeSet;

/// The part of a spec that a build plan follows from.
#[derive(Clone, Debug, Default)]
pub struct Commands {
    /// The words of each process.
    pub processes: Vec<Vec<String>>,
    /// The spec's `build`. It replaces the steps that compile the assets of Django and Rails.
    pub build: Vec<String>,
    /// The spec's `packages`.
    pub packages: Vec<regrow_model::spec::PackageSpec>,
    /// Whether dependencies are installed.
    pub installs: bool,
}

/// The facts about [`Commands`] that the languages ask for.
pub(crate) struct Usage {
    /// The words of all commands, and of the app's shell scripts that they name.
    words: BTreeSet<String>,
    pub(crate) has_own_build: bool,
    pub(crate) installs: bool,
    /// Each process is a web server for built files, so no interpreter runs on the nodes.
    pub(crate) is_static: bool,
}

impl Usage {
    pub(crate) fn of(source: &Source<'_>, commands: &Commands) -> Usage {
        let lines = commands.processes.iter().flatten().chain(&commands.build);
        let mut words: BTreeSet<String> = lines.flat_map(|line| words_in(line)).collect();
        let in_scripts = Vec::from_iter(words.iter().flat_map(|word| words_in_script(source, word)));
        words.extend(in_scripts);
        let serves_files =
            |command: &Vec<String>| command.iter().any(|word| word.contains(crate::launcher::STATIC_SERVER));
        Usage {
            words,
            has_own_build: !commands.build.is_empty(),
            installs: commands.installs,
            is_static: !commands.processes.is_empty() && commands.processes.iter().all(serves_files),
        }
    }

    pub(crate) fn names(&self, program: &str) -> bool {
        self.words.contains(program)
    }

    /// Whether a command is one of the PHP servers that only Heroku has.
    pub(crate) fn has_heroku_php(&self) -> bool {
        self.words.iter().any(|word| word.contains("heroku-php-"))
    }

    pub(crate) fn names_any(&self, programs: &[&str]) -> bool {
        programs.iter().any(|program| self.names(program))
    }
}

fn words_in(line: &str) -> impl Iterator<Item = String> {
    line.split(|c: char| c.is_whitespace() || ";&|()'\"`".contains(c)).map(str::to_owned)
}

/// The words of a script's first line, and in a shell script the program of each line.
fn words_in_script(source: &Source<'_>, path: &str) -> Vec<String> {
    let text = source.code(path.trim_start_matches("./"));
    let interpreter = text.lines().next().filter(|line| line.starts_with("#!")).unwrap_or_default();
    let mut words = Vec::from_iter(words_in(interpreter));
    if path.ends_with(".sh") || interpreter.ends_with("sh") {
        let is_program = |word: &String| !word.is_empty() && word != "exec" && !word.contains('=');
        words.extend(text.lines().filter_map(|line| words_in(line).find(is_program)));
    }
    words
}
