//! Putting a kept set in place as a whole.

use super::cannot;
use super::kept::{Member, SavedSet, Shape};
use crate::durable;
use crate::error::error;
use crate::secrets::SecretReader;
use nix::unistd::{Gid, Uid};
use regrow_model::Digest;
use regrow_model::observed::{WorldError, WorldErrorKind};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// A member that waits for its destination, complete.
#[derive(Debug)]
struct Waiting {
    /// The file that is coming.
    new: PathBuf,
    /// Another name of the file that goes, to return to it.
    old: PathBuf,
    /// A copy of the file that goes, where only its content can be replaced.
    copy: PathBuf,
    /// No other file can get the name: only the content is replaced.
    in_place: bool,
    /// The old content could not be written back: its copy stays.
    torn: bool,
    before: Replaced,
    destination: PathBuf,
}

/// The previous state of a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Replaced {
    /// Nothing.
    Nothing,
    /// A file, which has its other name now.
    Remembered,
    /// A file, of which there is a copy.
    Copied,
    /// A file, and the file system knows no second names.
    Lost,
}

/// Puts every member in place, or none.
///
/// Everything that can fail for want of space or permission happens before the journal: files are written, owned and
/// synced under another name beside their destinations. Behind the journal there are only renames. When one of those
/// fails, those before it are taken back; when the machine fails, [`complete`] does the rest.
///
/// A file that is mounted by itself, as containers do it, keeps its place in the file system, and so does one in a folder
/// that nobody may write to. There the content is replaced, with a copy of the old one in the template's folder until it
/// is done.
pub(super) fn swap(template: &Path, kept: &SavedSet, secrets: &SecretReader) -> Result<(), WorldError> {
    let journal = template.join(JOURNAL);
    let done = try_swap(template, Some(&journal), kept, secrets, |_| true);
    durable::remove(&journal).map_err(cannot("remove", &journal)).and(done)
}

/// Puts some members of a set in place, without a journal: what a crash leaves out stays as it is.
pub(super) fn put_back(
    template: &Path,
    kept: &SavedSet,
    secrets: &SecretReader,
    which: impl Fn(&Member) -> bool,
) -> Result<(), WorldError> {
    try_swap(template, None, kept, secrets, which)
}

fn try_swap(
    template: &Path,
    journal: Option<&Path>,
    kept: &SavedSet,
    secrets: &SecretReader,
    which: impl Fn(&Member) -> bool,
) -> Result<(), WorldError> {
    let mut waiting = Vec::with_capacity(kept.members.len());
    let done = (|| {
        for (number, member) in kept.members.iter().enumerate().filter(|(_, member)| which(member)) {
            waiting.push(Waiting::beside(&member.destination, template, number)?);
            if let Some(one) = waiting.last_mut() {
                one.prepare(&secrets.fill(kept.bytes(number)?, &member.secrets)?, member)?;
            }
        }
        for one in &mut waiting {
            one.remember_old();
        }
        if let Some(journal) = journal {
            durable::write_json(journal, &kept.digest).map_err(cannot("write", journal))?;
        }
        let members: Vec<&Member> = kept.members.iter().filter(|member| which(member)).collect();
        place_all(&mut waiting, &members)
    })();
    for one in &waiting {
        let _ = durable::remove(&one.new);
        let _ = durable::remove(&one.old);
        if !one.torn {
            let _ = durable::remove(&one.copy);
        }
    }
    done
}

/// Completes the swap that a crash cut short, when there is one. When that fails the journal stays for the next time.
pub(super) fn complete(template: &Path, secrets: &SecretReader) -> Result<(), WorldError> {
    let journal = template.join(JOURNAL);
    if !journal.exists() {
        return Ok(());
    }
    let coming: Option<Digest> = durable::read_json(&journal);
    match coming.and_then(|digest| SavedSet::find(template, digest)) {
        Some(kept) => {
            try_swap(template, Some(&journal), &kept, secrets, |_| true)?;
            durable::remove(&journal).map_err(cannot("remove", &journal))?;
            super::kept::mark(template, |marks| marks.placed = Some(kept.digest))
        }
        // A set is kept before its journal is written and let go long after, so somebody removed it by hand.
        None => durable::remove(&journal).map_err(cannot("remove", &journal)),
    }
}

