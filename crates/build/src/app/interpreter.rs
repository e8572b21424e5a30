//! The version of its interpreter that an app declares, and the one that there is.

use super::{Language, node};
use crate::program;
use semver::{Version, VersionReq};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Beyond any series that an app can mean.
const SERIES_MAX: u64 = 200;

/// An interpreter that has answered.
pub(super) struct Interpreter {
    pub(super) version: Version,
    /// The real folder of its program.
    pub(super) folder: PathBuf,
}

/// The versions that an app asks for.
pub(crate) struct Declared {
    pub(crate) language: Language,
    file: &'static str,
    text: String,
    alternatives: Vec<VersionReq>,
}

impl Interpreter {
    /// `command` makes one of a program and its arguments. `None`: there is none.
    pub(super) fn ask(language: Language, command: impl FnOnce(&str, &[&str]) -> Command) -> Option<Interpreter> {
        let (program, flag, code) = match language {
            Language::Node => ("node", "-p", "process.versions.node + ' ' + process.execPath"),
            Language::Python => {
                ("python3", "-c", "import sys; print('%d.%d.%d' % sys.version_info[:3], sys.executable)")
            }
            Language::Ruby => ("ruby", "-e", "puts RUBY_VERSION + ' ' + RbConfig.ruby"),
            Language::Go | Language::Rust => return None,
        };
        let answer = program::output(&mut command(program, &[flag, code]), "").ok()?;
        let (version, program) = answer.split_once(' ')?;
        let program = Path::new(program).canonicalize().unwrap_or_else(|_| program.into());
        Some(Interpreter { version: version.parse().ok()?, folder: program.parent()?.to_owned() })
    }
}

impl Declared {
    /// `None` also for a name such as `lts/*`.
    pub(super) fn read(language: Language, folder: &Path) -> Option<Declared> {
        let files: &[_] = match language {
            Language::Node => &["package.json", ".node-version", ".nvmrc"],
            Language::Python => &["runtime.txt", ".python-version"],
            Language::Ruby => &[".ruby-version"],
            Language::Go | Language::Rust => &[],
        };
        files.iter().find_map(|file| {
            let text = match *file {
                "package.json" => node::manifest(folder)["engines"]["node"].as_str()?.to_owned(),
                _ => regrow_text::read(&folder.join(file)).ok()?,
            };
            Declared::parse(
                language,
                file,
                text.lines().map(str::trim).find(|it| !it.is_empty() && !it.starts_with('#'))?,
            )
        })
    }

    /// A range as npm has them. One exact version stands for its series, because servers get updates within that.
    pub(super) fn parse(language: Language, file: &'static str, text: &str) -> Option<Declared> {
        let text = text.trim_start_matches("python-").trim_start_matches("ruby-").replace('v', "");
        let alternative = |range: &str| {
            let range = range.trim().trim_start_matches('=');
            let series =
                Vec::from_iter(range.split('.').take(if language == Language::Node { 1 } else { 2 })).join(".");
            let comparators = match range.split_once(" - ") {
                Some((first, last)) => format!(">={first}, <={last}"),
                None if range.starts_with(|c: char| c.is_ascii_digit()) => format!("={series}"),
                None => range.replace(" <", ", <").replace(" >", ", >"),
            };
            comparators.parse().ok()
        };
        Some(Declared { language, file, alternatives: text.split("||").map(alternative).collect::<Option<_>>()?, text })
    }

    /// Why an interpreter does not fit. `place`: where it is.
    pub(super) fn objection(&self, Interpreter { version, folder }: &Interpreter, place: &str) -> Option<String> {
        let Declared { language, file, text, .. } = self;
        (!self.allows(version))
            .then(|| format!("{file} asks for {language:?} {text}, but {place} has {version} in {}", folder.display()))
    }

    /// The first series that it allows, and the one after the last: major versions of Node, minor versions of Python 3.
    pub(crate) fn series(&self) -> Range<Option<u64>> {
        let version = |series, within| {
            if self.language == Language::Node {
                Version::new(series, within, SERIES_MAX)
            } else {
                Version::new(3, series, within)
            }
        };
        let allowed = Vec::from_iter(
            (0..=SERIES_MAX).filter(|series| (0..=SERIES_MAX).any(|within| self.allows(&version(*series, within)))),
        );
        allowed.first().copied().filter(|first| *first > 0)
            ..allowed.last().filter(|last| **last < SERIES_MAX).map(|last| last + 1)
    }

    fn allows(&self, version: &Version) -> bool {
        self.alternatives.iter().any(|range| range.matches(version))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_become_series() {
        for (language, text, first, end) in [
            (Language::Node, "20.x", Some(20), Some(21)),
            (Language::Node, "v20.11.1", Some(20), Some(21)),
            (Language::Node, "~20.11.1", Some(20), Some(21)),
            (Language::Node, ">= 18.17  <23", Some(18), Some(23)),
            (Language::Node, "^18.17 || >=20.x", Some(18), None),
            (Language::Node, "18 - 22", Some(18), Some(23)),
            (Language::Node, "*", None, None),
            (Language::Python, "python-3.12.4", Some(12), Some(13)),
        ] {
            assert_eq!(Declared::parse(language, "", text).map(|it| it.series()), Some(first..end), "{text}");
        }
        assert!(Declared::parse(Language::Node, "", "lts/*").is_none());
    }
}
