//! How a test declares its needs, chooses its size and runs other programs. Only tests depend on this crate.

mod etcd;
mod need;
mod process;
mod skip;

use std::path::{Path, PathBuf};

pub use etcd::EtcdCluster;
pub use need::Need;
pub use process::{Process, free_ports};
#[doc(hidden)]
pub use skip::{Skipped, is_skipped};

/// The folder of something that `scripts/install.sh` installs because Debian does not have it.
pub fn installed(name: &str) -> PathBuf {
    Path::new("/usr/local/lib/regrow-tests").join(name)
}

/// Whether tests run at their full size, as in `make soak`.
pub fn full() -> bool {
    std::env::var_os("REGROW_FULL").is_some_and(|value| !value.is_empty())
}

/// `small` in `make test`, and `large` in `make soak`.
pub fn size<T>(small: T, large: T) -> T {
    if full() { large } else { small }
}
