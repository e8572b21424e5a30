//! Keeps the values of an app out of the variables of its copy.

use crate::node::Node;
use crate::project::Project;
use crate::{Error, Input, Variables, dotenv, variables};
use std::path::Path;

/// The variables that are meant for a copy.
pub(crate) struct CopyVariables<'a> {
    name: &'a str,
    /// Those of `--env-file`.
    pub(crate) own: Variables,
    /// The other variables for which the shell has the value of the app's `.env`.
    sourced: Vec<String>,
}

impl<'a> CopyVariables<'a> {
    pub(crate) fn read(input: &Input<'_>, name: &'a str) -> Result<CopyVariables<'a>, Error> {
        let mut names = Variables::new();
        for file in input.env_files {
            variables::read(file, &text_of(input, file)?, input.environment, &mut names)?;
        }
        // The files are read again, so that their lines use each other's values and not those of the shell.
        let mut shell = input.environment.clone();
        shell.retain(|name, _| !names.contains_key(name));
        // A line can also take its own variable from the shell, as in `A=${A}`.
        let mut own = input.environment.clone();
        for file in input.env_files {
            variables::read(file, &text_of(input, file)?, &shell, &mut own)?;
        }
        own.retain(|name, _| names.contains_key(name));

        let mut of_app = Variables::new();
        // The copy does not need `.env` to be valid.
        let _ = text_of(input, ".env").and_then(|text| variables::read(".env", &text, &Variables::new(), &mut of_app));
        of_app.retain(|name, value| shell.get(name) == Some(value) && !dotenv::is_common(name, value));
        Ok(CopyVariables { name, own, sourced: of_app.into_keys().collect() })
    }

    /// Whether an entry of `env_file` is for the copy: `--env-file` names or chooses it, or its path has the copy's name.
    pub(crate) fn owns_file(&self, project: &Project<'_>, entry: &Node, file: &str) -> bool {
        let folder = Path::new(project.input.folder);
        let is_named = project.input.env_files.iter().any(|named| folder.join(named) == folder.join(file));
        let words = |text: &str| format!("-{}-", text.replace(['.', '/', '_'], "-"));
        let mut others = project.variables.clone();
        others.retain(|name, value| self.own.get(name) != Some(value));
        is_named || words(file).contains(&words(self.name)) || entry.needs_more_than(&others)
    }

    /// Refuses an entry of `environment` in which the shell overrides the copy's value, as after `source .env`.
    /// `passed`: its name, if it has no value of its own.
    pub(crate) fn check_shell(&self, project: &Project<'_>, entry: &Node, passed: Option<&str>) -> Result<(), Error> {
        for (name, value) in self
            .own
            .iter()
            .filter(|(name, value)| project.variables.get(*name) != Some(*value) && *name != "COMPOSE_PROJECT_NAME")
        {
            let mut intended = project.variables.clone();
            intended.insert(name.clone(), value.clone());
            if passed == Some(name) || entry.needs_more_than(&intended) {
                return Err(entry.invalid(&format!(
                    "the copy would get {name} from your shell instead of `--env-file`; remove it from one of the two"
                )));
            }
        }
        for name in &self.sourced {
            let mut others = project.variables.clone();
            others.remove(name);
            if passed == Some(name) || entry.needs_more_than(&others) {
                return Err(entry.invalid(&format!(
                    "the copy would get the app's {name} from your shell; give it its own in `--env-file`"
                )));
            }
        }
        Ok(())
    }
}

fn text_of(input: &Input<'_>, file: &str) -> Result<String, Error> {
    Ok((input.read)(file).map_err(Error::Read)?.unwrap_or_default())
}
