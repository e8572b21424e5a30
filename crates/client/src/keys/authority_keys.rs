//! Keeps `ca.key` and `ca-old.key` in step with `ca.pem`, on a node that gets them from others.

use super::{CA, CA_KEY, CA_OLD_KEY, Folder, certificate_info, certificates};
use crate::exit::Failure;
use rcgen::{KeyPair, PublicKeyData};

const FILES: [&str; 2] = [CA_KEY, CA_OLD_KEY];

/// Whether the folder has the key of the authority that signs, and none of an authority that is no longer trusted.
pub fn is_current(folder: &Folder) -> bool {
    let [key, old] = FILES.map(|file| folder.read_if_there(file).ok().flatten().map(|text| place(folder, &text)));
    key == Some(Some(0)) && old != Some(None)
}

/// Sorts the folder's own keys and the `offered` ones into the two files. `false`: that of the signing authority is not among them,
/// and nothing was changed.
pub fn install(folder: &Folder, offered: &[String]) -> Result<bool, Failure> {
    let _lock = folder.lock()?;
    let own = FILES.map(|file| folder.read_if_there(file).ok().flatten());
    let at = |wanted| own.iter().flatten().chain(offered).find(|text| place(folder, text) == Some(wanted));
    // An older `ca.pem` that was copied here by mistake must not cost the newer key.
    let Some(key) = at(0).filter(|key| own[1].as_ref() != Some(key)) else { return Ok(false) };
    match at(1) {
        Some(old) => folder.write(CA_OLD_KEY, old)?,
        None if own[1].is_some() => folder.remove(CA_OLD_KEY)?,
        None => {}
    }
    folder.write(CA_KEY, key).map(|()| true)
}

/// The place in `ca.pem` of the certificate for a private key.
fn place(folder: &Folder, key: &str) -> Option<usize> {
    let public = KeyPair::from_pem(key).ok()?.subject_public_key_info();
    let authorities = certificates(&folder.path(CA)).ok()?;
    authorities.iter().position(|der| certificate_info(der).is_ok_and(|info| info.public_key == public))
}

#[cfg(test)]
mod tests {
    use super::super::Authority;
    use super::*;

    #[test]
    fn the_keys_follow_a_rotation_of_the_authority() {
        let place = tempfile::tempdir().expect("a folder");
        let folder = Folder::at(place.path().to_owned());
        let [old, new] = [(); 2].map(|()| Authority::create().expect("made").1);
        let step = |trusted: &[&str], offered: &str| {
            folder.write(CA, &trusted.concat()).expect("written");
            assert!(!is_current(&folder));
            assert_eq!(install(&folder, &[offered.to_owned()]), Ok(is_current(&folder)));
            FILES.map(|file| folder.read_if_there(file).expect("read").unwrap_or_default())
        };
        assert_eq!(step(&[&old.certificate], &new.key), ["", ""]);
        assert_eq!(step(&[&old.certificate], &old.key), [&old.key, ""]);
        assert_eq!(step(&[&new.certificate, &old.certificate], &new.key), [&*new.key, &old.key]);
        assert_eq!(step(&[&old.certificate], ""), [&*new.key, &old.key]);
        assert_eq!(step(&[&new.certificate], ""), [&new.key, ""]);
    }
}
