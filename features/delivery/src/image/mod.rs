//! Container images. An app becomes one layer on a base image, without a daemon and without running a container. A folder with
//! a Dockerfile goes to `docker build`.

mod archive;
mod flatten;

pub(crate) use archive::Archive;

use crate::app::{App, source_date};
use crate::cache::Sha256;
use crate::error::{Cannot, Error, Result};
use crate::{Scratch, docker, program, tool, tree};
use regrow_model::image::ImageName;
use serde_json::{Value, json};
use std::path::Path;

/// The port of an app in its container.
const PORT: u16 = 8080;

/// An image's name, and where it goes.
pub struct Destination<'a> {
    tag: String,
    file: Option<&'a Path>,
}

impl<'a> Destination<'a> {
    /// `file`: an archive for `docker load` that is also an OCI layout. Without it the image goes to this machine's Docker.
    pub fn new(tag: &str, file: Option<&'a Path>) -> Result<Destination<'a>> {
        let name = ImageName::of(tag);
        let checked = name.check().and(name.digest.map_or(Ok(()), |_| Err("it has a digest")));
        checked.map_err(|why| Error::Input(format!("`{tag}` cannot name an image: {why}")))?;
        Ok(Destination { tag: format!("{}:{}", name.repository, name.tag.unwrap_or("latest")), file })
    }

    /// The name with its tag.
    pub fn tag(&self) -> &str {
        &self.tag
    }
}

/// Runs `docker build`, and returns the image's id.
pub fn of_dockerfile(scratch: &Scratch, folder: &Path, destination: &Destination<'_>) -> Result<String> {
    let tag = destination.tag();
    program::run(scratch.command("docker").args(["build", "--force-rm", "--tag", tag, "--"]).arg(folder))?;
    if let Some(file) = destination.file {
        let saved = scratch.root().join("image.tar");
        docker::save(scratch, &[tag], &saved)?;
        scratch.replace_file(file, |new| tree::rename(&saved, new))?;
    }
    docker::id(scratch, tag)
}

/// Puts an app on a base image, and returns the new image's id. The same source and base give the same bytes.
///
/// `base`: the path of an archive or of an OCI layout, or the name of an image for Docker.
pub fn of_app(scratch: &Scratch, app: &App, base: &str, destination: &Destination<'_>) -> Result<String> {
    let time = source_date()?;
    let is_path = base.starts_with(['.', '/']) || base.ends_with(".tar") || Path::new(base).join("index.json").exists();
    let found = match is_path {
        true => Archive::read(scratch, Path::new(base)),
        false => docker::pulled(scratch, base).and_then(|id| Archive::of_docker(scratch, &id)),
    };
    let mut image = found.map_err(|error| error.of(format!("the base image {base}")))?;
    let results: Vec<_> = destination.file.into_iter().chain([Path::new(base)]).flat_map(Path::canonicalize).collect();
    let staged = app.stage(scratch, &|path| results.iter().any(|result| result == path))?;
    let (own, theirs) = (archive::architecture(), image.config["architecture"].as_str().unwrap_or_default());
    if staged.is_native && theirs != own {
        return Err(Error::Input(format!(
            "{} has code for {own}, and the base image {base} is for {theirs}",
            app.name
        )));
    }
    let mut listing = tree::list_all(&staged.root)?;
    // In the base they may be links, which an entry would replace.
    listing.retain(|path, _| !["opt", "usr", "usr/bin"].iter().any(|shared| path == Path::new(shared)));
    let layer = scratch.root().join("layer.tar");
    tree::pack(&staged.root, &listing, time, &layer)?;
    configure(&mut image, app, &Sha256::of_file(&layer).cannot("read", &layer)?, time);
    image.layers.push(layer);

    let written = scratch.root().join("image.tar");
    let id = image.write(scratch, destination.tag(), &written)?;
    match destination.file {
        Some(file) => scratch.replace_file(file, |new| tree::rename(&written, new))?,
        None => drop(program::output(scratch.command("docker").args(["load", "--input"]).arg(&written), "")?),
    }
    Ok(id)
}

/// Source: the OCI image specification, `config.md`.
fn configure(image: &mut Archive, app: &App, layer: &Sha256, time: u64) {
    let mut environment: Vec<(String, String)> = image.environment();
    environment.retain(|(name, _)| name != "PORT" && name != "HOME");
    if environment.iter().all(|(name, _)| name != "PATH") {
        environment.push(("PATH".to_owned(), tool::SYSTEM_PATH.to_owned()));
    }
    let environment = environment.iter().map(|(name, value)| format!("{name}={value}"));
    let first = app.processes.iter().find(|process| process.name == "web").or(app.processes.first());
    let created = humantime::format_rfc3339_seconds(std::time::UNIX_EPOCH + std::time::Duration::from_secs(time));
    let base = &image.config;
    let list = |known: &Value, more: Value| [known.as_array().cloned().unwrap_or_default(), vec![more]].concat();
    let mut config = json!({
        "architecture": base["architecture"],
        "os": "linux",
        "created": created.to_string(),
        "config": {
            "User": "10001:10001",
            "Env": environment.chain([format!("PORT={PORT}"), "HOME=/tmp".to_owned()]).collect::<Vec<_>>(),
            "Entrypoint": [format!("/usr/bin/{}", app.name), "run"],
            "Cmd": [first.map(|process| &process.name)],
            "WorkingDir": format!("/opt/{}", app.name),
            "ExposedPorts": {format!("{PORT}/tcp"): {}},
        },
        "rootfs": {"type": "layers", "diff_ids": list(&base["rootfs"]["diff_ids"], json!(format!("sha256:{layer}")))},
    });
    if base["history"].is_array() {
        config["history"] = list(&base["history"], json!({"created_by": "regrow image build"})).into();
    }
    if base["variant"].is_string() {
        config["variant"] = base["variant"].clone();
    }
    image.config = config;
}