const JOURNAL: &str = "journal.json";

impl Waiting {
    /// Names beside a destination: always the same, so that what a crash leaves is used again.
    fn beside(destination: &Path, template: &Path, number: usize) -> Result<Waiting, WorldError> {
        let name = destination.file_name().filter(|_| destination.is_absolute()).ok_or_else(|| {
            let text = format!("cannot write {}: it is no absolute path of a file", destination.display());
            error(WorldErrorKind::Other, text)
        })?;
        if destination.is_dir() {
            let text = format!("cannot write {}: it is a folder", destination.display());
            return Err(error(WorldErrorKind::Other, text));
        }
        let beside = |ending: &str| {
            let mut hidden = std::ffi::OsString::from(".");
            hidden.push(name);
            hidden.push(ending);
            destination.with_file_name(hidden)
        };
        Ok(Waiting {
            new: beside(".regrow-new"),
            old: beside(".regrow-old"),
            copy: template.join(format!("{COPY}{number}")),
            in_place: false,
            torn: false,
            before: Replaced::Lost,
            destination: destination.to_owned(),
        })
    }

    /// Writes the member, with its owner and mode, durable: beside its destination, or, where that may not be and the
    /// file itself may be written, in the template's folder.
    fn prepare(&mut self, content: &[u8], member: &Member) -> Result<(), WorldError> {
        let refused = match write(content, member, &self.new) {
            // Once it is there, it is its owner or mode that was refused.
            Err(refused) if refused.kind == WorldErrorKind::Permission && !self.new.exists() => refused,
            done => return done,
        };
        let may_be_written = member.shape == Shape::File && overwritable(&self.destination).is_ok();
        if !may_be_written {
            return Err(refused);
        }
        self.in_place = true;
        self.new = self.copy.with_extension("new");
        write(content, &Member { owner: None, ..member.clone() }, &self.new)
    }

    fn remember_old(&mut self) {
        let _ = durable::remove(&self.old);
        self.before = match fs::hard_link(&self.destination, &self.old) {
            Ok(()) => Replaced::Remembered,
            Err(source) if source.kind() == io::ErrorKind::NotFound => Replaced::Nothing,
            Err(_) => Replaced::Lost,
        };
    }

    /// Gives the waiting file its name.
    fn place(&mut self, member: &Member) -> io::Result<()> {
        if !self.in_place {
            let placed = match member.shape {
                Shape::Nothing => durable::remove(&self.destination),
                Shape::File | Shape::Link(_) => fs::rename(&self.new, &self.destination),
            };
            match placed {
                // It is a mount of its own.
                Err(source) if source.kind() == io::ErrorKind::ResourceBusy && member.shape == Shape::File => {}
                done => return done,
            }
        }
        // One that is there is of a crash in the middle of this: what is at the destination is worse.
        if !self.copy.exists() {
            let coming = self.copy.with_extension("part");
            fs::copy(&self.destination, &coming)?;
            File::open(&coming)?.sync_all()?;
            fs::rename(&coming, &self.copy)?;
            regrow_sys::file::sync_folder_of(&self.copy)?;
        }
        self.before = Replaced::Copied;
        overwrite(&self.new, &self.destination, Some(member)).inspect_err(|_| {
            self.torn = overwrite(&self.copy, &self.destination, None).is_err();
        })
    }

    /// Back to what was there before.
    fn take_back(&self) {
        let _ = match self.before {
            Replaced::Nothing => durable::remove(&self.destination),
            Replaced::Remembered => fs::rename(&self.old, &self.destination),
            Replaced::Copied => overwrite(&self.copy, &self.destination, None),
            Replaced::Lost => Ok(()),
        };
    }
}

/// Begins the names of copies in the template's folder.
const COPY: &str = "replaced-";

/// Opens a file to replace its content; never through a link that somebody else may have put there.
fn overwritable(path: &Path) -> io::Result<File> {
    OpenOptions::new().write(true).custom_flags(nix::libc::O_NOFOLLOW).open(path)
}

