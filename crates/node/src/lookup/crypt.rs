//! Values that `crypt` has written: compressed with gzip, encrypted with OpenPGP, and encoded in base64.

use crate::program::{self, LOCAL_TIMEOUT};
use crate::secrets::MemoryFolder;
use base64::Engine;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

pub(super) async fn decrypt(value: &str, keyring: &Path) -> Result<String, String> {
    let encrypted = base64::engine::general_purpose::STANDARD.decode(value.split_whitespace().collect::<String>());
    let encrypted = encrypted.map_err(|_| "the value is not encrypted: it is not base64")?;
    let key = std::fs::read(keyring).map_err(|error| format!("cannot read {}: {error}", keyring.display()))?;
    // The agent of gpg ends when its folder is removed.
    let parent = MemoryFolder::of_user().create("gpg", 0o700).map_err(|error| error.text)?;
    let home = tempfile::Builder::new().permissions(PermissionsExt::from_mode(0o700)).tempdir_in(parent);
    let home = home.map_err(|error| format!("cannot create a folder for gpg: {error}"))?;
    gpg(home.path(), "--import", &key).await?;
    let compressed = gpg(home.path(), "--decrypt", &encrypted).await?;
    let plain = program::output(program::command("gzip").arg("-dc"), &compressed, LOCAL_TIMEOUT).await?;
    String::from_utf8(plain).map_err(|_| "the decrypted value is not UTF-8 text".to_owned())
}

async fn gpg(home: &Path, verb: &str, input: &[u8]) -> Result<Vec<u8>, String> {
    let mut gpg = program::command("gpg");
    gpg.arg("--homedir").arg(home).args(["--batch", "--quiet", "--pinentry-mode", "error", verb]);
    program::output(&mut gpg, input, LOCAL_TIMEOUT).await
}
