//! A signed APT repository in a folder. Source: Debian's wiki, "DebianRepository/Format", for a flat repository.
//!
//! `InRelease` is replaced last, and names its list of packages by its hash. So a client sees the old state or the new one, also
//! if the command is killed.

use crate::cache::Sha256;
use crate::error::{Cannot, Error, Result};
use crate::{Scratch, program, say, tree};
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

const RELEASE: &str = "InRelease";
const PUBLIC_KEY: &str = "key.asc";
const LISTS: &str = "by-hash/SHA256";
/// Earlier lists stay for clients that are in the middle of an update.
const LISTS_KEPT: usize = 5;

/// A repository that is locked, and whose key is ready.
pub struct Repository<'a> {
    scratch: &'a Scratch,
    folder: PathBuf,
    /// The home of gpg. By this handle its path is short enough for a socket.
    keyring: File,
    _lock: File,
}

/// A `.deb`.
struct PackageFile {
    path: PathBuf,
    control: String,
    hash: Sha256,
}

impl<'a> Repository<'a> {
    /// Creates it if necessary, and with it the secret `key` if that does not exist.
    pub fn open(scratch: &'a Scratch, folder: &Path, key: &Path) -> Result<Repository<'a>> {
        if ["dists", "Packages", "Release", RELEASE].iter().any(|name| folder.join(name).exists())
            && !Repository::is_at(folder)
        {
            return Err(Error::Input(format!(
                "{} is another program's repository: name a new folder",
                folder.display()
            )));
        }
        create_folder(folder)?;
        let folder = folder.canonicalize().cannot("find", folder)?;
        let key = &std::path::absolute(key).cannot("find", key)?;
        if key.ancestors().find_map(|it| it.canonicalize().ok()).is_some_and(|it| it.starts_with(&folder)) {
            return Err(Error::Input(
                "every client could read the secret key there: keep it outside the repository".to_owned(),
            ));
        }
        let lock = File::open(&folder).and_then(|it| it.lock().map(|()| it)).cannot("lock", &folder)?;
        let home = scratch.folder("gpg")?;
        let keyring = fs::set_permissions(&home, PermissionsExt::from_mode(0o700))
            .and_then(|()| File::open(&home))
            .cannot("open", &home)?;
        let repository = Repository { scratch, folder, keyring, _lock: lock };
        repository.load_key(key).map_err(|error| error.of(format!("the key {}", key.display())))?;
        Ok(repository)
    }

    pub(super) fn is_at(folder: &Path) -> bool {
        folder.join(LISTS).exists() && !folder.join("Release").exists()
    }

    /// Adds a package, and returns its new path. Of its versions, it and the highest `keep` stay.
    pub fn publish(&self, file: &Path, keep: usize) -> Result<PathBuf> {
        let mut new = self.read(file)?;
        let pool = self.folder.join("pool");
        // Its control file is in front, and can be read from half a download.
        program::output(self.scratch.command("dpkg-deb").args(["--contents", "--"]).arg(file), "")?;
        let name = ["Package", "Version", "Architecture"].map(|name| new.field(name)).join("_").replace(':', "_");
        if !name.chars().all(|c| c.is_ascii_alphanumeric() || "_.+-~".contains(c)) {
            return Err(Error::Input(format!("{} has no valid name and version", file.display())));
        }
        new.path = pool.join(name + ".deb");
        create_folder(&pool)?;
        let files = tree::list_all(&pool)?.into_keys().filter(|path| tree::matches("/*.deb", path));
        let mut all = files.map(|path| self.read(&pool.join(path))).collect::<Result<Vec<_>>>()?;
        for other in all.iter().filter(|it| it.competes_with(&new) && it.hash != new.hash) {
            if !self.compares(other, "eq", &new)? {
                continue;
            }
            let help = "servers that have it would not upgrade, so choose a higher version";
            return Err(Error::Input(format!("{} is published with other content: {help}", other.path.display())));
        }
        all.retain(|other| other.path != new.path);
        let outdated = self.outdated(&all, &new, keep)?;
        let path = new.path.clone();
        self.put(&path, &mut File::open(file).cannot("read", file)?, SystemTime::now())?;
        all.retain(|other| !outdated.contains(&other.path));
        all.insert(all.partition_point(|other| other.path < path), new);
        self.write_index(&all)?;
        outdated.iter().try_for_each(|old| tree::remove(old))?;
        Ok(path)
    }

    fn load_key(&self, key: &Path) -> Result<()> {
        let public = self.folder.join(PUBLIC_KEY);
        match (key.exists(), public.exists()) {
            (true, _) => drop(self.gpg(&["--import", &key.to_string_lossy()], "")?),
            (false, true) => {
                return Err(Error::Input("it does not exist: name the repository's key with --sign-key".to_owned()));
            }
            (false, false) => self.create_key(key)?,
        }
        self.gpg(&["--clearsign"], "").map_err(|error| error.of("it must be a secret key without a passphrase"))?;
        let own = self.gpg(&["--armor", "--export"], "")? + "\n";
        let fingerprint = |key: &str| {
            let listed = self.gpg(&["--with-colons", "--show-keys"], key)?;
            Ok::<_, Error>(listed.lines().find(|line| line.starts_with("fpr:")).map(str::to_owned))
        };
        if public.exists() && fingerprint(&regrow_text::read(&public)?)? != fingerprint(&own)? {
            let help = format!(
                "name that one with --sign-key, or remove {} and give each server the new one",
                public.display()
            );
            return Err(Error::Input(format!("the repository is signed with another key: {help}")));
        }
        create_folder(&self.folder.join(LISTS))?;
        self.put(&public, &mut own.as_bytes(), SystemTime::now())
    }

    fn create_key(&self, key: &Path) -> Result<()> {
        self.gpg(&["--quick-generate-key", "APT repository", "ed25519", "sign", "never"], "")?;
        let secret = self.gpg(&["--armor", "--export-secret-keys"], "")? + "\n";
        let write = || {
            let folder = regrow_sys::file::folder_of(key);
            fs::create_dir_all(folder)?;
            let file = tempfile::NamedTempFile::new_in(folder)?;
            fs::write(&file, secret).and_then(|()| file.as_file().sync_all())?;
            // Another repository may have just got this key.
            file.persist_noclobber(key)?;
            regrow_sys::file::sync_folder_of(key)
        };
        write().cannot("create", key)?;
        say(format!("Created the signing key {}. Keep a copy: servers will accept no other.", key.display()));
        Ok(())
    }

    fn gpg(&self, arguments: &[&str], input: &str) -> Result<String> {
        let home = format!("/proc/{}/fd/{}/.", std::process::id(), self.keyring.as_raw_fd());
        let mut gpg = self.scratch.command("gpg");
        gpg.args(["--homedir", &home, "--batch", "--quiet", "--pinentry-mode", "loopback", "--passphrase", ""]);
        program::output(gpg.args(["--digest-algo", "SHA512"]).args(arguments), input)
    }

    fn read(&self, path: &Path) -> Result<PackageFile> {
        let control = program::output(self.scratch.command("dpkg-deb").args(["--field", "--"]).arg(path), "")?;
        let is_of_index = |line: &str| {
            ["filename:", "size:", "md5sum:", "sha1:", "sha256:", "sha512:"]
                .iter()
                .any(|it| line.to_lowercase().starts_with(it))
        };
        let control = Vec::from_iter(control.lines().filter(|line| !is_of_index(line))).join("\n");
        Ok(PackageFile { path: path.to_owned(), control, hash: Sha256::of_file(path).cannot("read", path)? })
    }

    fn compares(&self, one: &PackageFile, relation: &str, other: &PackageFile) -> Result<bool> {
        let versions = ["--compare-versions", one.field("Version"), relation, other.field("Version")];
        program::status(self.scratch.command("dpkg").args(versions)).map(|ended| ended.success())
    }

    fn outdated(&self, others: &[PackageFile], new: &PackageFile, keep: usize) -> Result<Vec<PathBuf>> {
        let mut highest_first = vec![new];
        for file in
            others.iter().filter(|it| ["Package", "Architecture"].iter().all(|name| it.field(name) == new.field(name)))
        {
            let mut at = 0;
            while at < highest_first.len() && self.compares(file, "lt", highest_first[at])? {
                at += 1;
            }
            highest_first.insert(at, file);
        }
        Ok(highest_first.into_iter().skip(keep).map(|it| it.path.clone()).filter(|path| *path != new.path).collect())
    }

    fn write_index(&self, all: &[PackageFile]) -> Result<()> {
        let list = all.iter().map(PackageFile::entry).collect::<Result<String>>()?;
        let hash = Sha256::of(list.as_bytes());
        let release = self.folder.join(RELEASE);
        let lists = self.folder.join(LISTS);
        let modified = |path: &PathBuf| path.metadata().and_then(|it| it.modified()).ok();
        // A client ignores a release that is not newer than the one it has, in whole seconds.
        let now = SystemTime::now().max(modified(&release).unwrap_or(SystemTime::UNIX_EPOCH) + Duration::from_secs(1));
        let date = date(now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs());
        let text = format!("Date: {date}\nAcquire-By-Hash: yes\nSHA256:\n {hash} {} Packages\n", list.len());
        let signed = self.gpg(&["--clearsign"], &text)? + "\n";
        for (path, text) in
            [(lists.join(hash.as_str()), &list), (self.folder.join("Packages"), &list), (release, &signed)]
        {
            self.put(&path, &mut text.as_bytes(), now)?;
        }
        let mut earlier = Vec::from_iter(tree::list_all(&lists)?.into_keys().map(|name| lists.join(name)));
        earlier.sort_by_cached_key(modified);
        earlier.iter().rev().skip(LISTS_KEPT).try_for_each(|old| tree::remove(old))
    }

    /// Durably, and readable for a web server.
    fn put(&self, path: &Path, content: &mut impl std::io::Read, time: SystemTime) -> Result<()> {
        let mut fill = |mut file: File| {
            std::io::copy(content, &mut file)?;
            file.set_permissions(PermissionsExt::from_mode(0o644))?;
            file.set_modified(time)?;
            file.sync_all()
        };
        self.scratch.replace_file(path, |new| File::create(new).and_then(&mut fill).cannot("write", path))?;
        regrow_sys::file::sync_folder_of(path).cannot("write", path)
    }
}

impl PackageFile {
    fn field(&self, name: &str) -> &str {
        self.control.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).unwrap_or_default().trim()
    }

