//! A store that is made from a snapshot: for `store restore` and `cluster restore`.

use crate::progress::Progress;
use crate::snapshot_file;
use regrow_encryption::{EncryptedDisk, MasterKeys, WrappedKey};
use regrow_model::Key;
use regrow_model::key::STORE_MEMBERS;
use regrow_model::secret::Keyring;
use regrow_store::backup::{self, BackupError, Checksum, Summary};
use regrow_store::disk::{Disk, RealDisk};
use regrow_store::relocate::RESERVED;
use regrow_store::{DeleteRangeRequest, Engine, Error, Options, RangeRequest, Store};
use regrow_text::size;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// Writes the store into a new folder, and blocks meanwhile. An encrypted snapshot becomes an encrypted store, with a new data key.
pub fn create(file: &Path, folder: &Path, checksum: Checksum, masters: &MasterKeys) -> Result<Summary, BackupError> {
    let mut bar = Progress::new();
    let progress = |done, of| bar.at(done, of, &size(done));
    let Some(snapshot) = snapshot_file::encrypted(file)? else {
        return backup::restore(file, folder, checksum, progress);
    };
    let encrypt = |plain| {
        let disk = EncryptedDisk::new(plain, masters)?;
        disk.convert(Some(&masters.for_sealing(&snapshot.footer.key.master)?))?;
        Ok(Arc::new(disk) as Arc<dyn Disk>)
    };
    backup::restore_through(snapshot.open(masters).map_err(BackupError::Read)?, folder, checksum, encrypt, progress)
}

/// Opens it, and removes what it says of where the store was, and of its members there: agents would go to the old ones.
pub async fn open(folder: &Path, masters: &MasterKeys) -> Result<Engine, Error> {
    let disk = RealDisk::open(folder).and_then(|disk| EncryptedDisk::new(Arc::new(disk), masters));
    let disk = disk.map_err(|source| Error::Disk {
        action: "open",
        file: folder.display().to_string(),
        source: source.into(),
    })?;
    let engine = Engine::open_at(Arc::new(disk), folder.to_owned(), Options::default())?;
    let members = Key::StoreMembers.to_string();
    for prefix in [RESERVED, STORE_MEMBERS, &members] {
        engine.delete_range(DeleteRangeRequest::prefix(prefix.to_owned())).await?;
    }
    Ok(engine)
}

/// Why these master keys do not open its secrets.
pub async fn secrets_error(engine: &Engine, masters: &MasterKeys) -> Result<Option<io::Error>, Error> {
    let keyring = engine.range(RangeRequest::key(Key::Keyring.to_string())).await?.kvs.pop();
    Ok(keyring.and_then(|keyring| open_data_keys(&keyring.value, masters).err()))
}

fn open_data_keys(keyring: &[u8], masters: &MasterKeys) -> io::Result<()> {
    let Keyring { master, data_keys, .. } = serde_json::from_slice(keyring)?;
    data_keys
        .into_iter()
        .try_for_each(|sealed| masters.unwrap_key(&WrappedKey { master: master.clone(), sealed }).map(drop))
}
