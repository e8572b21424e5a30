//! A connection to a server that one client, or one task of the proxy, has for itself. With or without TLS.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use regrow_redis_client::address::Address;
use regrow_redis_client::connection::{self, Dialer};
use regrow_redis_client::resp::{Command, Decoder, Value};
use regrow_redis_client::tls::Stream;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

use super::frame::{BadFrame, Scanner};
use super::limits::Limits;

/// The reading half of a connection.
pub(crate) type Reader = Box<dyn AsyncRead + Send + Unpin>;
/// The writing half of a connection.
pub(crate) type Writer = Box<dyn AsyncWrite + Send + Unpin>;

/// Room made for each read from a server.
pub(crate) const READ_BYTES: usize = 64 << 10;

/// Version of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Proto {
    Two,
    Three,
}

/// Connects to servers. The client's [`Dialer`] connects and logs in; what follows is read by [`Scanner`], not by the client's decoder,
/// because the proxy passes answers on and needs only their length.
#[derive(Clone)]
pub(crate) struct Connector {
    pub(crate) dialer: Dialer,
    pub(crate) db: u32,
    pub(crate) limits: Arc<Limits>,
}

/// No connection, or one that broke.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ServerError {
    #[error(transparent)]
    Connect(connection::Error),
    #[error("{address} does not let the proxy in: {message}")]
    Refused { address: Address, message: String },
    #[error("lost the connection to {address}")]
    Lost { address: Address, source: io::Error },
    #[error("{address} does not speak the Redis protocol")]
    Frame { address: Address, source: BadFrame },
    #[error("{address} left all commands unanswered for {after:?}")]
    Silent { address: Address, after: Duration },
    #[error("{address} closed the connection")]
    Closed { address: Address },
}

/// A connection that one client, or one task of ours, has for itself.
pub(crate) struct ServerConnection {
    pub(crate) address: Address,
    pub(crate) reader: Reader,
    pub(crate) writer: Writer,
    input: BytesMut,
    scanner: Scanner,
    /// The server's number for it, once asked.
    id: Option<i64>,
    /// How long answers may take.
    answer_within: Duration,
}

impl From<connection::Error> for ServerError {
    fn from(error: connection::Error) -> Self {
        match error {
            connection::Error::Reply { address, message, .. } => Self::Refused { address, message },
            error => Self::Connect(error),
        }
    }
}

impl Connector {
    /// Connects, logs in, and chooses the version of the protocol and the database.
    pub(crate) async fn connect(&self, address: &Address, proto: Proto) -> Result<ServerConnection, ServerError> {
        let hello = (proto == Proto::Three).then(|| Command::new("HELLO").arg("3"));
        let select = (self.db != 0).then(|| Command::new("SELECT").number(self.db));
        let setup = hello.into_iter().chain(select).collect();
        let connected = match timeout(self.limits.connect_within, self.dialer.connect_with(address, setup)).await {
            Ok(connected) => connected?,
            Err(_) => {
                let source = io::ErrorKind::TimedOut.into();
                return Err(ServerError::Connect(connection::Error::Connect { address: address.clone(), source }));
            }
        };
        let (stream, input) = connected.into_parts();
        let (reader, writer): (Reader, Writer) = match stream {
            Stream::Left(stream) => {
                let (reader, writer) = stream.into_split();
                (Box::new(reader), Box::new(writer))
            }
            Stream::Right(stream) => {
                let (reader, writer) = tokio::io::split(stream);
                (Box::new(reader), Box::new(writer))
            }
        };
        Ok(ServerConnection {
            address: address.clone(),
            reader,
            writer,
            input,
            scanner: Scanner::new(self.limits.answer_bytes_max),
            id: None,
            answer_within: self.limits.answer_within,
        })
    }
}

impl ServerConnection {
    /// Writes requests and reads so many answers, within the time that a server may be silent.
    pub(crate) async fn call(&mut self, requests: &[u8], answers: usize) -> Result<Vec<Bytes>, ServerError> {
        let after = self.answer_within;
        match timeout(after, self.exchange(requests, answers)).await {
            Ok(done) => done,
            Err(_) => Err(ServerError::Silent { address: self.address.clone(), after }),
        }
    }

