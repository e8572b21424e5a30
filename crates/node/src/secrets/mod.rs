//! Plain values of secrets on a node: they go into processes and files, and are masked in what comes back.

mod finder;
mod json;
mod mask;
mod memory;
mod parts;
mod workload;

pub use mask::Mask;
pub use memory::MemoryFolder;
pub(crate) use workload::{fill_workload, folder_of, remove_files};

use crate::error::error;
use crate::release::Release;
use aho_corasick::AhoCorasick;
use base64::Engine;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use regrow_model::action::File;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::secret::{Placeholder, SecretVersion};
use regrow_model::spec::Encoding;
use regrow_text::Secret;
use std::fmt;
use std::sync::Arc;

type Open = dyn Fn(&SecretVersion) -> Result<Secret, String> + Send + Sync;

/// Opens the cluster's secrets. Cheap to clone. The default has none.
#[derive(Clone)]
pub struct SecretReader(Arc<Open>);

impl SecretReader {
    /// `open` may block. Its error is a sentence without the value.
    pub fn new(open: impl Fn(&SecretVersion) -> Result<Secret, String> + Send + Sync + 'static) -> SecretReader {
        SecretReader(Arc::new(open))
    }

    /// Blocks.
    pub fn read(&self, secret: &SecretVersion) -> Result<Secret, WorldError> {
        (self.0)(secret).map_err(|why| error(WorldErrorKind::Other, why))
    }

    /// A rendered file with the values in place of the placeholders. Blocks.
    pub fn fill(&self, content: Vec<u8>, placeholders: &[Placeholder]) -> Result<Vec<u8>, WorldError> {
        if placeholders.is_empty() {
            return Ok(content);
        }
        let value = |it: &Placeholder| self.read(&it.secret).map(|value| encoded(value.expose(), it.encoding));
        let values = placeholders.iter().map(value).collect::<Result<Vec<_>, _>>()?;
        // In one pass: a value that looks like a placeholder stays as it is.
        let finder = AhoCorasick::new(placeholders.iter().map(ToString::to_string)).expect("placeholders are short");
        Ok(finder.replace_all_bytes(&content, &values))
    }

    /// The same for a set. Blocks.
    pub(crate) fn fill_files(&self, files: &[File]) -> Result<Vec<File>, WorldError> {
        let mut files = files.to_vec();
        for file in files.iter_mut().filter(|file| !file.secrets.is_empty()) {
            file.content = String::from_utf8_lossy(&self.fill(file.content.as_bytes().to_vec(), &file.secrets)?).into();
        }
        Ok(files)
    }

    /// The mask for these secrets and the decrypted files of this release; `None` if there are none.
    pub async fn mask(
        &self,
        secrets: Vec<SecretVersion>,
        release: Option<Release>,
    ) -> Result<Option<Arc<Mask>>, WorldError> {
        if secrets.is_empty() && release.is_none() {
            return Ok(None);
        }
        let reader = self.clone();
        let values = crate::blocking(move || {
            let decrypted = release.iter().flat_map(Release::decrypted).map(Ok);
            secrets.iter().map(|it| reader.read(it)).chain(decrypted).collect::<Result<Vec<_>, _>>()
        });
        let values = values.await??;
        Ok((!values.is_empty()).then(|| Arc::new(Mask::new(&values))))
    }

    /// A text without these secrets. If one of them cannot be read, it is the reason for that instead.
    pub async fn masked(&self, text: String, secrets: Vec<SecretVersion>, release: Option<Release>) -> String {
        match self.mask(secrets, release).await {
            Ok(Some(mask)) => mask.look(text.as_bytes()).masked(text, true),
            Ok(None) => text,
            Err(error) => error.text,
        }
    }
}

impl Default for SecretReader {
    fn default() -> SecretReader {
        SecretReader::new(|secret| Err(format!("there is no secret `{}`", secret.name)))
    }
}

impl fmt::Debug for SecretReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretReader")
    }
}

/// A value as it is written in an encoding.
pub fn encoded(value: &str, encoding: Encoding) -> String {
    match encoding {
        Encoding::Plain => value.to_owned(),
        Encoding::Json => serde_json::Value::from(value).to_string(),
        Encoding::Url => utf8_percent_encode(value, NON_ALPHANUMERIC).to_string(),
        Encoding::Base64 => base64::engine::general_purpose::STANDARD.encode(value),
    }
}
