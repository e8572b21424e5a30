//! A cache on another machine: an agent, or any server of Bazel's HTTP cache. If it fails, builds go on without it.

use super::OUTPUTS;
use regrow_build::cache::{ActionResult, CacheError, Sha256};
use regrow_http::transfer::{Credentials, Transfer};
use regrow_text::url::without_password;

use regrow_build::error::{Cannot, Error, Result};
use regrow_build::{Scratch, say};
use std::cell::Cell;
use std::fs;

/// The client of a shared cache.
pub struct RemoteCache {
    url: String,
    credentials: Credentials,
    uploads: bool,
    /// After a failure it is not asked again: each request could wait for a timeout.
    has_failed: Cell<bool>,
}

impl RemoteCache {
    /// `url`: what comes before `/ac/` and `/cas/`. `uploads`: results are also written there.
    pub fn new(url: &str, credentials: Credentials, uploads: bool) -> Result<RemoteCache> {
        let refuse = |why: &str| Err(Error::Input(format!("the remote cache `{}` {why}", without_password(url))));
        if !url.starts_with("https://") && !url.starts_with("http://") {
            return refuse("is not a URL: write it as https://10.0.0.11:8500/cache");
        }
        if credentials.token.is_some() && !url.starts_with("https://") {
            return refuse("would get the token without TLS: use https://");
        }
        Ok(RemoteCache {
            url: url.trim_end_matches('/').to_owned(),
            credentials,
            uploads,
            has_failed: Cell::new(false),
        })
    }

    /// The same cache as options of Bazel. They may have secrets.
    pub(crate) fn for_bazel(&self) -> Vec<String> {
        let Credentials { token, ca, certificate, key } = &self.credentials;
        let mut options =
            vec![format!("--remote_cache={}", self.url), format!("--remote_upload_local_results={}", self.uploads)];
        options.extend(token.iter().map(|token| format!("--remote_header=Authorization=Bearer {}", token.expose())));
        for (name, file) in [("tls_certificate", ca), ("tls_client_certificate", certificate), ("tls_client_key", key)]
        {
            options
                .extend(file.iter().flat_map(std::path::absolute).map(|file| format!("--{name}={}", file.display())));
        }
        options
    }

    /// Copies a result into the local cache, and returns the hash of its archive.
    pub(super) fn fetch(&self, scratch: &Scratch, key: &Sha256) -> Option<Sha256> {
        let file = scratch.root().join("fetched");
        self.attempt(|| {
            if !self.request(&format!("ac/{key}"), Transfer::Get(&file))? {
                return Ok(None);
            }
            let result = fs::read(&file).cannot("read", &file)?;
            let archive = ActionResult::read(&result).and_then(|result| result.file(OUTPUTS));
            let archive = archive.ok_or_else(|| Error::Failed("its answer is not a result".to_owned()))?;
            if !self.request(&format!("cas/{archive}"), Transfer::Get(&file))? {
                return Ok(None);
            }
            let inserted = scratch.cache().insert(&file, Some(&archive));
            // It counts as missing: other blobs are still fetched, and a builder uploads this one again.
            if let Err(error @ CacheError::Mismatch { .. }) = inserted {
                say(format!("warning: a blob of the remote cache is damaged: {error}"));
                return Ok(None);
            }
            inserted?;
            scratch.cache().set_result(key, &result)?;
            Ok(Some(archive))
        })
    }

    /// Uploads a local result, if this machine is a builder. One that is not new is sent only if it is missing there.
    pub(super) fn share(&self, scratch: &Scratch, key: &Sha256, is_new: bool) {
        let (file, entry) = (scratch.root().join("shared"), format!("ac/{key}"));
        self.attempt(|| {
            if !self.uploads || !is_new && self.request(&entry, Transfer::Get(&file))? {
                return Ok(None);
            }
            let result = scratch.cache().result(key).unwrap_or_default();
            let Some(archive) = ActionResult::read(&result).and_then(|it| it.file(OUTPUTS)) else { return Ok(None) };
            let Some(blob) = scratch.cache().blob(&archive) else { return Ok(None) };
            // The blob first, so that no result is there without it.
            self.request(&format!("cas/{archive}"), Transfer::Put(&blob))?;
            fs::write(&file, result).cannot("write", &file)?;
            self.request(&entry, Transfer::Put(&file)).map(Some)
        });
    }

    /// `false`: the entry is not there.
    fn request(&self, entry: &str, transfer: Transfer<'_>) -> Result<bool> {
        let is_get = matches!(transfer, Transfer::Get(_));
        let verb = if is_get { "read" } else { "write" };
        let status = transfer.run(&format!("{}/{entry}", self.url), &self.credentials);
        // A server that refuses an upload may close the connection before its answer is read.
        let hint =
            |is_cut_off| if is_cut_off && !is_get { "; if you may not write there, check --token-file" } else { "" };
        match status.map_err(|error| Error::Failed(format!("{error}{}", hint(error.is_cut_off))))? {
            200..300 => Ok(true),
            404 if is_get => Ok(false),
            401 | 403 => Err(Error::Failed(format!("you may not {verb} there: check --token-file"))),
            status => Err(Error::Failed(format!("it answered {status} to a request to {verb} {entry}"))),
        }
    }

    fn attempt<T>(&self, work: impl FnOnce() -> Result<Option<T>>) -> Option<T> {
        if self.has_failed.get() {
            return None;
        }
        work().unwrap_or_else(|error| {
            say(format!("warning: going on without the remote cache {}: {error}", without_password(&self.url)));
            self.has_failed.set(true);
            None
        })
    }
}
