//! Connects blocking readers and writers with the bodies of requests. Only a few chunks are in memory.

use bytes::{Buf, Bytes};
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use std::io::{self, BufWriter, Read, Write};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

const CHUNK_BYTES: usize = 256 << 10;
const CHUNKS_QUEUED: usize = 4;
/// A transfer fails if no data moves for this long.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(60);

/// Runs blocking work on a thread of its own.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

/// The bytes that `write` produces on a thread of its own, and then its error.
pub(crate) fn stream(
    write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
) -> BoxStream<'static, io::Result<Bytes>> {
    let (sender, mut chunks) = mpsc::channel(CHUNKS_QUEUED);
    let writing = tokio::task::spawn_blocking(move || {
        let mut writer = BufWriter::with_capacity(CHUNK_BYTES, Writer(sender));
        write(&mut writer).and_then(|()| writer.flush())
    });
    let end = stream::once(async { writing.await?.map(|()| Bytes::new()) });
    stream::poll_fn(move |context| chunks.poll_recv(context)).map(Ok).chain(end).boxed()
}

/// A reader for use within [`blocking`].
pub(crate) fn reader(chunks: impl Stream<Item = io::Result<Bytes>> + Send + 'static) -> impl Read + Send {
    Reader { chunks: chunks.fuse().boxed(), chunk: Bytes::new() }
}

struct Writer(mpsc::Sender<Bytes>);

struct Reader {
    chunks: BoxStream<'static, io::Result<Bytes>>,
    chunk: Bytes,
}

impl Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        wait(self.0.send(Bytes::copy_from_slice(bytes)))?.map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            let Some(chunk) = wait(self.chunks.next())? else { return Ok(0) };
            self.chunk = chunk?;
        }
        (&mut self.chunk).reader().read(buffer)
    }
}

fn wait<T>(step: impl Future<Output = T>) -> io::Result<T> {
    let silent = |_| io::Error::new(io::ErrorKind::TimedOut, format!("no data has moved for {SILENCE_MAX:?}"));
    Handle::current().block_on(tokio::time::timeout(SILENCE_MAX, step)).map_err(silent)
}