/// Replaces the content of a file that keeps its place, and its mode and owner where a member names others.
fn overwrite(from: &Path, to: &Path, member: Option<&Member>) -> io::Result<()> {
    let mut content = File::open(from)?;
    let mut file = overwritable(to)?;
    if let Some(member) = member {
        let before = file.metadata()?;
        if !member.keeps_mode() && before.mode() & 0o7777 != member.mode & 0o7777 {
            file.set_permissions(fs::Permissions::from_mode(member.mode & 0o7777))?;
        }
        if member.owner.is_some() {
            own(&file, member).map_err(|refused| io::Error::other(refused.text))?;
        }
    }
    let length = io::copy(&mut content, &mut file)?;
    file.set_len(length)?;
    file.sync_all()
}

/// Writes one member under another name, with its owner and mode, durable.
fn write(content: &[u8], member: &Member, path: &Path) -> Result<(), WorldError> {
    if member.shape == Shape::Nothing {
        return Ok(());
    }
    if let Some(folder) = path.parent() {
        durable::create_folder(folder).map_err(cannot("create", folder))?;
    }
    // Never through what somebody else may have put there.
    durable::remove(path).map_err(cannot("remove", path))?;
    if let Shape::Link(to) = &member.shape {
        return std::os::unix::fs::symlink(to, path).map_err(cannot("write", &member.destination));
    }
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
        .map_err(cannot("write", &member.destination))?;
    file.write_all(content).map_err(cannot("write", &member.destination))?;
    own(&file, member).map_err(|refused| {
        error(refused.kind, format!("cannot write {}: {}", member.destination.display(), refused.text))
    })?;
    resemble(&file, &member.destination, member.owner.is_some(), member.mode, member.keeps_mode())
        .map_err(cannot("set the mode of", &member.destination))?;
    file.sync_all().map_err(cannot("write", &member.destination))
}

/// Gives a file that is coming its mode, and, unless it is `owned` already, the owner of the one that it replaces, as far as
/// this process may. Where the group cannot be kept, another one may do no more than everybody.
pub fn resemble(file: &File, replaced: &Path, owned: bool, mode: u32, keeps_mode: bool) -> io::Result<()> {
    let mut mode = mode & 0o7777;
    if let Some(there) = fs::metadata(replaced).ok().filter(fs::Metadata::is_file) {
        let has_group = owned || keep_owner(file, &there)?;
        if keeps_mode {
            let everybody = there.mode() & 0o007;
            mode = there.mode() & if has_group { 0o7777 } else { 0o707 | everybody << 3 };
        }
    }
    file.set_permissions(fs::Permissions::from_mode(mode))
}

/// Whether the file has the same group at the end.
fn keep_owner(file: &File, there: &fs::Metadata) -> io::Result<bool> {
    let now = file.metadata()?;
    if (now.uid(), now.gid()) == (there.uid(), there.gid()) {
        return Ok(true);
    }
    let own = |user| std::os::unix::fs::fchown(file, user, Some(there.gid()));
    Ok(own(Some(there.uid())).or_else(|_| own(None)).is_ok())
}

fn own(file: &File, member: &Member) -> Result<(), WorldError> {
    let Some(owner) = &member.owner else { return Ok(()) };
    let (user, group): (Uid, Gid) = crate::owner::ids(owner)?;
    // Skip the change if the owner is already right, so that it needs no privilege.
    if file.metadata().is_ok_and(|now| (now.uid(), now.gid()) == (user.as_raw(), group.as_raw())) {
        return Ok(());
    }
    std::os::unix::fs::fchown(file, Some(user.as_raw()), Some(group.as_raw()))
        .map_err(|source| crate::error::io_error(format!("cannot give it to {owner}"), &source))
}

fn place_all(waiting: &mut [Waiting], members: &[&Member]) -> Result<(), WorldError> {
    for number in 0..waiting.len() {
        if let Err(source) = waiting[number].place(members[number]) {
            waiting[..number].iter().for_each(Waiting::take_back);
            return Err(cannot("replace", &waiting[number].destination)(source));
        }
    }
    let sync = |one: &Waiting| -> io::Result<()> { regrow_sys::file::sync_folder_of(&one.destination) };
    let mut renamed = waiting.iter().filter(|one| one.before != Replaced::Copied);
    renamed.try_for_each(|one| sync(one).map_err(cannot("sync the folder of", &one.destination)))
}
