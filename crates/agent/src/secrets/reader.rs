//! Secrets, read where the spec says they are.

use crate::secrets::Keychain;
use regrow_model::limits::SECRET_BYTES_MAX;
use regrow_model::spec;
use regrow_store::{RangeRequest, Store};
use regrow_text::{Secret, decode_exact};
use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

/// Most bytes of a secret's file: a byte-order mark and a line's end do not count.
const FILE_BYTES_MAX: usize = SECRET_BYTES_MAX + 5;

/// Reads secrets on this machine and from the store. Cheap to clone.
#[derive(Clone)]
pub struct Secrets {
    store: Option<Arc<dyn Store>>,
    pub(crate) keychain: Keychain,
    /// No agent keeps the keychain up to date.
    is_standalone: bool,
}

impl Secrets {
    pub(crate) fn of_agent(store: Arc<dyn Store>, keychain: Keychain) -> Secrets {
        Secrets { store: Some(store), keychain, is_standalone: false }
    }

    /// `store`: `None` on a worker that knows no store.
    pub fn of_worker(store: Option<Arc<dyn Store>>, keychain: Keychain) -> Secrets {
        Secrets { store, keychain, is_standalone: true }
    }

    /// All of a run, by name. `root`: where relative paths start. Errors: a sentence that names the secret and where it
    /// is, and not its value.
    pub async fn all(
        &self,
        secrets: &BTreeMap<String, spec::Secret>,
        root: &str,
    ) -> Result<BTreeMap<String, Secret>, String> {
        let mut values = BTreeMap::new();
        for (name, secret) in secrets {
            values.insert(name.clone(), self.one(name, secret, root).await?);
        }
        Ok(values)
    }

    /// One of them. `name`: what it is called in the message.
    pub async fn one(&self, name: &str, secret: &spec::Secret, root: &str) -> Result<Secret, String> {
        let missing = |place: String, why: String| format!("the secret `{name}` is missing: {place} {why}");
        let large = || format!("the secret `{name}` has more than {} KiB", SECRET_BYTES_MAX >> 10);
        if let Some(stored) = &secret.secret {
            if self.is_standalone {
                let store = self
                    .store
                    .as_deref()
                    .ok_or_else(|| format!("the secret `{stored}` needs a worker with --store"))?;
                self.keychain.load(store).await?;
            }
            return self.keychain.newest(stored.clone()).await;
        }
        let bytes = match (&secret.file, &secret.env, &secret.key) {
            (Some(file), ..) => {
                let path = Path::new(root).join(file);
                let reading = tokio::task::spawn_blocking(move || read(&path));
                let bytes = reading
                    .await
                    .map_err(|error| std::io::Error::other(error.to_string()))
                    .flatten()
                    .map_err(|error| missing(format!("the file {file}"), format!("cannot be read: {error}")))?;
                if bytes.len() > FILE_BYTES_MAX {
                    return Err(large());
                }
                let value = Secret::decode(bytes).map_err(|why| format!("the secret `{name}`, file {file}: {why}"))?;
                return if value.expose().len() > SECRET_BYTES_MAX { Err(large()) } else { Ok(value) };
            }
            (_, Some(env), _) => match std::env::var(env) {
                Ok(value) => value.into_bytes(),
                Err(std::env::VarError::NotPresent) => {
                    return Err(missing(format!("the variable {env}"), "is not set for this worker".to_owned()));
                }
                // The error itself would show the value.
                Err(std::env::VarError::NotUnicode(_)) => {
                    return Err(missing(format!("the variable {env}"), "is not UTF-8".to_owned()));
                }
            },
            (.., Some(key)) => {
                let Some(store) = &self.store else {
                    return Err(missing(
                        format!("the key {key}"),
                        "is in a store, and this worker has none".to_owned(),
                    ));
                };
                let found = store.range(RangeRequest::key(key.clone())).await;
                let found =
                    found.map_err(|error| missing(format!("the key {key}"), format!("cannot be read: {error}")))?;
                match found.kvs.into_iter().next() {
                    Some(kv) => kv.value.to_vec(),
                    None => return Err(missing(format!("the key {key}"), "is not in the store".to_owned())),
                }
            }
            (None, None, None) => return Err(missing("its place".to_owned(), "is not named".to_owned())),
        };
        if bytes.len() > SECRET_BYTES_MAX {
            return Err(large());
        }
        let mut text = decode_exact(bytes).map_err(|why| format!("the secret `{name}`: {why}"))?;
        // `etcdctl put` takes the end of a file's one line along; text of several lines may need its last end.
        if text.find('\n') == text.len().checked_sub(1) {
            text.truncate(text.trim_end_matches(['\r', '\n']).len());
        }
        Ok(Secret::new(text))
    }
}

/// A regular file, as far as a secret may go and a byte more.
fn read(path: &Path) -> std::io::Result<Vec<u8>> {
    if !std::fs::metadata(path)?.is_file() {
        return Err(std::io::Error::other("it is not a file"));
    }
    let mut bytes = Vec::new();
    // One more tells that there is more.
    std::fs::File::open(path)?.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(file: Option<&str>, env: Option<&str>, key: Option<&str>) -> spec::Secret {
        spec::Secret {
            file: file.map(Into::into),
            env: env.map(Into::into),
            key: key.map(Into::into),
            secret: Default::default(),
        }
    }

    /// Shows that a secret in a file loses its line's end, and that what is missing is named with its place.
    #[tokio::test]
    async fn secrets_are_read_or_named() {
        let folder = tempfile::tempdir().expect("a folder");
        let root = folder.path().to_str().expect("UTF-8");
        std::fs::write(folder.path().join("token"), "hunter2\r\n").expect("written");
        std::fs::write(folder.path().join("large"), vec![b'x'; SECRET_BYTES_MAX + 1]).expect("written");
        let secrets = Secrets::of_worker(None, Keychain::new(Default::default()));
        let read = async |secret: spec::Secret| secrets.one("token", &secret, root).await;
        std::fs::write(folder.path().join("notepad"), "\u{feff}hunter2\r\n").expect("written");
        std::fs::write(folder.path().join("latin"), b"K\xF6ln").expect("written");
        for file in ["token", "notepad"] {
            assert_eq!(read(at(Some(file), None, None)).await, Ok(Secret::new("hunter2")), "{file}");
        }
        for (secret, place) in [
            (at(Some("other"), None, None), "the file other"),
            (at(Some("."), None, None), "not a file"),
            (at(None, Some("REGROW_NO_SUCH_VARIABLE"), None), "REGROW_NO_SUCH_VARIABLE is not set"),
            (at(None, None, Some("/secret/x")), "/secret/x is in a store"),
            (at(Some("large"), None, None), "more than 64 KiB"),
            (at(Some("latin"), None, None), "file latin: line 1 is not UTF-8"),
        ] {
            let message = read(secret).await.expect_err(place);
            assert!(message.contains("`token`") && message.contains(place), "{message}");
        }
    }
}
