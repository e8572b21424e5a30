//! Repairs wrong values that some clients write into HTTP/2's `:authority`.
//!
//! Go's etcd client has put URLs there (3.4: `endpoint status` with `http://` or `--cluster`), and lists of URLs
//! (3.5.0: every call). HTTP/2 wants `HOST:PORT`, and the `h2` crate resets such a stream before the API sees the
//! request (etcd issue 13192, hyperium/h2 issue 525). Neither etcd nor any API here reads the value.
//!
//! **How.** Each received byte of an `:authority` that a host name cannot have becomes `-`. The value keeps its length,
//! so both sides go on agreeing about the size of HPACK's table. No other header has to be decoded, and no table is
//! kept here.
//!
//! A connection that does not begin with HTTP/2's preface passes unchanged.
//!
//! **Caveats.** Only the first frame of a block of headers is read, up to 16 KiB.
//!
//! Source: RFC 9113 section 4.1 and 6.2 (frames), RFC 7541 section 5 and 6 (HPACK).

use std::{
    io,
    mem::MaybeUninit,
    pin::Pin,
    task::{Context, Poll, ready},
};

use httlib_huffman::DecoderSpeed;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The first bytes of a client of HTTP/2.
const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

const FRAME_HEADER_BYTES: usize = 9;

/// The largest frame that a client may send by default. The server does not change that.
const FRAME_BYTES_MAX: usize = 16 * 1024;

/// Bytes that are read from the socket at once.
const READ_BYTES: usize = 16 * 1024;

const HEADERS: u8 = 1;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;

/// A connection whose `:authority` headers are repaired as they are read.
pub(super) struct RepairAuthority<T> {
    stream: T,
    repairer: Repairer,
}

impl<T> RepairAuthority<T> {
    pub(super) fn new(stream: T) -> Self {
        Self { stream, repairer: Repairer::default() }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for RepairAuthority<T> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        if this.repairer.other && !this.repairer.has_output() {
            return Pin::new(&mut this.stream).poll_read(context, buf);
        }
        let mut bytes = [MaybeUninit::uninit(); READ_BYTES];
        while !this.repairer.has_output() {
            let mut read = ReadBuf::uninit(&mut bytes);
            ready!(Pin::new(&mut this.stream).poll_read(context, &mut read))?;
            if read.filled().is_empty() {
                // The end. An incomplete frame may be left, which is of no use.
                return Poll::Ready(Ok(()));
            }
            this.repairer.push(read.filled());
        }
        this.repairer.pop(buf);
        Poll::Ready(Ok(()))
    }
}

super::forward::forward_writes!(RepairAuthority.stream);

/// Finds the frames in the received bytes. Holds back at most one frame header, or one frame of headers. The reader
/// takes all finished bytes before more are received.
#[derive(Default)]
struct Repairer {
    held: Vec<u8>,
    out: Vec<u8>,
    taken: usize,
    /// Bytes of the preface that have passed.
    preface: usize,
    /// The connection does not speak HTTP/2.
    other: bool,
    /// Remaining bytes of a frame that passes unchanged.
    passing: usize,
}

impl Repairer {
    fn has_output(&self) -> bool {
        self.taken < self.out.len()
    }

    fn pop(&mut self, buf: &mut ReadBuf<'_>) {
        let some = (self.out.len() - self.taken).min(buf.remaining());
        buf.put_slice(&self.out[self.taken..self.taken + some]);
        self.taken += some;
        if self.taken == self.out.len() {
            self.out.clear();
            self.taken = 0;
        }
    }

    fn push(&mut self, mut bytes: &[u8]) {
        let first = bytes.len().min(PREFACE.len() - self.preface);
        self.other |= bytes[..first] != PREFACE[self.preface..self.preface + first];
        if self.other {
            self.out.extend_from_slice(bytes);
            return;
        }
        self.preface += first;
        self.pass(&mut bytes, first);
        while !bytes.is_empty() {
            let passing = self.passing.min(bytes.len());
            self.passing -= passing;
            self.pass(&mut bytes, passing);
            self.hold(&mut bytes, FRAME_HEADER_BYTES);
            let Some((size, kind)) = self.frame() else { return };
            if kind == HEADERS && size <= FRAME_BYTES_MAX {
                self.hold(&mut bytes, FRAME_HEADER_BYTES + size);
                if self.held.len() < FRAME_HEADER_BYTES + size {
                    return;
                }
                repair(&mut self.held);
            } else {
                self.passing = size;
            }
            self.out.append(&mut self.held);
        }
    }

