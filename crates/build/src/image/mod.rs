//! Container images. An app or any folder becomes one layer on a base image, without a daemon and without running a container. A folder with
//! a Dockerfile goes to `docker build`.

mod archive;
mod flatten;

pub use archive::Archive;

use crate::app::probe::PORT;
use crate::app::trial::{Surroundings, USER};
use crate::app::{App, NEVER, real_folder, source_date};
use crate::cache::Sha256;
use crate::error::{Cannot, Error, Result};
use crate::{Scratch, docker, program, tree};
use regrow_model::image::ImageName;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// A folder that is no app, and its place in an image.
pub struct PlainFolder<'a> {
    /// On this machine.
    pub path: &'a Path,
    /// In the image, from its root.
    pub at: &'a Path,
    /// Patterns of files to leave out.
    pub exclude: &'a [String],
    /// If it is empty, that of the base stays.
    pub command: &'a [String],
}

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
    let mut image = read_base(scratch, base)?;
    let app = &app.with_fetched_runtime(scratch)?;
    let results = results(base, destination);
    let staged = app.stage(scratch, &|path| results.iter().any(|result| result == path))?;
    let own = archive::architecture();
    let theirs = image.config["architecture"].as_str().unwrap_or_default();
    if staged.is_native && theirs != own {
        return Err(Error::Input(format!(
            "{} has code for {own}, and the base image {base} is for {theirs}",
            app.name
        )));
    }
    let mut listing = tree::list_all(&staged.root)?;
    // In the base they may be links, which an entry would replace.
    listing.retain(|path, _| !["opt", "usr", "usr/bin"].iter().any(|shared| path == Path::new(shared)));
    let open = Vec::from_iter(staged.writable.iter().map(|it| Path::new("opt").join(&app.name).join(it)));
    image.config["config"] = settings(&image, app);
    app.try_out(scratch, &staged, Surroundings::Image(&image))?;
    add_layer(scratch, &mut image, &staged.root, &listing, &open)?;
    deliver(scratch, &image, destination)
}

/// The same for the files of any folder. The base keeps its user, its variables and its ports.
pub fn of_folder(
    scratch: &Scratch,
    folder: &PlainFolder<'_>,
    base: &str,
    destination: &Destination<'_>,
) -> Result<String> {
    let source = real_folder(folder.path)?;
    let mut results = results(base, destination);
    results.extend(scratch.cache().root().canonicalize());
    let patterns = || NEVER.into_iter().chain([".npmrc"]).chain(folder.exclude.iter().map(String::as_str));
    let files = tree::list(&source, Path::new(""), &|path| {
        patterns().any(|it| tree::matches(it, path)) || results.contains(&source.join(path))
    })?;
    App::refuse_private_files(&source, &files)?;
    let mut image = read_base(scratch, base)?;
    let root = scratch.folder("root")?;
    tree::copy(&source, &files, &root.join(folder.at))?;
    let mut listing = tree::list_all(&root)?;
    // An entry would replace a link of the base, such as /bin, or the owner and mode of its folder.
    let parents =
        std::collections::BTreeSet::from_iter(listing.keys().filter_map(|path| path.parent()).map(Path::to_owned));
    listing.retain(|path, _| !parents.contains(path));
    if !folder.command.is_empty() {
        let settings = &mut image.config["config"];
        (settings["Entrypoint"], settings["Cmd"]) = (Value::Null, json!(folder.command));
        settings["WorkingDir"] = json!(format!("/{}", folder.at.display()));
    }
    add_layer(scratch, &mut image, &root, &listing, &[])?;
    deliver(scratch, &image, destination)
}

fn read_base(scratch: &Scratch, base: &str) -> Result<Archive> {
    let is_path = base.starts_with(['.', '/']) || base.ends_with(".tar") || Path::new(base).join("index.json").exists();
    let found = match is_path {
        true => Archive::read(scratch, Path::new(base)),
        false if base == "scratch" => Ok(Archive::empty()),
        false => docker::pulled(scratch, base).and_then(|id| Archive::of_docker(scratch, &id)),
    };
    let mut image = found.map_err(|error| error.of(format!("the base image {base}")))?;
    if !image.config["config"].is_object() {
        image.config["config"] = json!({});
    }
    Ok(image)
}

/// The files of the command itself, which may lie in the folder.
fn results(base: &str, destination: &Destination<'_>) -> Vec<PathBuf> {
    let base = Some(Path::new(base))
        .filter(|path| path.is_file() || path.join("index.json").exists() || path.join("manifest.json").exists());
    destination.file.into_iter().chain(base).flat_map(Path::canonicalize).collect()
}

fn deliver(scratch: &Scratch, image: &Archive, destination: &Destination<'_>) -> Result<String> {
    let written = scratch.root().join("image.tar");
    let id = image.write(scratch, destination.tag(), &written)?;
    match destination.file {
        Some(file) => scratch.replace_file(file, |new| tree::rename(&written, new))?,
        None => drop(program::output(scratch.command("docker").args(["load", "--input"]).arg(&written), "")?),
    }
    Ok(id)
}

/// Source: the OCI image specification, `config.md`.
fn settings(image: &Archive, app: &App) -> Value {
    let mut environment: Vec<(String, String)> = image.environment();
    environment.retain(|(name, _)| name != "PORT" && name != "HOME");
    if environment.iter().all(|(name, _)| name != "PATH") {
        environment.push(("PATH".to_owned(), crate::bwrap::SYSTEM_PATH.to_owned()));
    }
    let environment = environment.iter().map(|(name, value)| format!("{name}={value}"));
    let first = app.processes.iter().find(|process| process.name == "web").or(app.processes.first());
    json!({
        "User": format!("{USER}:{USER}"),
        "Env": environment.chain([format!("PORT={PORT}"), "HOME=/tmp".to_owned()]).collect::<Vec<_>>(),
        "Entrypoint": [format!("/usr/bin/{}", app.name), "run"],
        "Cmd": [first.map(|process| &process.name)],
        "WorkingDir": format!("/opt/{}", app.name),
        "ExposedPorts": {format!("{PORT}/tcp"): {}},
    })
}

/// `open`: the folders in which every user may create files.
fn add_layer(
    scratch: &Scratch,
    image: &mut Archive,
    root: &Path,
    listing: &tree::Listing,
    open: &[PathBuf],
) -> Result<()> {
    let time = source_date()?;
    let file = scratch.root().join("layer.tar");
    tree::pack_with_open_folders(root, listing, open, time, &file)?;
    let layer = Sha256::of_file(&file).cannot("read", &file)?;
    image.layers.push(file);
    let created = humantime::format_rfc3339_seconds(std::time::UNIX_EPOCH + std::time::Duration::from_secs(time));
    let base = &image.config;
    let list = |known: &Value, more: Value| [known.as_array().cloned().unwrap_or_default(), vec![more]].concat();
    let mut config = json!({
        "architecture": base["architecture"],
        "os": "linux",
        "created": created.to_string(),
        "config": base["config"],
        "rootfs": {"type": "layers", "diff_ids": list(&base["rootfs"]["diff_ids"], json!(format!("sha256:{layer}")))},
    });
    if base["history"].is_array() {
        config["history"] = list(&base["history"], json!({"created_by": "regrow image build"})).into();
    }
    if base["variant"].is_string() {
        config["variant"] = base["variant"].clone();
    }
    image.config = config;
    Ok(())
}
