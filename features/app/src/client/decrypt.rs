//! Decrypts a file of a repository with `age` or `sops`.

use super::FileError;
use regrow_model::app::Encryption;
use regrow_node::program::{self, LOCAL_TIMEOUT};
use regrow_text::Secret;
use std::path::Path;

/// The plain bytes of the file `name`. `key`: age identities, one on each line.
pub async fn decrypt(name: &str, bytes: &[u8], encryption: Encryption, key: &Secret) -> Result<Vec<u8>, FileError> {
    tracing::debug!("decrypting {name} with {encryption:?}");
    // The programs quote lines that they cannot read, so they get only well-formed ones.
    let is_identity =
        |line: &&str| line.starts_with("AGE-") && line.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
    let identities: Vec<&str> = key.expose().split(['\r', '\n']).map(str::trim).filter(is_identity).collect();
    if identities.is_empty() {
        return Err(FileError::NoIdentity(name.to_owned()));
    }
    let folder = tempfile::tempdir().map_err(super::cannot("decrypt", Path::new(name)))?;
    let file = folder.path().join(Path::new(name).file_name().unwrap_or_default());
    let write = |bytes: &[u8]| std::fs::write(&file, bytes).map_err(super::cannot("write", &file));
    let keys = identities.join("\n");
    let plain = match encryption {
        Encryption::Age => {
            write(bytes)?;
            let mut age = program::command("age");
            program::output(age.args(["--decrypt", "--identity", "-"]).arg(file), keys.as_bytes(), LOCAL_TIMEOUT).await
        }
        Encryption::Sops => {
            let text = String::from_utf8_lossy(bytes).replace("\r\n", "\n");
            write(text.as_bytes())?;
            let mut sops = program::command("sops");
            sops.env("HOME", folder.path()).env("SOPS_AGE_KEY", keys).env("AWS_EC2_METADATA_DISABLED", "true");
            let format = sops_format(name, &text);
            sops.args(["--input-type", format, "--output-type", format]);
            program::output(sops.arg("--decrypt").arg(file), &[], LOCAL_TIMEOUT).await
        }
    };
    let cause = |why: &str| why.split("; ").next().unwrap_or_default().trim_start_matches("age: error: ").to_owned();
    let masked = |why: &str| identities.iter().fold(cause(why), |why, key| why.replace(key, "***"));
    plain.map_err(|why| FileError::Decrypt { file: name.to_owned(), output: masked(&why) })
}

/// sops takes the format from the end of the name, and so cannot read `.env.production`. A binary file is JSON with the
/// single key `data`. Only under the name `*.json` can that also be the content itself.
fn sops_format(name: &str, text: &str) -> &'static str {
    if let Ok(serde_json::Value::Object(all)) = serde_json::from_str(text) {
        let is_wrapped = all.len() == 2 && all.get("data").is_some_and(serde_json::Value::is_string);
        return if is_wrapped && !name.ends_with(".json") { "binary" } else { "json" };
    }
    let marks = [("sops_mac=", "dotenv"), ("[sops]", "ini")];
    marks
        .into_iter()
        .find(|(mark, _)| text.lines().any(|line| line.starts_with(mark)))
        .map_or("yaml", |(_, format)| format)
}
