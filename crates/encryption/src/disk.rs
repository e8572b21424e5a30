//! The store's disk, on which encryption can be switched on and off while the store runs.
//!
//! The file `key` has the [`WrappedKey`] as JSON. It is written before the first encrypted file and removed after the
//! last. Each file says by its header whether it is encrypted, so a store opens at any point of a conversion.

use crate::file::{EncryptedFile, is_encrypted};
use crate::{Key, MasterKeys, WrappedKey, invalid, snapshot};
use regrow_store::Snapshot;
use regrow_store::disk::{Disk, DiskFile};
use regrow_sys::lock;
use std::any::Any;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};

const KEY_FILE: &str = "key";
/// The engine removes files with this ending when it opens.
const TEMPORARY: &str = "convert.tmp";
/// Bytes that are copied between two syncs. A sync of the store's writer waits for all unsynced data.
const COPY_BYTES: u64 = 1 << 20;

/// A disk below the engine. Without a key it passes everything through.
pub struct EncryptedDisk {
    inner: Arc<dyn Disk>,
    state: Mutex<State>,
    converting: Mutex<()>,
}

struct State {
    key: Option<(Key, WrappedKey)>,
    /// Whether new files are encrypted.
    encrypts: bool,
    /// The engine opens all its files when it starts, so these are all.
    files: BTreeMap<String, Arc<Handle>>,
}

/// An open file, which a conversion replaces by its copy.
struct Handle {
    current: Mutex<Backing>,
    /// Held by writes, and by a conversion while it copies. Reads go on meanwhile. It has the disk if the folder must still
    /// be synced: until then, a crash could bring back the file that was replaced.
    writing: Mutex<Option<Arc<dyn Disk>>>,
}

#[derive(Clone)]
struct Backing {
    file: Arc<dyn DiskFile>,
    is_encrypted: bool,
}

impl EncryptedDisk {
    /// The master keys are read only if the store is encrypted.
    pub fn new(inner: Arc<dyn Disk>, masters: &MasterKeys) -> io::Result<EncryptedDisk> {
        let mut key = None;
        if inner.list()?.iter().any(|name| name == KEY_FILE) {
            let file = inner.open(KEY_FILE)?;
            let mut json = vec![0; file.len()?.min(COPY_BYTES) as usize];
            file.read_at(&mut json, 0)?;
            let wrapped =
                serde_json::from_slice(&json).map_err(|_| invalid(format!("the file `{KEY_FILE}` is damaged")))?;
            key = Some((masters.unwrap_key(&wrapped)?, wrapped));
        }
        let state = State { encrypts: key.is_some(), key, files: BTreeMap::new() };
        Ok(EncryptedDisk { inner, state: Mutex::new(state), converting: Mutex::new(()) })
    }

    /// Whether all files are encrypted under the master key with this id. `None`: whether none is encrypted.
    pub fn is_under(&self, master: Option<&str>) -> bool {
        let state = lock(&self.state);
        let has_key = state.key.as_ref().map(|(_, wrapped)| wrapped.master.as_str()) == master;
        has_key && state.encrypts == master.is_some() && state.unconverted().is_none()
    }

    /// Encrypts all files under a master key, or decrypts them for `None`. Another master key rewrites only the key file.
    ///
    /// The engine must be open, or the disk empty. It needs free space for a copy of the largest file. After an error
    /// the store works on, and another call continues.
    pub fn convert(&self, master: Option<&Key>) -> io::Result<()> {
        let _alone = lock(&self.converting);
        let converted = self.try_convert(master);
        if converted.is_err() {
            let _ = self.inner.remove(TEMPORARY);
        }
        converted
    }

    fn try_convert(&self, master: Option<&Key>) -> io::Result<()> {
        if let Some(master) = master {
            self.write_key(master)?;
        }
        lock(&self.state).encrypts = master.is_some();
        let next = || lock(&self.state).unconverted();
        while let Some(handle) = next() {
            self.replace(&handle)?;
        }
        let mut state = lock(&self.state);
        if master.is_none() && state.key.is_some() {
            // No crash may bring back an encrypted file after this.
            self.inner.sync_folder()?;
            self.inner.remove(KEY_FILE)?;
            state.key = None;
            self.inner.sync_folder()?;
        }
        Ok(())
    }

