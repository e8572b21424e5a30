//! Buffers what HTTP/2 writes to a connection, so that many small messages leave in one write.
//!
//! The `h2` crate writes each message of more than 256 bytes by itself. The task of the connection knows when no
//! further message is about to follow, and sends the buffer then.

use regrow_sys::lock;
use std::{
    io,
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, ready},
};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Most bytes in the buffer.
const BUFFER_BYTES_MAX: usize = 64 * 1024;

/// Bytes of memory that the buffer keeps when it is empty.
const KEPT_BYTES_MAX: usize = 16 * 1024;

/// How often the connection's task looks for further messages before it sends the buffer. A look takes a few
/// microseconds.
const LOOKS_MAX: usize = 32;

/// A handle of the connection. The `h2` crate has one, and the task of the connection has another.
pub(super) struct WriteBuffer<T>(Arc<Mutex<State<T>>>);

struct State<T> {
    io: T,
    buffer: Vec<u8>,
    /// Bytes at the start of the buffer that have been written to the connection.
    written: usize,
    /// Flushes do nothing: only [`WriteBuffer::poll_send`] sends.
    holds_flushes: bool,
    /// The length of the buffer at the last look, and the number of looks since it was sent.
    seen: usize,
    looks: usize,
}

impl<T> Clone for WriteBuffer<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T> WriteBuffer<T> {
    /// Until [`WriteBuffer::hold_flushes`] each flush sends.
    pub(super) fn new(io: T) -> Self {
        Self(Arc::new(Mutex::new(State {
            io,
            buffer: Vec::new(),
            written: 0,
            holds_flushes: false,
            seen: 0,
            looks: 0,
        })))
    }

    /// From now on only [`WriteBuffer::poll_send`] sends.
    pub(super) fn hold_flushes(&self) {
        lock(&self.0).holds_flushes = true;
    }

    /// Whether to look for further messages before sending: the buffer has grown since the last look, is not large, and
    /// has not waited for long.
    pub(super) fn grows(&self) -> bool {
        let mut state = lock(&self.0);
        let grows = state.buffer.len() > state.seen && state.buffer.len() < KEPT_BYTES_MAX && state.looks < LOOKS_MAX;
        (state.seen, state.looks) = if grows { (state.buffer.len(), state.looks + 1) } else { (0, 0) };
        grows
    }
}

impl<T: AsyncWrite + Unpin> WriteBuffer<T> {
    /// Sends the buffer.
    pub(super) fn poll_send(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        lock(&self.0).poll_send(context)
    }
}

impl<T: AsyncWrite + Unpin> State<T> {
    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.buffer.is_empty() {
            return Poll::Ready(Ok(()));
        }
        while self.written < self.buffer.len() {
            let more = ready!(Pin::new(&mut self.io).poll_write(context, &self.buffer[self.written..]))?;
            if more == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.written += more;
        }
        ready!(Pin::new(&mut self.io).poll_flush(context))?;
        self.written = 0;
        self.buffer.clear();
        self.buffer.shrink_to(KEPT_BYTES_MAX);
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for WriteBuffer<T> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut lock(&self.0).io).poll_read(context, buf)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for WriteBuffer<T> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut state = lock(&self.0);
        let len: usize = bytes.iter().map(|piece| piece.len()).sum();
        if state.buffer.len() + len > BUFFER_BYTES_MAX {
            ready!(state.poll_send(context))?;
        }
        if len > BUFFER_BYTES_MAX {
            return Pin::new(&mut state.io).poll_write_vectored(context, bytes);
        }
        bytes.iter().for_each(|piece| state.buffer.extend_from_slice(piece));
        Poll::Ready(Ok(len))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = lock(&self.0);
        if state.holds_flushes { Poll::Ready(Ok(())) } else { state.poll_send(context) }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = lock(&self.0);
        ready!(state.poll_send(context))?;
        Pin::new(&mut state.io).poll_shutdown(context)
    }
}