    /// Both at once: a server stops reading when its answers are not taken.
    async fn exchange(&mut self, requests: &[u8], answers: usize) -> Result<Vec<Bytes>, ServerError> {
        let lost = |source| ServerError::Lost { address: self.address.clone(), source };
        let (reader, writer) = (&mut self.reader, &mut self.writer);
        let write = async {
            writer.write_all(requests).await.map_err(lost)?;
            writer.flush().await.map_err(lost)
        };
        let read = async {
            let mut all = Vec::with_capacity(answers.min(1024));
            while all.len() < answers {
                let frame = next(&mut self.input, &mut self.scanner, reader, &self.address).await?;
                if frame.first() != Some(&b'>') {
                    all.push(frame);
                }
            }
            Ok(all)
        };
        let ((), answers) = tokio::try_join!(write, read)?;
        Ok(answers)
    }

    /// Writes requests without waiting for answers.
    pub(crate) async fn send(&mut self, requests: &[u8]) -> Result<(), ServerError> {
        let lost = |source| ServerError::Lost { address: self.address.clone(), source };
        self.writer.write_all(requests).await.map_err(lost)?;
        self.writer.flush().await.map_err(lost)
    }

    /// The next answer or push. May be dropped half-way and called again: what came is kept.
    pub(crate) async fn next(&mut self) -> Result<Bytes, ServerError> {
        next(&mut self.input, &mut self.scanner, &mut self.reader, &self.address).await
    }

    /// One command, its answer taken apart.
    pub(crate) async fn ask(&mut self, command: &Command) -> Result<Value, ServerError> {
        let mut request = BytesMut::new();
        command.encode(&mut request);
        let answer = self.call(&request, 1).await?.pop().unwrap_or_default();
        let value = Decoder::default().decode(&mut BytesMut::from(&answer[..])).ok().flatten().unwrap_or(Value::Null);
        match value {
            Value::Error(message) => Err(ServerError::Refused {
                address: self.address.clone(),
                message: format!("{}: {}", command.name(), String::from_utf8_lossy(&message)),
            }),
            value => Ok(value),
        }
    }

    /// The server's number for this connection, by which another one can speak of it.
    pub(crate) async fn id(&mut self) -> Result<i64, ServerError> {
        if let Some(id) = self.id {
            return Ok(id);
        }
        let id = self.ask(&Command::new("CLIENT ID")).await?.int().unwrap_or(0);
        self.id = Some(id);
        Ok(id)
    }

    /// Whether it is still there and nothing has come that nobody waits for.
    pub(crate) async fn is_quiet(&mut self) -> bool {
        if !self.input.is_empty() {
            return false;
        }
        let mut byte = [0u8; 1];
        let mut buffer = tokio::io::ReadBuf::new(&mut byte);
        let reader = &mut self.reader;
        std::future::poll_fn(|context| Poll::Ready(pin!(&mut *reader).poll_read(context, &mut buffer).is_pending()))
            .await
    }

    /// The halves, for a connection that is used from two tasks.
    pub(crate) fn into_parts(self) -> (Reader, Writer, BytesMut, Scanner) {
        (self.reader, self.writer, self.input, self.scanner)
    }
}

async fn next(
    input: &mut BytesMut,
    scanner: &mut Scanner,
    reader: &mut Reader,
    address: &Address,
) -> Result<Bytes, ServerError> {
    loop {
        let scanned = scanner.scan(input).map_err(|source| ServerError::Frame { address: address.clone(), source })?;
        if let Some(length) = scanned {
            return Ok(input.split_to(length).freeze());
        }
        input.reserve(READ_BYTES.max(input.len()));
        match reader.read_buf(input).await {
            Ok(0) => return Err(ServerError::Closed { address: address.clone() }),
            Ok(_) => {}
            Err(source) => return Err(ServerError::Lost { address: address.clone(), source }),
        }
    }
}
