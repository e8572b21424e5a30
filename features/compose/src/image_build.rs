//! `build`, for `regrow deploy`.

use crate::dotenv::is_password;
use crate::environment::pairs;
use crate::node::Node;
use crate::project::Project;
use crate::{Error, Variables};
use regrow_model::app::join;
use regrow_model::spec::{ImageBuild, ImageSource};

/// Without these keys, a build would fail or give another image. Any other unread key becomes a note.
const REFUSED: [&str; 3] = ["dockerfile_inline", "additional_contexts", "ssh"];

pub(crate) fn translate(project: &Project<'_>, build: &Node) -> Result<ImageSource, Error> {
    if let Some(node) = REFUSED.iter().find_map(|key| build.get(key)) {
        return Err(node.invalid("this is not built; write it into a Dockerfile, or name a pushed `image`"));
    }
    let dockerfile = build.text("dockerfile").filter(|name| name.trim_start_matches("./") != "Dockerfile");
    let mut options = ImageBuild {
        dockerfile: dockerfile.map(str::to_owned),
        target: build.text("target").map(str::to_owned),
        ..ImageBuild::default()
    };
    let harmless: Variables = project.variables.clone().into_iter().filter(|(name, _)| !is_password(name)).collect();
    for (name, value, node) in pairs(build, "args") {
        let is_confidential = node.needs_more_than(&harmless)
            || is_password(name) && (value.is_none() || node.needs_more_than(&Variables::new()));
        match value.or(project.variables.get(name).map(String::as_str)) {
            Some(value) if is_confidential => {
                keep_out_of_spec(project, node, name, value)?;
                options.variables.insert(name.to_owned());
            }
            Some(value) => _ = options.args.insert(name.to_owned(), value.to_owned()),
            None => {}
        }
    }
    for node in build.list("secrets") {
        let name = node.as_text().or(node.text("source")).unwrap_or_default();
        let variable = format!("BUILD_SECRET_{}", name.to_ascii_uppercase().replace(['-', '.'], "_"));
        keep_out_of_spec(project, node, &variable, &secret_value(project, node, name)?)?;
        options.secrets.insert(node.text("target").unwrap_or(name).to_owned(), variable);
    }
    let folder = context(build).ok_or_else(|| build.invalid("the context must be in the app's folder"))?;
    Ok(ImageSource { folder, build: options })
}

/// The folder of the app that is built; `None`: it is outside.
pub(crate) fn context(build: &Node) -> Option<String> {
    let context = build.as_text().or(build.text("context")).unwrap_or(".");
    join("", context).filter(|_| !context.contains(':'))
}

fn secret_value(project: &Project<'_>, node: &Node, name: &str) -> Result<String, Error> {
    let definition = project.root.get("secrets").and_then(|secrets| secrets.entry(name));
    let value = match definition.map(|secret| (secret.text("file"), secret.text("environment"))) {
        Some((Some(file), _)) => (project.input.read)(&project.expand_home(file)).map_err(Error::Read)?,
        Some((None, Some(variable))) => project.variables.get(variable).cloned(),
        Some((None, None)) | None => None,
    };
    value.ok_or_else(|| node.invalid("this secret needs a `file` that exists, or an `environment` that is set"))
}

fn keep_out_of_spec(project: &Project<'_>, node: &Node, variable: &str, value: &str) -> Result<(), Error> {
    match project.build_variables.borrow_mut().insert(variable.to_owned(), value.to_owned()) {
        Some(other) if other != value => {
            Err(node.invalid("another build has another value under this name; rename one"))
        }
        Some(_) | None => Ok(()),
    }
}
