//! Images of this machine's Docker, by the `docker` command, which has the user's contexts and logins.

use crate::error::Result;
use crate::{Scratch, program};
use std::path::Path;

/// The id of an image that Docker has.
pub(crate) fn id(scratch: &Scratch, image: &str) -> Result<String> {
    program::output(scratch.command("docker").args(["image", "inspect", "--format", "{{.Id}}", "--", image]), "")
}

/// The same, after a pull if Docker does not have it.
pub(crate) fn pulled(scratch: &Scratch, image: &str) -> Result<String> {
    let pull = |_| {
        program::output(scratch.command("docker").args(["pull", "--quiet", "--", image]), "")?;
        id(scratch, image)
    };
    id(scratch, image).or_else(pull).map_err(|error| error.of(format!("cannot get the image {image}")))
}

pub(crate) fn save(scratch: &Scratch, images: &[&str], archive: &Path) -> Result<()> {
    let mut docker = scratch.command("docker");
    program::output(docker.args(["save", "--output"]).arg(archive).arg("--").args(images), "").map(drop)
}
