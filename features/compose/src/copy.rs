//! Keeps the values of an app out of the variables of its copy.

use crate::node::Node;
use crate::project::Project;
use crate::{Error, Input, Variables, variables};
use std::path::Path;

/// The variables that are meant for a copy.
pub(crate) struct CopyVariables<'a> {
    name: &'a str,
    /// Those of `--env-file`.
    pub(crate) own: Variables,
}

impl<'a> CopyVariables<'a> {
    pub(crate) fn read(input: &Input<'_>, name: &'a str) -> Result<CopyVariables<'a>, Error> {
        let mut own = Variables::new();
        for file in input.env_files {
            let text = (input.read)(file).map_err(Error::Read)?.unwrap_or_default();
            variables::read(file, &text, input.environment, &mut own)?;
        }
        Ok(CopyVariables { name, own })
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
            .filter(|(name, value)| project.input.environment.get(*name).is_some_and(|shell| shell != *value))
        {
            let mut intended = project.variables.clone();
            intended.insert(name.clone(), value.clone());
            if passed == Some(name) || entry.needs_more_than(&intended) {
                return Err(entry.invalid(&format!(
                    "the copy would get {name} from your shell instead of `--env-file`; remove it from one of the two"
                )));
            }
        }
        Ok(())
    }
}
