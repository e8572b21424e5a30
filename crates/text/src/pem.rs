//! Certificates, keys and revocation lists from PEM files (RFC 7468).
//!
//! Read more kindly than by most libraries: a file whose line ends were lost (`echo $KEY > client.key`) or became `\n` in
//! letters, as in many settings of CI systems, is read like the original. No error repeats what is in a file.

use std::path::{Path, PathBuf};

use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use thiserror::Error;

use crate::file::bytes;
use crate::{EncodingError, FILE_BYTES_MAX, FileError, decode_exact};

/// Why a PEM file cannot be used. State is unchanged; the path is in each text, the content in none.
#[derive(Debug, Error)]
pub enum PemError {
    /// It cannot be read.
    #[error(transparent)]
    File(#[from] FileError),
    /// It has something else in it, or nothing.
    #[error("{}: there is no {wanted} in it{}", path.display(), listed(found))]
    Missing {
        /// The file.
        path: PathBuf,
        /// What was looked for.
        wanted: &'static str,
        /// The labels of what there is.
        found: Vec<String>,
    },
    /// A passphrase is needed, and nobody could type it.
    #[error(
        "{0}: the key is encrypted with a passphrase\n  write one without: openssl pkey -in {0} -out plain.key",
        path.display()
    )]
    Encrypted {
        /// The file.
        path: PathBuf,
    },
    /// DER or PKCS #12.
    #[error(
        "{0}: it is in binary form, not PEM\n  convert it: openssl x509 -inform der -in {0} -out cert.pem, or openssl pkcs12 for .p12 and .pfx",
        path.display()
    )]
    Binary {
        /// The file.
        path: PathBuf,
    },
    /// The TLS library does not accept what is in it.
    #[error("{}: {why}", path.display())]
    Rejected {
        /// The file.
        path: PathBuf,
        /// The library's reason.
        why: String,
    },
    /// Cut off, or changed.
    #[error("{}: the {label} in it is damaged: copy the file again", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What begins there, as `PRIVATE KEY`.
        label: String,
    },
}

fn listed(found: &[String]) -> String {
    if found.is_empty() { String::new() } else { format!(", only {}", found.join(", ")) }
}

/// The certificates of a file; at least one.
///
/// # Errors
/// [`PemError`].
pub fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, PemError> {
    Text::read(path)?.certificates()
}

/// The same for a text, which errors call `name`.
///
/// # Errors
/// [`PemError`].
pub fn certificates_in(name: &str, text: &str) -> Result<Vec<CertificateDer<'static>>, PemError> {
    Text::new(Path::new(name), text)?.certificates()
}

/// The private key of a file, the first if there are several.
///
/// # Errors
/// [`PemError`].
pub fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, PemError> {
    Text::read(path)?.private_key()
}

/// The same for a text, which errors call `name`.
///
/// # Errors
/// [`PemError`].
pub fn private_key_in(name: &str, text: &str) -> Result<PrivateKeyDer<'static>, PemError> {
    Text::new(Path::new(name), text)?.private_key()
}

/// The revocation lists of a file, which may be empty.
///
/// # Errors
/// [`PemError`].
pub fn revocation_lists(path: &Path) -> Result<Vec<CertificateRevocationListDer<'static>>, PemError> {
    Text::read(path)?.all()
}

/// A file in the form that the parser takes.
struct Text<'a> {
    path: &'a Path,
    text: String,
    labels: Vec<String>,
    encrypted: bool,
}

impl<'a> Text<'a> {
    fn read(path: &'a Path) -> Result<Text<'a>, PemError> {
        let bytes = bytes(path, FILE_BYTES_MAX)?;
        let is_der = bytes.starts_with(&[0x30]);
        let text = match decode_exact(bytes.clone()) {
            Ok(text) => text,
            Err(why @ EncodingError::Binary { line: 1 }) if !is_der => {
                return Err(FileError::Encoding { path: path.to_owned(), why }.into());
            }
            // Around the certificates there may be names in any encoding.
            Err(_) => String::from_utf8_lossy(&bytes).into_owned(),
        };
        if is_der && !text.contains(BEGIN) {
            return Err(PemError::Binary { path: path.to_owned() });
        }
        Text::new(path, &text)
    }

    fn new(path: &'a Path, text: &str) -> Result<Text<'a>, PemError> {
        Text { path, text: String::new(), labels: Vec::new(), encrypted: false }.take(&text.replace("\\n", "\n"))
    }

    /// Puts each section's marks on lines of their own, and takes white space out of what is between.
    fn take(mut self, text: &str) -> Result<Text<'a>, PemError> {
        let mut rest = text;
        while let Some((_, after)) = rest.split_once(BEGIN) {
            let Some((label, after)) = after.split_once(DASHES) else { break };
            let end = format!("-----END {label}{DASHES}");
            let Some((body, after)) = after.split_once(&end) else { return Err(self.damaged(label)) };
            rest = after;
            if label.starts_with("ENCRYPTED") || body.contains("ENCRYPTED") {
                self.encrypted = true;
                continue;
            }
            self.labels.push(shown(label));
            let body: String = body.split_whitespace().collect();
            self.text += &format!("{BEGIN}{label}{DASHES}\n{body}\n{end}\n");
        }
        Ok(self)
    }

    fn certificates(self) -> Result<Vec<CertificateDer<'static>>, PemError> {
        let found: Vec<CertificateDer<'static>> = self.all()?;
        if found.is_empty() { Err(self.missing("certificate")) } else { Ok(found) }
    }