    /// Whether a server could install either.
    fn competes_with(&self, other: &PackageFile) -> bool {
        let both = [self, other].map(|it| it.field("Architecture"));
        self.field("Package") == other.field("Package") && (both[0] == both[1] || both.contains(&"all"))
    }

    fn entry(&self) -> Result<String> {
        let name = self.path.file_name().unwrap_or_default().display();
        let size = self.path.metadata().cannot("read", &self.path)?.len();
        Ok(format!("{}\nFilename: pool/{name}\nSize: {size}\nSHA256: {}\n\n", self.control, self.hash))
    }
}

/// Seconds since 1970 as Debian's files have them.
pub(super) fn date(time: u64) -> String {
    jiff::Timestamp::from_second(time.cast_signed())
        .unwrap_or_default()
        .strftime("%a, %d %b %Y %H:%M:%S UTC")
        .to_string()
}

/// New folders are readable for all, whatever the umask.
fn create_folder(folder: &Path) -> Result<()> {
    let missing = Vec::from_iter(folder.ancestors().take_while(|it| !it.exists() && !it.as_os_str().is_empty()));
    fs::create_dir_all(folder).cannot("create", folder)?;
    missing.into_iter().try_for_each(|new| tree::set_mode(new, &tree::Entry::Folder))
}
