//! Detects HTTP/2 by the first bytes of a connection, and gives those bytes to the next reader again.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

/// The first bytes that an HTTP/2 client sends.
const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// A connection whose first bytes were read already.
pub(super) struct Rewind<T> {
    io: T,
    head: [u8; PREFACE.len()],
    /// The part of `head` that the next reader has not got yet.
    left: std::ops::Range<usize>,
}

impl<T: AsyncRead + Unpin> Rewind<T> {
    /// Reads until it is clear whether the client speaks HTTP/2; says so.
    pub(super) async fn read(mut io: T) -> io::Result<(bool, Rewind<T>)> {
        let mut head = [0; PREFACE.len()];
        let mut len = 0;
        while len < PREFACE.len() && head[..len] == PREFACE[..len] {
            match io.read(&mut head[len..]).await? {
                0 => break,
                more => len += more,
            }
        }
        Ok((head == *PREFACE, Rewind { io, head, left: 0..len }))
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Rewind<T> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.left.is_empty() {
            return Pin::new(&mut self.io).poll_read(context, buf);
        }
        let len = buf.remaining().min(self.left.len());
        let start = self.left.start;
        buf.put_slice(&self.head[start..start + len]);
        self.left.start += len;
        Poll::Ready(Ok(()))
    }
}

super::forward::forward_writes!(Rewind.io);

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    /// The reader gets every byte, in whatever pieces they arrive.
    #[tokio::test]
    async fn no_byte_is_lost() {
        let of_http2 = [&PREFACE[..], b"more"].concat();
        for (sent, expect) in [(&of_http2[..], true), (b"GET / HTTP/1.1\r\n", false), (b"PRI", false), (b"", false)] {
            for piece in [1, 7, 100] {
                let (mut client, server) = tokio::io::duplex(8);
                let sending = async {
                    for piece in sent.chunks(piece) {
                        client.write_all(piece).await.expect("sent");
                    }
                    drop(client);
                };
                let reading = async {
                    let (is_http2, mut io) = Rewind::read(server).await.expect("read");
                    let mut found = Vec::new();
                    io.read_to_end(&mut found).await.expect("read");
                    (is_http2, found)
                };
                let ((), (is_http2, found)) = tokio::join!(sending, reading);
                assert_eq!((is_http2, &found[..]), (expect, sent));
            }
        }
    }
}
