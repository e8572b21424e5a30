//! Removes the control groups and cloud resources that a command has left.

use crate::{packer, replica};
use regrow_build::error::{Cannot, Result};
use regrow_build::scratch::Leftover;
use std::io;
use std::path::Path;

pub(crate) fn remove(leftover: Leftover, record: &Path) -> Result<()> {
    match leftover {
        Leftover::Path(path) => regrow_build::tree::remove(&path),
        Leftover::Cgroup(name) => replica::remove_cgroups(&name),
        Leftover::Ec2(json) => {
            let resources = serde_json::from_value::<packer::Resources>(json).map_err(io::Error::from);
            resources.cannot("read", record)?.remove(record)
        }
    }
}