    fn write_key(&self, master: &Key) -> io::Result<()> {
        let key = lock(&self.state).key.clone().map_or_else(Key::generate, |(key, _)| key);
        let (wrapped, file) = (master.wrap(&key), self.inner.create(TEMPORARY)?);
        file.write_at(&serde_json::to_vec(&wrapped)?, 0)?;
        file.sync()?;
        self.inner.rename(TEMPORARY, KEY_FILE)?;
        self.inner.sync_folder()?;
        lock(&self.state).key = Some((key, wrapped));
        Ok(())
    }

    /// Copies a file in the other form, and puts the copy in its place.
    fn replace(&self, handle: &Arc<Handle>) -> io::Result<()> {
        let mut unsynced = lock(&handle.writing);
        let (old, new) = (handle.file(), lock(&self.state).create(&*self.inner, TEMPORARY)?);
        let len = old.len()?;
        for offset in (0..=len).step_by(COPY_BYTES as usize) {
            let mut bytes = vec![0; COPY_BYTES.min(len - offset) as usize];
            old.read_at(&mut bytes, offset)?;
            new.file.write_at(&bytes, offset)?;
            new.file.sync()?;
        }
        // The engine may have renamed or removed it meanwhile.
        let state = lock(&self.state);
        let Some((name, _)) = state.files.iter().find(|(_, known)| Arc::ptr_eq(known, handle)) else {
            return self.inner.remove(TEMPORARY);
        };
        self.inner.rename(TEMPORARY, name)?;
        *lock(&handle.current) = new;
        self.inner.sync_folder().inspect_err(|_| *unsynced = Some(self.inner.clone()))
    }
}

impl State {
    fn unconverted(&self) -> Option<Arc<Handle>> {
        self.files.values().find(|handle| lock(&handle.current).is_encrypted != self.encrypts).cloned()
    }

    fn create(&self, disk: &dyn Disk, name: &str) -> io::Result<Backing> {
        let file = disk.create(name)?;
        Ok(match self.key.as_ref().filter(|_| self.encrypts) {
            Some((key, _)) => Backing { file: Arc::new(EncryptedFile::create(file, key)?), is_encrypted: true },
            None => Backing { file, is_encrypted: false },
        })
    }

    fn add(&mut self, name: &str, backing: Backing) -> Arc<dyn DiskFile> {
        let handle = Arc::new(Handle { current: Mutex::new(backing), writing: Mutex::new(None) });
        self.files.insert(name.to_owned(), handle.clone());
        handle
    }
}

impl Disk for EncryptedDisk {
    fn lock(&self) -> io::Result<Result<Box<dyn Any + Send + Sync>, Option<u32>>> {
        self.inner.lock()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = lock(&self.state);
        if let Some(handle) = state.files.get(name) {
            return Ok(handle.clone());
        }
        let mut file = self.inner.open(name)?;
        let is_encrypted = is_encrypted(&*file)?;
        if is_encrypted {
            let (key, _) = state
                .key
                .as_ref()
                .ok_or_else(|| invalid(format!("it is encrypted, and the file `{KEY_FILE}` is missing")))?;
            file = Arc::new(EncryptedFile::open(file.clone(), file.len()?, key)?);
        }
        Ok(state.add(name, Backing { file, is_encrypted }))
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = lock(&self.state);
        state.files.remove(name);
        let backing = state.create(&*self.inner, name)?;
        Ok(state.add(name, backing))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = lock(&self.state);
        self.inner.rename(from, to)?;
        match state.files.remove(from) {
            Some(handle) => state.files.insert(to.to_owned(), handle),
            None => state.files.remove(to),
        };
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = lock(&self.state);
        self.inner.remove(name)?;
        let handle = state.files.remove(name);
        // Closing a large file takes long.
        drop(state);
        drop(handle);
        Ok(())
    }

    fn sync_folder(&self) -> io::Result<()> {
        self.inner.sync_folder()
    }

    fn export(&self, plain: Snapshot) -> Snapshot {
        match &lock(&self.state).key {
            Some((key, wrapped)) => snapshot::encrypt(plain, key, wrapped.clone()),
            None => plain,
        }
    }
}

impl Handle {
    fn file(&self) -> Arc<dyn DiskFile> {
        lock(&self.current).file.clone()
    }
}

impl DiskFile for Handle {
    fn len(&self) -> io::Result<u64> {
        self.file().len()
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file().read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let _writing = lock(&self.writing);
        self.file().write_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        let mut unsynced = lock(&self.writing);
        unsynced.as_ref().map(|disk| disk.sync_folder()).transpose()?;
        *unsynced = None;
        self.file().sync()
    }
}
