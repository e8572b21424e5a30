//! Images of this machine's Docker, by the `docker` command, which has the user's contexts and logins.

use crate::error::{Error, Result};
use crate::{Scratch, program};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;

/// A script of `sh` that installs the distribution's Docker, unless the machine has an engine.
pub const INSTALL_SCRIPT: &str = include_str!("install_docker.sh");

/// The beginning of `docker build`.
pub fn build(scratch: &Scratch, tag: &str) -> Command {
    let mut build = scratch.command("docker");
    // An attestation has the time of the build, and would give the same image a new id.
    build.env("BUILDX_NO_DEFAULT_ATTESTATIONS", "1");
    build.args(["build", "--force-rm", "--tag", tag]);
    build
}

/// The id of an image that Docker has.
pub fn id(scratch: &Scratch, image: &str) -> Result<String> {
    program::output(scratch.command("docker").args(["image", "inspect", "--format", "{{.Id}}", "--", image]), "")
}

/// The same, after a pull if Docker does not have it.
pub fn pulled(scratch: &Scratch, image: &str) -> Result<String> {
    let pull = |_| {
        program::output(scratch.command("docker").args(["pull", "--quiet", "--", image]), "")?;
        id(scratch, image)
    };
    id(scratch, image).or_else(pull).map_err(|error| error.of(format!("cannot get the image {image}")))
}

/// The settings of an image that Docker has, with those of its base.
pub fn config(scratch: &Scratch, image: &str) -> Result<Value> {
    Ok(inspect(scratch, image)?["Config"].clone())
}

/// All that a container gets from an image. Two builds can agree in this and differ in their ids: with containerd's image
/// store, the id also covers a record of the build with its time.
pub fn content(scratch: &Scratch, image: &str) -> Result<Value> {
    let found = inspect(scratch, image)?;
    let mut config = found["Config"].as_object().cloned().unwrap_or_default();
    // The id of the build's previous step.
    config.remove("Image");
    Ok(json!([found["Os"], found["Architecture"], found["Variant"], found["RootFS"], config]))
}

fn inspect(scratch: &Scratch, image: &str) -> Result<Value> {
    let json = program::output(
        scratch.command("docker").args(["image", "inspect", "--format", "{{json .}}", "--", image]),
        "",
    )?;
    serde_json::from_str(&json)
        .map_err(|error| Error::Failed(format!("cannot read Docker's description of {image}: {error}")))
}

/// Writes images into one tar archive.
pub fn save(scratch: &Scratch, images: &[&str], archive: &Path) -> Result<()> {
    let mut docker = scratch.command("docker");
    program::output(docker.args(["save", "--output"]).arg(archive).arg("--").args(images), "").map(drop)
}