    fn private_key(self) -> Result<PrivateKeyDer<'static>, PemError> {
        match self.all()?.into_iter().next() {
            Some(key) => Ok(key),
            None if self.encrypted => Err(PemError::Encrypted { path: self.path.to_owned() }),
            None => Err(self.missing("private key")),
        }
    }

    /// All of one kind.
    fn all<T: PemObject>(&self) -> Result<Vec<T>, PemError> {
        let read: Result<Vec<T>, _> = T::pem_slice_iter(self.text.as_bytes()).collect();
        // The parser's own words repeat lines of the file.
        read.map_err(|_| self.damaged(self.labels.first().map_or("text", String::as_str)))
    }

    fn damaged(&self, label: &str) -> PemError {
        PemError::Damaged { path: self.path.to_owned(), label: shown(label) }
    }

    fn missing(&self, wanted: &'static str) -> PemError {
        PemError::Missing { path: self.path.to_owned(), wanted, found: self.labels.clone() }
    }
}

const BEGIN: &str = "-----BEGIN ";
const DASHES: &str = "-----";

/// A label as messages show it: it is a few capital letters, unless the file is damaged.
fn shown(label: &str) -> String {
    let is_label =
        label.len() < 40 && label.bytes().all(|byte| byte.is_ascii_uppercase() || b" 0123456789".contains(&byte));
    if is_label { label.to_owned() } else { "first section".to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "-----BEGIN PRIVATE KEY-----\nc2VjcmV0IG9m\nIGEga2V5\n-----END PRIVATE KEY-----\n";

    fn key(text: &[u8]) -> Result<Vec<u8>, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("client.key");
        std::fs::write(&path, text).unwrap();
        private_key(&path).map(|key| key.secret_der().to_vec()).map_err(|error| {
            let (said, shown) = (error.to_string(), format!("{error:?}"));
            assert!(!said.contains("c2Vj") && !shown.contains("c2Vj") && !shown.contains("99, 50, 86"), "{shown}");
            said
        })
    }

    /// What editors, shells and settings of CI systems make of a key is the same key.
    #[test]
    fn keys_as_people_save_them() {
        let forms = [
            KEY.to_owned(),
            format!("\u{feff}{KEY}"),
            KEY.replace('\n', "\r\n"),
            KEY.replace('\n', " "),
            KEY.replace('\n', "\\n"),
            format!("KEY=\"{}\"", KEY.replace('\n', "")),
            format!("  {}", KEY.replace('\n', "\n  ")),
            format!("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n{KEY}"),
        ];
        for form in forms {
            assert_eq!(key(form.as_bytes()).as_deref(), Ok(&b"secret of a key"[..]), "{form}");
        }
        assert_eq!(key(&[b"subject=K\xF6ln\n", KEY.as_bytes()].concat()).as_deref(), Ok(&b"secret of a key"[..]));
    }

    /// Errors name the file, the cause and what to do, and never the content.
    #[test]
    fn errors_hold_no_key() {
        let cut = &KEY[..40];
        let changed = KEY.replace("IGEg", "I?Eg");
        let utf16: Vec<u8> = KEY.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (text, why) in [
            (cut.as_bytes(), "the PRIVATE KEY in it is damaged"),
            (changed.as_bytes(), "the PRIVATE KEY in it is damaged"),
            (b"c2VjcmV0IG9mIGEga2V5", "there is no private key in it"),
            (KEY.replace("PRIVATE KEY", "CERTIFICATE").as_bytes(), "no private key in it, only CERTIFICATE"),
            (KEY.replace("PRIVATE", "ENCRYPTED PRIVATE").as_bytes(), "encrypted with a passphrase"),
            (KEY.replace("\nc2", "\nProc-Type: 4,ENCRYPTED\n\nc2").as_bytes(), "encrypted with a passphrase"),
            (&utf16, "UTF-16"),
            (b"\x30\x82\x01\x00\x02", "binary form"),
        ] {
            let said = key(text).unwrap_err();
            assert!(said.contains(why) && said.contains("client.key"), "{said}");
        }
    }
}
