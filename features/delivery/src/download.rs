//! Downloads of pinned files, through the cache.

use regrow_build::cache::{CacheError, Sha256};
use regrow_build::error::{Error, Result};
use regrow_build::{Scratch, say};
use regrow_http::transfer::{Credentials, Transfer};
use regrow_text::url::without_password;
use std::path::PathBuf;

/// The file in the cache that has this checksum. It is downloaded if it is not there.
pub(crate) fn download(scratch: &Scratch, url: &str, sha256: &str) -> Result<PathBuf> {
    let expected = Sha256::parse(sha256).ok_or_else(|| Error::Input(format!("`{sha256}` is not a SHA-256")))?;
    if let Some(file) = scratch.cache().verified_blob(&expected) {
        return Ok(file);
    }
    let (file, name) = (scratch.root().join("download"), without_password(url));
    say(format!("downloading {name}"));
    let failed = |why: String| Error::Failed(format!("cannot download {name}: {why}"));
    match Transfer::Get(&file).run(url, &Credentials::default()).map_err(|error| failed(error.why))? {
        200 => {}
        status => return Err(failed(format!("the server answered {status}"))),
    }
    match scratch.cache().insert(&file, Some(&expected)) {
        Ok((_, file)) => Ok(file),
        Err(error @ CacheError::Mismatch { .. }) => Err(failed(format!("{error}; if you trust it, change `sha256`"))),
        Err(error) => Err(error.into()),
    }
}
