//! Tells an incomplete package from an app that needs something of its servers, by the output of a failed trial.

use super::App;

/// Signs that one of the app's own files is not packed.
const OWN_FILE: [&str; 3] = ["can't open file", "Missing staticfiles manifest", "Missing script"];

/// The words before the name of a missing module, in Python, Node and Ruby.
const BEFORE_MODULE: [&str; 4] =
    ["No module named ", "Cannot find module ", "Cannot find package ", "cannot load such file -- "];

/// The files in which an app names its dependencies and its entry points.
const MANIFESTS: [&str; 7] =
    ["Procfile", "package.json", "requirements.txt", "pyproject.toml", "Pipfile", "setup.py", "Gemfile"];

impl App {
    /// Whether the output misses a file or a module that the app declares. A server may have any other module.
    pub(super) fn lacks_declared_part(&self, output: &str) -> bool {
        let manifests = MANIFESTS.iter().filter_map(|file| regrow_text::read(&self.folder.join(file)).ok());
        let declarations = Vec::from_iter(manifests).join("\n");
        let home = self.installed_at();
        OWN_FILE.iter().any(|sign| output.contains(sign))
            || missing_modules(output).any(|module| declares(&declarations, module.trim_start_matches(&home)))
    }

    /// Whether the output misses a library, or a program at a path outside the package.
    pub(super) fn lacks_part_of_system(&self, output: &str) -> bool {
        let is_outside = |line: &str| {
            let before = line.strip_suffix(": not found").or(line.strip_suffix(": No such file or directory"));
            let program = before.and_then(|before| before.rsplit(' ').next());
            program.is_some_and(|path| path.starts_with('/') && !path.starts_with(&self.installed_at()))
        };
        output.contains("cannot open shared object") || output.lines().any(is_outside)
    }

    fn installed_at(&self) -> String {
        format!("/opt/{}/", self.name)
    }
}

fn missing_modules(output: &str) -> impl Iterator<Item = &str> {
    let rests = BEFORE_MODULE.into_iter().flat_map(|sign| output.split(sign).skip(1));
    rests.filter_map(|rest| rest.trim_start_matches('\'').split(['\'', ' ', '\n']).next())
}

/// A word after `=` is the value of a setting, and no declaration.
fn declares(declarations: &str, module: &str) -> bool {
    let normalised = |name: &str| name.trim_start_matches("./").to_lowercase().replace('-', "_");
    let module = normalised(module);
    let lines = declarations.lines().filter_map(|line| line.split('#').next());
    let words =
        lines.flat_map(|line| line.split(|letter: char| !letter.is_alphanumeric() && !"_-./@=".contains(letter)));
    let mut names = words.filter_map(|word| word.split('=').next()).filter(|name| !name.is_empty()).map(normalised);
    names.any(|name| name == module || name.starts_with(&format!("{module}.")))
}
