//! Messages of gRPC in the body of a request over HTTP/2.
//!
//! Source: gRPC, "gRPC over HTTP/2".

use bytes::{BufMut, Bytes, BytesMut};
use h2::RecvStream;
use http::{Method, Request, header};
use prost::Message;
use tonic::Status;

/// Bytes before a message: whether it is compressed, and its length.
const HEAD: usize = 5;

/// Whether a request is a call of gRPC whose messages are not compressed.
pub fn is_uncompressed(request: &Request<RecvStream>) -> bool {
    let headers = request.headers();
    let is_grpc =
        headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"));
    let plain = headers.get("grpc-encoding").is_none_or(|encoding| encoding == "identity");
    is_grpc && plain && request.method() == Method::POST
}

/// The messages that a client sends with one call.
pub struct Messages {
    body: RecvStream,
    received: Bytes,
    /// Most bytes of one message.
    bytes_max: usize,
}

impl Messages {
    /// `bytes_max`: the limit of one message.
    pub fn new(body: RecvStream, bytes_max: usize) -> Self {
        Self { body, received: Bytes::new(), bytes_max }
    }

    /// The message of a call that takes one.
    pub async fn only(mut self) -> Result<Bytes, Status> {
        let message = self.next().await?.ok_or_else(truncated)?;
        match self.next().await? {
            None => Ok(message),
            Some(_) => Err(Status::internal("more than one message in a call that takes one")),
        }
    }

    /// The next message; `None`: the client has sent all.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let mut more = BytesMut::new();
        loop {
            let received = if more.is_empty() { &self.received[..] } else { &more };
            if let Some(len) = length(received, self.bytes_max)?
                && received.len() >= HEAD + len
            {
                if !more.is_empty() {
                    self.received = more.freeze();
                }
                let mut message = self.received.split_to(HEAD + len);
                return Ok(Some(message.split_off(HEAD)));
            }
            let is_between = received.is_empty();
            let Some(data) = self.body.data().await else {
                return if is_between { Ok(None) } else { Err(truncated()) };
            };
            let data = data.map_err(|error| Status::cancelled(error.to_string()))?;
            // Frees the flow control window: the client may send as much again.
            let _ = self.body.flow_control().release_capacity(data.len());
            if is_between {
                self.received = data;
                continue;
            }
            if more.is_empty() {
                more.extend_from_slice(&std::mem::take(&mut self.received));
            }
            more.extend_from_slice(&data);
        }
    }
}

fn truncated() -> Status {
    Status::internal("Unexpected EOF decoding stream.")
}

/// The length of the message that begins here. `None`: its header is not complete yet.
fn length(received: &[u8], bytes_max: usize) -> Result<Option<usize>, Status> {
    let Some(&[compressed, a, b, c, d]) = received.first_chunk::<HEAD>() else { return Ok(None) };
    if compressed != 0 {
        return Err(Status::unimplemented("compressed messages are not supported"));
    }
    let len = u32::from_be_bytes([a, b, c, d]) as usize;
    if len > bytes_max {
        let text =
            format!("Error, decoded message length too large: found {len} bytes, the limit is: {bytes_max} bytes");
        return Err(Status::out_of_range(text));
    }
    Ok(Some(len))
}

/// Decodes a message.
pub fn decoded<T: Message + Default>(bytes: Bytes) -> Result<T, Status> {
    T::decode(bytes).map_err(|error| Status::internal(error.to_string()))
}

/// Appends a message.
pub fn encode(message: &impl Message, bytes: &mut BytesMut) -> Result<(), Status> {
    let len = message.encoded_len();
    let head = u32::try_from(len).map_err(|_| Status::out_of_range("the answer has more than 4 GiB"))?;
    bytes.reserve(HEAD + len);
    bytes.put_u8(0);
    bytes.put_u32(head);
    message.encode(bytes).map_err(|error| Status::internal(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A header that cannot begin a good message is refused at once.
    #[test]
    fn headers_are_checked() {
        const BYTES_MAX: usize = 4096;
        let huge = [&[0][..], &(BYTES_MAX as u32 + 1).to_be_bytes()].concat();
        for (bytes, expect) in [
            (&[][..], Ok(None)),
            (&[0, 0, 0], Ok(None)),
            (&[0, 0, 0, 0, 0], Ok(Some(0))),
            (&[0, 0, 0, 0, 2, 7], Ok(Some(2))),
            (&[1, 0, 0, 0, 2, 7], Err(tonic::Code::Unimplemented)),
            (&huge, Err(tonic::Code::OutOfRange)),
        ] {
            assert_eq!(length(bytes, BYTES_MAX).map_err(|status| status.code()), expect, "{bytes:?}");
        }
    }
}
