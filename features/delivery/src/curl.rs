//! Transfers by `curl`, which knows the proxies and certificates of the machine.

use crate::cache::{CacheError, Sha256};
use crate::error::{Error, Result};
use crate::{Scratch, program, say};
use regrow_text::Secret;
use std::path::{Path, PathBuf};

/// For an `https://` server.
#[derive(Clone, Debug, Default)]
pub struct Credentials {
    /// Sent as a bearer token.
    pub token: Option<Secret>,
    /// The authority of the server's certificate.
    pub ca: Option<PathBuf>,
    /// The client's certificate.
    pub certificate: Option<PathBuf>,
    /// Its private key.
    pub key: Option<PathBuf>,
}

pub(crate) enum Transfer<'a> {
    Get(&'a Path),
    Put(&'a Path),
}

/// Returns the HTTP status.
pub(crate) fn request(scratch: &Scratch, url: &str, credentials: &Credentials, transfer: Transfer<'_>) -> Result<u16> {
    let mut curl = scratch.command("curl");
    curl.args(["--disable", "--config", "-", "--silent", "--show-error", "--globoff", "--proto", "=http,https"]);
    curl.args(["--connect-timeout", "15", "--speed-time", "60", "--write-out", "%{http_code}"]);
    match transfer {
        Transfer::Get(file) => curl.args(["--location", "--output"]).arg(file),
        Transfer::Put(file) => curl.args(["--output", "/dev/null", "--upload-file"]).arg(file),
    };
    let Credentials { token, ca, certificate, key } = credentials;
    for (flag, file) in [("--cacert", ca), ("--cert", certificate), ("--key", key)] {
        curl.args(file.iter().flat_map(|file| [flag.as_ref(), file.as_os_str()]));
    }
    // On standard input, because other users can read command lines.
    let setting = |name: &str, value: &str| format!("{name} = \"{}\"\n", value.escape_debug());
    let bearer = token.iter().map(|token| setting("header", &format!("Authorization: Bearer {}", token.expose())));
    let settings: String = bearer.chain([setting("url", url)]).collect();
    Ok(program::output(&mut curl, &settings)?.parse().unwrap_or_default())
}

/// The file in the cache that has this checksum. It is downloaded if it is not there.
pub(crate) fn download(scratch: &Scratch, url: &str, sha256: &str) -> Result<PathBuf> {
    let expected = Sha256::parse(sha256).ok_or_else(|| Error::Input(format!("`{sha256}` is not a SHA-256")))?;
    if let Some(file) = scratch.cache().verified_blob(&expected) {
        return Ok(file);
    }
    let (file, name) = (scratch.root().join("download"), without_password(url));
    say(format!("downloading {name}"));
    let failed = |why: String| Error::Failed(format!("cannot download {name}: {why}"));
    match request(scratch, url, &Credentials::default(), Transfer::Get(&file)).map_err(|it| failed(it.to_string()))? {
        200 => {}
        status => return Err(failed(format!("the server answered {status}"))),
    }
    match scratch.cache().insert(&file, Some(&expected)) {
        Ok((_, file)) => Ok(file),
        Err(error @ CacheError::Mismatch { .. }) => Err(failed(format!("{error}; if you trust it, change `sha256`"))),
        Err(error) => Err(error.into()),
    }
}

/// A URL for messages.
pub(crate) fn without_password(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    host.rsplit_once('@').map_or_else(|| url.to_owned(), |(_, host)| format!("{scheme}://{host}{path}"))
}
