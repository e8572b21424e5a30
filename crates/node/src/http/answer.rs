//! Reading an answer of HTTP/1.1 as it comes. Lenient: what servers really send is taken, as long as it can be understood.

use std::borrow::Cow;
use std::io;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncReadExt};

/// How much of an answer is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// All of it, however slowly it comes: one that is cut short is an error.
    Whole,
    /// Its status, and a reason from what has come of its body.
    Status,
    /// The same, also if its body never ends.
    Headers,
}

/// An answer that names neither its length nor its chunks ends with its connection. Where the server keeps that open, the
/// status is believed when nothing more has come for so long.
const QUIET: Duration = Duration::from_millis(500);
/// As good as never.
const FOR_EVER: Duration = Duration::from_secs(24 * 3600);

/// Where an answer ends (RFC 9112, section 6.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// It is there.
    Here,
    /// More is to come.
    Later,
    /// With its connection.
    Connection,
}

/// An answer, or what has come of it.
#[derive(Debug)]
pub(super) struct RawResponse<'a> {
    /// Its first line and its headers.
    pub(super) head: Cow<'a, str>,
    /// Its code; 0 for what is no code.
    pub(super) code: u16,
    /// The body received so far, without its framing.
    pub(super) body: Cow<'a, [u8]>,
    end: End,
}

/// Reads an answer to its end, or as far as `limit` bytes. `bodiless`: the request was a HEAD. The caller bounds the time.
pub(super) async fn read(
    stream: &mut (impl AsyncRead + Unpin),
    bodiless: bool,
    mode: ReadMode,
    limit: usize,
) -> io::Result<Vec<u8>> {
    let (mut answer, mut headers_at) = (Vec::with_capacity(1024), None);
    while answer.len() < limit {
        let patience = match RawResponse::read(&answer).map(|read| read.end) {
            Some(_) if bodiless => break,
            Some(End::Here) => break,
            Some(_) if mode == ReadMode::Headers => {
                QUIET.saturating_sub(headers_at.get_or_insert_with(Instant::now).elapsed())
            }
            Some(End::Connection) if mode == ReadMode::Status => QUIET,
            Some(End::Connection | End::Later) | None => FOR_EVER,
        };
        let Ok(read) = tokio::time::timeout(patience, stream.read_buf(&mut answer)).await else { break };
        match read {
            Ok(0) => {
                let cut =
                    mode == ReadMode::Whole && RawResponse::read(&answer).is_some_and(|read| read.end == End::Later);
                return if cut { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(answer) };
            }
            Ok(_) => {}
            // A server may close hard behind a complete answer.
            Err(_) if !answer.is_empty() && mode != ReadMode::Whole => break,
            Err(source) => return Err(source),
        }
    }
    Ok(answer)
}

impl<'a> RawResponse<'a> {
    /// Reads what has come. Interim answers are passed over. `None`: the headers have not come whole.
    pub(super) fn read(mut bytes: &'a [u8]) -> Option<RawResponse<'a>> {
        loop {
            let at = bytes.windows(4).position(|end| end == b"\r\n\r\n")?;
            let (head, rest) = (String::from_utf8_lossy(&bytes[..at]), &bytes[at + 4..]);
            let code = code(&head);
            if (100..200).contains(&code) && code != 101 {
                bytes = rest;
                continue;
            }
            let chunked =
                header(&head, "transfer-encoding").is_some_and(|value| value.to_ascii_lowercase().ends_with("chunked"));
            let length = header(&head, "content-length").and_then(|length| length.parse::<usize>().ok());
            let (body, end) = match length {
                _ if matches!(code, 101 | 204 | 304) => (Cow::Borrowed(&rest[..0]), End::Here),
                _ if chunked => {
                    let (body, whole) = unchunked(rest);
                    (Cow::Owned(body), if whole { End::Here } else { End::Later })
                }
                Some(length) if rest.len() >= length => (Cow::Borrowed(&rest[..length]), End::Here),
                Some(_) => (Cow::Borrowed(rest), End::Later),
                None => (Cow::Borrowed(rest), End::Connection),
            };
            return Some(RawResponse { head, code, body, end });
        }
    }
}

/// The value of the first header with this name.
pub(super) fn header<'a>(head: &'a str, wanted: &str) -> Option<&'a str> {
    let mut all = head.lines().skip(1).filter_map(|line| line.split_once(':'));
    all.find(|(name, _)| name.trim().eq_ignore_ascii_case(wanted)).map(|(_, value)| value.trim())
}

/// All headers of an answer that are valid.
pub(super) fn headers(head: &str) -> http::HeaderMap {
    let all = head.lines().skip(1).filter_map(|line| line.split_once(':'));
    all.filter_map(|(name, value)| Some((name.trim().parse().ok()?, value.trim().parse().ok()?))).collect()
}

/// The code in the first line of an answer; 0 for what is no code.
pub(super) fn code(head: &str) -> u16 {
    let status = head.lines().next().and_then(|line| line.split_once(' ')).map_or("", |(_, status)| status);
    status.get(..3).and_then(|code| code.parse().ok()).unwrap_or_default()
}

/// Decodes a chunked body (RFC 9112, section 7.1) as far as it has arrived, and says whether it is complete.
fn unchunked(mut rest: &[u8]) -> (Vec<u8>, bool) {
    let mut body = Vec::new();
    loop {
        let Some(line) = rest.windows(2).position(|end| end == b"\r\n") else { return (body, false) };
        let size = std::str::from_utf8(&rest[..line]).unwrap_or_default();
        let size = size.split(';').next().unwrap_or_default().trim();
        let Ok(size) = usize::from_str_radix(size, 16) else { return (body, false) };
        if size == 0 {
            // Trailers, if any, and an empty line.
            return (body, rest[line..].windows(4).any(|end| end == b"\r\n\r\n"));
        }
        rest = &rest[line + 2..];
        body.extend_from_slice(&rest[..size.min(rest.len())]);
        let Some(next) = size.checked_add(2).and_then(|next| rest.get(next..)) else { return (body, false) };
        rest = next;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    /// Shows when no more is waited for: as soon as the whole answer is there, and never before.
    #[test]
    fn complete() {
        let end = |answer: &[u8]| RawResponse::read(answer).map(|read| read.end);
        for whole in [
            "HTTP/1.1 200 OK\r\ncontent-LENGTH: 2\r\nA: b\r\n\r\nok",
            "HTTP/1.1 204 No Content\r\n\r\n",
            "HTTP/1.1 304 Not Modified\r\nContent-Length: 7\r\n\r\n",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
            "HTTP/1.1 200 OK\r\ntransfer-encoding: gzip, Chunked\r\n\r\nA;x=y\r\n0\r\n\r\n56789\r\n0\r\nT: x\r\n\r\n",
            "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
        ] {
            assert_eq!(end(whole.as_bytes()), Some(End::Here), "{whole}");
            for length in 0..whole.len() {
                let part = &whole.as_bytes()[..length];
                assert_matches!(end(part), None | Some(End::Later), "{:?}", String::from_utf8_lossy(part));
            }
        }
        assert_eq!(end(b"HTTP/1.1 200 OK\r\n\r\nok"), Some(End::Connection));
        assert_eq!(end(b"HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\nok"), Some(End::Connection));
        assert_eq!(end(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nno\r\n"), Some(End::Later));
    }
}
