//! Sends the frames of a request in one packet.
//!
//! hyper flushes the headers, the message and the end of a gRPC call one by one, and each packet wakes the server.

use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};
use tokio::task::yield_now;

/// So often a flush is put off at most: once for each frame of a call.
const YIELDS_MAX: u8 = 3;

/// A connection that lets the tasks which are ready run before it flushes new bytes. It waits for no timer.
pub(super) struct CoalescingStream<T> {
    stream: BufWriter<T>,
    has_new_bytes: bool,
    yields: u8,
}

impl<T: AsyncWrite> CoalescingStream<T> {
    pub(super) fn new(stream: T) -> CoalescingStream<T> {
        CoalescingStream { stream: BufWriter::new(stream), has_new_bytes: false, yields: 0 }
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncRead for CoalescingStream<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for CoalescingStream<T> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.has_new_bytes = true;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if std::mem::take(&mut self.has_new_bytes)
            && self.yields < YIELDS_MAX
            && pin!(yield_now()).poll(context).is_pending()
        {
            self.yields += 1;
            return Poll::Pending;
        }
        self.yields = 0;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use tokio::io::AsyncWriteExt;

    #[tokio::test]
    async fn frames_go_together_and_none_stays_behind() {
        let mut connection = CoalescingStream::new(Vec::new());
        for sent in [0, 0, 0, 4, 4] {
            connection.write_all(b"x").await.unwrap();
            connection.flush().now_or_never();
            assert_eq!(connection.stream.get_ref().len(), sent);
        }
        connection.write_all(b"x").await.unwrap();
        connection.flush().await.unwrap();
        assert_eq!(connection.stream.get_ref().len(), 6);
    }
}
