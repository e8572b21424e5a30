//! The password of a check. It is read for each run, so a changed file needs no restart.

use regrow_model::spec;
use regrow_text::Secret;
use std::env::VarError;
use std::path::Path;

/// Errors name where the password is, never its value.
pub(super) async fn read(source: &spec::Secret, directory: &str) -> Result<Secret, String> {
    let password = match (&source.file, &source.env) {
        (Some(file), _) => {
            let path = Path::new(directory).join(file);
            crate::blocking(move || from_file(&path)).await.map_err(|error| error.text)?
        }
        (None, Some(variable)) => std::env::var(variable).map(Secret::new).map_err(|error| match error {
            VarError::NotPresent => format!("the variable {variable} is not set for the agent"),
            VarError::NotUnicode(_) => format!("the variable {variable} is not UTF-8"),
        }),
        (None, None) => Err("it needs `file` or `env`".to_owned()),
    };
    password.map_err(|why| format!("cannot read the password: {why}"))
}

fn from_file(path: &Path) -> Result<Secret, String> {
    match path.metadata() {
        Ok(metadata) if metadata.is_file() => Secret::read(path).map_err(|error| error.to_string()),
        // A named pipe would block one more thread with each run.
        Ok(_) => Err(format!("{} is not a regular file", path.display())),
        Err(source) => Err(format!("{}: {}", path.display(), regrow_sys::error::reason(&source))),
    }
}
