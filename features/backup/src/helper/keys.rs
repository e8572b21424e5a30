//! The key files of a repository on this node. Source: restic's "References", "Keys, Encryption and MAC".
//!
//! restic makes each key file cost half a second to open, so that a person's password cannot be guessed, and has no option for
//! that. Regrow's passwords have 256 random bits and gain nothing by it, but a move opens its repository twice while the app is stopped.

use crate::client::restic::Restic;
use crate::error::{OrderError, cannot};
use aes::cipher::{BlockCipherEncrypt, KeyInit, KeyIvInit, StreamCipher};
use aes::{Aes128, Aes256};
use base64::prelude::{BASE64_STANDARD, Engine};
use poly1305::Poly1305;
use regrow_sys::random::random_bytes;
use ring::digest::{SHA256, digest};
use std::path::Path;
use std::{fs, io};

const KEYS: &str = "keys";
/// About 3 ms.
const SCRYPT_LOG_N: u8 = 10;
const SCRYPT_R: u32 = 8;
const SCRYPT_P: u32 = 1;

/// Replaces the key file of `restic init`. restic refuses to remove it unless the new one has opened the repository.
pub(super) fn replace_initial(restic: &Restic, repository: &Path) -> Result<(), OrderError> {
    let folder = repository.join(KEYS);
    let initial = fs::read_dir(&folder).and_then(|mut files| files.next().ok_or(io::ErrorKind::NotFound)?);
    let initial = initial.map_err(cannot("read", &folder))?.file_name();
    let new = add(restic, repository, "recovery", restic.password())?;
    restic.run(restic.command(["key", "remove", "--key-hint", &new]).arg(initial)).map(drop)
}

/// Lets a random password open the repository. Returns the id of its key file.
pub(super) fn add(restic: &Restic, repository: &Path, user: &str, password: &str) -> Result<String, OrderError> {
    let content = key_file(user, password, restic.master_key()?);
    let id = hex::encode(digest(&SHA256, content.as_bytes()));
    let path = repository.join(KEYS).join(&id);
    regrow_sys::file::replace(&path, content.as_bytes(), 0o600).map_err(cannot("write", &path))?;
    Ok(id)
}

fn key_file(user: &str, password: &str, master_key: String) -> String {
    let salt = random_bytes::<64>();
    let cost = scrypt::Params::new(SCRYPT_LOG_N, SCRYPT_R, SCRYPT_P).expect("the constants are in range");
    let mut derived = [0; 64];
    scrypt::scrypt(password.as_bytes(), &salt, &cost, &mut derived).expect("the length is in range");
    let file = serde_json::json!({
        "created": jiff::Timestamp::now().to_string(),
        "username": user,
        "kdf": "scrypt",
        "N": 1 << SCRYPT_LOG_N,
        "r": SCRYPT_R,
        "p": SCRYPT_P,
        "salt": BASE64_STANDARD.encode(salt),
        "data": BASE64_STANDARD.encode(seal(&derived, master_key.into_bytes())),
    });
    file.to_string()
}

/// Returns a nonce, the message in AES-256-CTR, and its Poly1305-AES.
fn seal(derived: &[u8; 64], mut message: Vec<u8>) -> Vec<u8> {
    const FITS: &str = "each key has its cipher's length";
    let (encryption_key, mac_key) = derived.split_at(32);
    let (mac_k, mac_r) = mac_key.split_at(16);
    let nonce = random_bytes::<16>();
    ctr::Ctr128BE::<Aes256>::new_from_slices(encryption_key, &nonce).expect(FITS).apply_keystream(&mut message);

    let mut mac_s = aes::Block::from(nonce);
    Aes128::new_from_slice(mac_k).expect(FITS).encrypt_block(&mut mac_s);
    let mac = Poly1305::new_from_slice(&[mac_r, &mac_s].concat()).expect(FITS).compute_unpadded(&message);
    [&nonce[..], &message, &mac].concat()
}
