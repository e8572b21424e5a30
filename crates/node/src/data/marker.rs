//! The marker is an extended attribute, not a file: `initdb` needs an empty folder, and a folder of uploads is served as it is.

use regrow_model::data::{Dataset, Marker};
use regrow_scheduler::data::verdict::Marking;
use rustix::fs::{XattrFlags, getxattr, removexattr, setxattr};
use rustix::io::Errno;
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Mutex;

/// The extended attribute that has the identity of data. Its value is a [`Marker`] as JSON.
pub const ATTRIBUTE: &str = "user.regrow.data";
/// No file has this attribute.
const PROBE: &str = "user.regrow.probe";
pub(super) const MARKER_BYTES_MAX: usize = 256;

pub(super) fn read(path: &Path) -> Marking {
    let mut value = [0; MARKER_BYTES_MAX];
    let length = getxattr(path, ATTRIBUTE, &mut value).unwrap_or(0);
    if let Ok(marker) = serde_json::from_slice::<Marker>(&value[..length]) {
        return Marking::Marked(marker);
    }
    // Only a write shows whether a marker is possible. This one never changes anything.
    match removexattr(path, PROBE) {
        Ok(()) | Err(Errno::NODATA) => Marking::Unmarked,
        Err(_) => Marking::Unsupported,
    }
}

/// Writes a marker on data that has none. It is on the disk when this returns.
pub(super) fn create(path: &Path, marker: Marker) -> io::Result<()> {
    setxattr(path, ATTRIBUTE, &serde_json::to_vec(&marker)?, XattrFlags::CREATE)?;
    File::open(path)?.sync_all()
}

/// Replaces the marker with that of `next`, which gets the present one. It is on the disk when this returns.
pub(super) fn update(path: &Path, next: impl Fn(Marking) -> Dataset) -> io::Result<Dataset> {
    // Instances that share data start at the same time, and must agree on its id.
    static UPDATING: Mutex<()> = Mutex::new(());
    let write = |flags| -> io::Result<Dataset> {
        let _updating = regrow_sys::lock(&UPDATING);
        let dataset = next(read(path));
        setxattr(path, ATTRIBUTE, &serde_json::to_vec(&dataset.marker)?, flags)?;
        Ok(dataset)
    };
    // On a shared file system, another node can be the first.
    let dataset = match write(XattrFlags::CREATE) {
        Err(source) if source.kind() == io::ErrorKind::AlreadyExists => write(XattrFlags::REPLACE)?,
        written => written?,
    };
    File::open(path)?.sync_all()?;
    Ok(dataset)
}
