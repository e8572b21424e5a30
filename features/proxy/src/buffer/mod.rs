//! The process that buffers bodies on disk, which HAProxy cannot do: `regrow proxy-buffer`.
//!
//! **Flow.** HAProxy sends it a request with a long body, on a connection that begins with a PROXY header. When the body has
//! arrived, it sends the header and the request back to HAProxy's frontend `once`, which chooses the instance.
//!
//! **Guarantees.** It outlives the agent, and knows no route. It sends no request twice. When it is short of disk space it
//! streams, and while it does not run HAProxy does.

mod exchange;
mod queue;
mod read_ahead;

use crate::decide::config::{BUFFER_SOCKET, ONCE_SOCKET};
use exchange::Shared;
use queue::Disk;
use regrow_client::exit::{Failure, report};
use rustix::process::{Gid, Uid};
use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::UnixListener;

/// Its first argument. The second is HAProxy's folder. It keeps its files in its working directory.
pub const COMMAND: &str = "proxy-buffer";

/// Threads that wait for the disk.
const DISK_THREADS_MAX: usize = 4;
/// After a failed `accept`, such as for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Runs with the arguments after [`COMMAND`].
pub fn main(mut words: impl Iterator<Item = OsString>) -> ExitCode {
    let ended = match words.next() {
        Some(folder) => run(Path::new(&folder)),
        None => Err(io::ErrorKind::InvalidInput.into()),
    };
    report(ended.map_err(|error| Failure::failed(format!("cannot buffer requests: {error}"))))
}

fn run(folder: &Path) -> io::Result<()> {
    let socket = folder.join(BUFFER_SOCKET);
    become_owner_of(socket.parent().expect("the socket is in a folder"))?;
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().max_blocking_threads(DISK_THREADS_MAX).build()?;
    let shared = Arc::new(Shared { haproxy: folder.join(ONCE_SOCKET), disk: Disk::at(".".into()) });
    runtime.block_on(serve(&socket, shared))
}

/// Root becomes HAProxy's user, and first gives it the working directory, to which that user has no path.
fn become_owner_of(sockets: &Path) -> io::Result<()> {
    fs::set_permissions(".", Permissions::from_mode(0o700))?;
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    let owner = sockets.metadata()?;
    chown(".", Some(owner.uid()), Some(owner.gid()))?;
    // These calls act on one thread, and there is no other yet.
    rustix::thread::set_thread_groups(&[])?;
    rustix::thread::set_thread_gid(Gid::from_raw(owner.gid()))?;
    rustix::thread::set_thread_uid(Uid::from_raw(owner.uid()))?;
    Ok(())
}

async fn serve(socket: &Path, shared: Arc<Shared>) -> io::Result<()> {
    // An earlier process has left it. If it cannot be removed, `bind` says why.
    let _ = fs::remove_file(socket);
    let listener = UnixListener::bind(socket)?;
    loop {
        match listener.accept().await {
            Ok((connection, _)) => drop(tokio::spawn(exchange::serve(connection, shared.clone()))),
            Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
        }
    }
}
