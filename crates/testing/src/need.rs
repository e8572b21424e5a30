//! The things that a test can need from its machine.

use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Command;

/// Something that a test needs beyond a Linux with a shell, coreutils, util-linux and procps.
#[derive(Clone, Copy, Debug)]
pub enum Need {
    /// Root, with the rights to mount file systems and to make network namespaces.
    Root,
    /// A program on the `PATH`. A plain string in [`needs!`](crate::needs) means this.
    Program(&'static str),
    /// A Debian package, for libraries and for programs that are not on the `PATH`.
    Package(&'static str),
    /// The folder [`installed`](crate::installed) of this name.
    Installed(&'static str),
    /// The address `::1`.
    Ipv6,
    /// Processes that abort leave a core dump.
    CoreDumps,
    /// All of these.
    All(&'static [Need]),
}

/// `CAP_NET_ADMIN` and `CAP_SYS_ADMIN`, which root in a container often lacks (capabilities(7)).
const ADMIN: u64 = 1 << 12 | 1 << 21;

impl From<&'static str> for Need {
    fn from(program: &'static str) -> Need {
        Need::Program(program)
    }
}

impl Need {
    /// The names of all that this machine lacks.
    pub(crate) fn missing(self) -> Vec<String> {
        let (is_there, name) = match self {
            Need::Root => (is_root(), "root".to_owned()),
            Need::Program(name) => (is_on_path(name), format!("{name} on the PATH")),
            Need::Package(name) => (has_package(name), format!("the package {name}")),
            Need::Installed(name) => {
                let folder = crate::installed(name);
                // The script writes this file last.
                (folder.join(".recipe").is_file(), folder.display().to_string())
            }
            Need::Ipv6 => (UdpSocket::bind("[::1]:0").is_ok(), "IPv6".to_owned()),
            Need::CoreDumps => (dumps_cores(), "core dumps".to_owned()),
            Need::All(needs) => return needs.iter().flat_map(|need| need.missing()).collect(),
        };
        if is_there { Vec::new() } else { vec![name] }
    }
}

fn is_root() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").expect("/proc is mounted");
    let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name)).expect("a known field").trim();
    let capabilities = u64::from_str_radix(field("CapEff:"), 16).expect("a mask");
    field("Uid:").starts_with("0\t") && capabilities & ADMIN == ADMIN
}

fn is_on_path(program: &str) -> bool {
    let is_program = |path: &Path| path.metadata().is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0);
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| is_program(&folder.join(program)))
}

fn has_package(name: &str) -> bool {
    let output = Command::new("dpkg-query").args(["-W", "-f", "${Status}", name]).output();
    output.is_ok_and(|output| output.stdout.ends_with(b"ok installed"))
}

fn dumps_cores() -> bool {
    let folder = std::env::temp_dir().join(format!("regrow-core-{}", std::process::id()));
    std::fs::create_dir_all(&folder).expect("a folder");
    let ended = Command::new("sh").args(["-c", "ulimit -c unlimited && kill -ABRT $$"]).current_dir(&folder).output();
    std::fs::remove_dir_all(&folder).expect("the folder is ours");
    ended.is_ok_and(|ended| ended.status.core_dumped())
}