    fn pass(&mut self, bytes: &mut &[u8], some: usize) {
        let (passed, rest) = bytes.split_at(some);
        self.out.extend_from_slice(passed);
        *bytes = rest;
    }

    /// Moves bytes to `held` until it has `total`, or there are no more.
    fn hold(&mut self, bytes: &mut &[u8], total: usize) {
        let some = total.saturating_sub(self.held.len()).min(bytes.len());
        let (held, rest) = bytes.split_at(some);
        self.held.extend_from_slice(held);
        *bytes = rest;
    }

    /// Size and kind of the frame in `held`, if its header is complete.
    fn frame(&self) -> Option<(usize, u8)> {
        let header = self.held.first_chunk::<FRAME_HEADER_BYTES>()?;
        let size = usize::from(header[0]) << 16 | usize::from(header[1]) << 8 | usize::from(header[2]);
        Some((size, header[3]))
    }
}

/// Repairs a whole frame of headers. A malformed one stays unchanged, and `h2` refuses it.
fn repair(frame: &mut Vec<u8>) {
    let flags = frame[4];
    let mut start = FRAME_HEADER_BYTES;
    start += usize::from(flags & PADDED != 0) + if flags & PRIORITY != 0 { 5 } else { 0 };
    let Some((at, end, value)) = frame.get(start..).and_then(authority) else { return };
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-');
    let (host, port) = match value.iter().rposition(|byte| *byte == b':') {
        Some(colon) => value.split_at(colon),
        None => (&value[..], &b""[..]),
    };
    let is_port = port.len() > 1 && port[1..].iter().all(u8::is_ascii_digit);
    let is_six = host.starts_with(b"[") && host.ends_with(b"]");
    if is_six || (host.iter().copied().all(fits) && (port.is_empty() || is_port)) {
        return;
    }
    let repaired: Vec<u8> = value.iter().map(|byte| if fits(*byte) { *byte } else { b'-' }).collect();
    let mut text = Vec::new();
    integer_to(&mut text, repaired.len());
    text.extend(repaired);
    frame.splice(start + at..start + end, text);
    let size = frame.len() - FRAME_HEADER_BYTES;
    frame[..3].copy_from_slice(&(size as u32).to_be_bytes()[1..]);
}

/// Finds the literal value of `:authority` in a block of headers: start and end of its string, and the decoded value.
fn authority(block: &[u8]) -> Option<(usize, usize, Vec<u8>)> {
    let mut at = 0;
    loop {
        let first = *block.get(at)?;
        // An indexed field, a new size of the table, or a literal with its name's index in 6 or 4 bits.
        let bits = match first {
            0x80.. => 7,
            0x40..0x80 => 6,
            0x20..0x40 => 5,
            _ => 4,
        };
        let (name, next) = integer(block, at, bits)?;
        at = next;
        if bits == 7 || bits == 5 {
            continue;
        }
        if name == 0 {
            at = string(block, at)?.1;
        }
        let (start, end) = string(block, at)?;
        // 1 is `:authority` in the static table.
        if name == 1 {
            let raw = &block[start..end];
            let value = if block[at] & 0x80 != 0 {
                let mut value = Vec::new();
                httlib_huffman::decode(raw, &mut value, DecoderSpeed::FourBits).ok()?;
                value
            } else {
                raw.to_vec()
            };
            return Some((at, end, value));
        }
        at = end;
    }
}

/// Where the bytes of a string begin and end.
fn string(block: &[u8], at: usize) -> Option<(usize, usize)> {
    let (size, start) = integer(block, at, 7)?;
    let end = start.checked_add(size)?;
    (end <= block.len()).then_some((start, end))
}

/// An integer of HPACK in the low `bits` of a byte and those that follow; and where it ends.
fn integer(block: &[u8], at: usize, bits: u32) -> Option<(usize, usize)> {
    let most = (1 << bits) - 1;
    let mut value = usize::from(*block.get(at)?) & most;
    let mut at = at + 1;
    if value < most {
        return Some((value, at));
    }
    // Larger integers do not fit into a frame.
    for shift in [0, 7, 14] {
        let byte = *block.get(at)?;
        at += 1;
        value += usize::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some((value, at));
        }
    }
    None
}

