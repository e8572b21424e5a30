//! Adds a layer to the image of a Django app that keeps its debug pages from visitors, as a build without Docker does.

use crate::error::{Cannot, Result};
use crate::{Scratch, docker, program};
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The image's own `PYTHONPATH` stays.
const INSTRUCTIONS: &str = "COPY *.py /.regrow/\nENV PYTHONPATH=/.regrow${PYTHONPATH:+:$PYTHONPATH}\n";
const FILES: [(&str, &str); 2] = [
    ("sitecustomize.py", include_str!("sitecustomize.py")),
    ("regrow_debug_pages.py", regrow_detect::DEBUG_PAGES_MODULE),
];

/// Whether the context of a build has Django's `manage.py`, at its top or one folder below.
pub(super) fn is_django(context: &Path) -> bool {
    let below = std::fs::read_dir(context).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut folders = [context.to_owned()].into_iter().chain(below);
    folders.any(|folder| regrow_text::read(&folder.join("manage.py")).is_ok_and(|text| text.contains("django")))
}

/// Moves the tag `image` to an image with the layer.
pub(super) fn hide_debug_pages(scratch: &Scratch, image: &str) -> Result<()> {
    let context = scratch.folder("django-layer")?;
    let dockerfile = format!("FROM {image}\n{INSTRUCTIONS}");
    for (name, text) in FILES.into_iter().chain([("Dockerfile", dockerfile.as_str())]) {
        let path = context.join(name);
        std::fs::write(&path, text).cannot("write", &path)?;
        // The image may run as any user.
        std::fs::set_permissions(&path, Permissions::from_mode(0o644)).cannot("change", &path)?;
    }
    let mut build = docker::build(scratch, image);
    program::output(build.args(["--quiet", "--"]).arg(context), "").map(drop)
}
