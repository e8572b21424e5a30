//! Percent-encodes the characters of a URL that Consul accepts and hyper refuses, as in `?filter=Service=="web"`.
//!
//! It follows an HTTP/1 connection only while its requests are `GET`s of Consul's API without a body. From the first other
//! request on, all bytes pass unchanged. So it never has to find the end of a body, and cannot change one.

use bytes::{Buf, BytesMut};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

const REQUEST_START: &[u8] = b"GET /v1/";
const BODY_HEADERS: [&[u8]; 3] = [b"content-length:", b"transfer-encoding:", b"upgrade:"];
/// Longer than each of the above.
const LINE_START_BYTES: usize = 20;

pub(super) struct EncodeQuery<T> {
    io: T,
    encoder: Encoder,
    /// Encoded bytes that the reader has not got yet.
    pending: BytesMut,
}

#[derive(Default)]
struct Encoder {
    part: Part,
    line_start: Vec<u8>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Part {
    #[default]
    RequestLine,
    Headers,
    /// The rest of the connection.
    Unchanged,
}

impl Encoder {
    fn encode(&mut self, input: &[u8], output: &mut BytesMut) {
        let mut copied = 0;
        for (at, &byte) in input.iter().enumerate() {
            self.advance(byte);
            let encoded = match (self.part, byte) {
                (Part::Unchanged, _) => break,
                (Part::RequestLine, b'"') => b"%22",
                (Part::RequestLine, b'<') => b"%3C",
                (Part::RequestLine, b'>') => b"%3E",
                (Part::RequestLine | Part::Headers, _) => continue,
            };
            output.extend_from_slice(&input[copied..at]);
            output.extend_from_slice(encoded);
            copied = at + 1;
        }
        output.extend_from_slice(&input[copied..]);
    }

    fn advance(&mut self, byte: u8) {
        let column = self.line_start.len();
        if column < LINE_START_BYTES {
            self.line_start.push(byte.to_ascii_lowercase());
        }
        self.part = match (self.part, byte) {
            (Part::RequestLine, _) if REQUEST_START.get(column).is_some_and(|expected| *expected != byte) => {
                Part::Unchanged
            }
            (Part::RequestLine, b'\n') => Part::Headers,
            (Part::Headers, b':') if BODY_HEADERS.contains(&self.line_start.as_slice()) => Part::Unchanged,
            (Part::Headers, b'\n') if matches!(self.line_start.as_slice(), b"\r\n" | b"\n") => Part::RequestLine,
            (part, _) => part,
        };
        if byte == b'\n' {
            self.line_start.clear();
        }
    }
}

impl<T> EncodeQuery<T> {
    pub(super) fn new(io: T) -> EncodeQuery<T> {
        EncodeQuery { io, encoder: Encoder::default(), pending: BytesMut::new() }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for EncodeQuery<T> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let EncodeQuery { io, encoder, pending } = self.get_mut();
        if pending.is_empty() {
            let start = buf.filled().len();
            ready!(Pin::new(io).poll_read(context, buf))?;
            if encoder.part == Part::Unchanged {
                return Poll::Ready(Ok(()));
            }
            encoder.encode(&buf.filled()[start..], pending);
            buf.set_filled(start);
        }
        let length = buf.remaining().min(pending.len());
        buf.put_slice(&pending[..length]);
        pending.advance(length);
        Poll::Ready(Ok(()))
    }
}

super::forward::forward_writes!(EncodeQuery.io);

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt;

    #[tokio::test]
    async fn only_request_lines_change() {
        let typed = "GET /v1/a?b==\"c\" HTTP/1.1\r\nIf-Match: \"d\"\r\n\r\n";
        let encoded = "GET /v1/a?b==%22c%22 HTTP/1.1\r\nIf-Match: \"d\"\r\n\r\n";
        for head in [
            "PUT /v1/kv/a HTTP/1.1\r\nContent-Length: 99\r\n\r\n",
            "GET /v1/kv/a HTTP/1.1\r\nCONTENT-LENGTH: 99\r\n\r\n",
            "GET /v1/kv/a HTTP/1.1\nTransfer-Encoding: chunked\n\n",
        ] {
            for piece_bytes in [1, 7, 1_000] {
                let sent = [typed, typed, head, typed].concat();
                let mut connection = EncodeQuery::new(sent.as_bytes());
                let mut piece = vec![0; piece_bytes];
                let mut received = Vec::new();
                while let length @ 1.. = connection.read(&mut piece).await.unwrap() {
                    received.extend(&piece[..length]);
                }
                assert_eq!(String::from_utf8(received).unwrap(), [encoded, encoded, head, typed].concat());
            }
        }
    }
}