/// Writes the length of a string that is not compressed.
fn integer_to(out: &mut Vec<u8>, value: usize) {
    const MOST: usize = 127;
    if value < MOST {
        out.push(value as u8);
        return;
    }
    out.push(MOST as u8);
    let mut rest = value - MOST;
    while rest >= 128 {
        out.push((rest % 128) as u8 | 0x80);
        rest /= 128;
    }
    out.push(rest as u8);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        let size = payload.len() as u32;
        [&size.to_be_bytes()[1..], &[kind, flags, 0, 0, 0, 1], payload].concat()
    }

    /// `:method: POST`, `:path: /x`, then the authority in the given form, then `te: trailers`.
    fn block(first: u8, authority: &[u8], compressed: bool) -> Vec<u8> {
        let mut text = Vec::new();
        if compressed {
            httlib_huffman::encode(authority, &mut text).expect("encodes");
        } else {
            text.extend(authority);
        }
        let mut length = Vec::new();
        integer_to(&mut length, text.len());
        length[0] |= u8::from(compressed) << 7;
        [&[0x83, 0x44, 2, b'/', b'x', first][..], &length, &text, &[0x40, 2, b't', b'e', 8], b"trailers"].concat()
    }

    /// The output for input in pieces of this size.
    fn through(bytes: &[u8], size: usize) -> Vec<u8> {
        let mut repairer = Repairer::default();
        let mut out = Vec::new();
        for piece in bytes.chunks(size) {
            repairer.push(piece);
            while repairer.has_output() {
                let mut some = [0; 7];
                let mut buf = ReadBuf::new(&mut some);
                repairer.pop(&mut buf);
                out.extend_from_slice(buf.filled());
            }
        }
        out
    }

    /// URLs and lists of them become names of the same length. Good hosts stay the same, byte for byte. The pieces in
    /// which the bytes arrive do not matter.
    #[test]
    fn only_wrong_hosts_are_repaired() {
        let long = format!("#initially=[{}]", "http://10.0.0.1:2379;".repeat(20));
        for (authority, expect) in [
            ("http://127.0.0.1:2379", Some("http---127.0.0.1-2379".to_owned())),
            ("#initially=[http://a:1]", Some("-initially--http---a-1-".to_owned())),
            (&long, Some(long.replace(['#', '=', '[', ']', ':', '/', ';'], "-"))),
            ("127.0.0.1:2379", None),
            ("localhost", None),
            ("[::1]:2379", None),
        ] {
            for first in [0x41, 0x01, 0x11] {
                for compressed in [false, true] {
                    let headers = |authority, compressed| {
                        let padded = [&[2][..], &[0; 5], &block(first, authority, compressed), &[0, 0]].concat();
                        [frame(1, 0x4, &block(first, authority, compressed)), frame(1, 0x2c, &padded)].concat()
                    };
                    let around = |middle: &[u8]| {
                        let (settings, data) = (frame(4, 0, &[]), frame(0, 1, &[HEADERS; 100]));
                        [&PREFACE[..], &settings, middle, &data, middle].concat()
                    };
                    let sent = around(&headers(authority.as_bytes(), compressed));
                    let expect = match &expect {
                        Some(repaired) => around(&headers(repaired.as_bytes(), false)),
                        None => sent.clone(),
                    };
                    for size in [1, 5, 33, 100_000] {
                        assert_eq!(through(&sent, size), expect, "{authority} {first} {compressed} {size}");
                    }
                }
            }
        }
    }

    /// No input panics, and frames without headers pass unchanged.
    #[test]
    fn garbage_goes_through() {
        for seed in 0..200_u8 {
            let noise: Vec<u8> = (0..300_u32).map(|n| (n * n + n * u32::from(seed)) as u8 ^ seed).collect();
            let sent = [&PREFACE[..], &frame(1, seed, &noise), &frame(9, seed, &noise)].concat();
            let out = through(&sent, 64);
            assert!(out.ends_with(&frame(9, seed, &noise)), "{seed}");
        }
        let other = frame(6, 0, &[0x41; 64]);
        assert_eq!(through(&[&PREFACE[..], &other].concat(), 3), [&PREFACE[..], &other].concat());
    }

    /// Other protocols pass unchanged, even bytes that look like a frame of headers.
    #[test]
    fn other_protocols_go_through() {
        let headers = frame(1, 0x4, &block(0x41, b"http://a:1", false));
        for start in
            [&b"GET /version HTTP/1.1\r\n\r\n"[..], b"PRI * HTTP/1.1\r\n\r\n", b"\x16\x03\x01\x00\xf4\x01\x00\x00"]
        {
            let sent = [start, &headers].concat();
            for size in [1, 5, 100_000] {
                assert_eq!(through(&sent, size), sent, "{size}");
            }
        }
    }
}
