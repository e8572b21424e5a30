//! One connection of Socket Mode. Source: Slack, "Using Socket Mode".

use super::WebApi;
use crate::client::request::in_time;
use crate::decide::SendError;
use futures_util::{SinkExt, StreamExt};
use regrow_http::tls::{self, Tls};
use regrow_model::spec::is_loopback_url;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use url::Url;

/// A connection that is silent for so long gets a ping. After as long again it counts as lost.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// A WebSocket over which Slack sends events, slash commands and clicks.
pub(crate) struct Socket(WebSocketStream<Box<dyn Transport>>);

/// A message that Slack sends again unless it is acknowledged within 3 s.
#[derive(Deserialize)]
pub(crate) struct Envelope {
    envelope_id: String,
    /// The payload that the Events API would have posted.
    pub payload: Value,
}

trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

impl Socket {
    /// Connects. `api` has the app-level token.
    pub(crate) async fn connect(api: &WebApi<'_>) -> Result<Socket, SendError> {
        let url = Url::parse(&api.socket_url().await?).map_err(lost)?;
        let (host, port) =
            url.host_str().zip(url.port_or_known_default()).ok_or_else(|| lost("the URL has no host"))?;
        let handshake = async {
            if url.scheme() != "wss" && !is_loopback_url(url.as_str()) {
                return Err(lost("the connection would be unencrypted"));
            }
            let stream = TcpStream::connect(format!("{host}:{port}")).await.map_err(lost)?;
            let stream: Box<dyn Transport> = match url.scheme() {
                "wss" => {
                    Box::new(tls::secure(stream, host, Tls::with_ca(api.credentials.ca.clone())).await.map_err(lost)?)
                }
                _ => Box::new(stream),
            };
            let (socket, _) = tokio_tungstenite::client_async(url.as_str(), stream).await.map_err(lost)?;
            Ok(Socket(socket))
        };
        in_time(host, handshake).await?
    }

    /// The next envelope; `None`: Slack asks for a new connection.
    pub(crate) async fn next(&mut self) -> Result<Option<Envelope>, SendError> {
        loop {
            let Message::Text(text) = self.receive().await? else { continue };
            let message: Value = serde_json::from_str(&text).unwrap_or_default();
            if message["type"] == "disconnect" {
                return Ok(None);
            }
            if let Ok(envelope) = serde_json::from_value(message) {
                return Ok(Some(envelope));
            }
        }
    }

    /// Confirms that an envelope has arrived.
    pub(crate) async fn acknowledge(&mut self, envelope: &Envelope) -> Result<(), SendError> {
        self.send(Message::text(json!({"envelope_id": envelope.envelope_id}).to_string())).await
    }

    async fn receive(&mut self) -> Result<Message, SendError> {
        let mut received = tokio::time::timeout(SILENCE_MAX, self.0.next()).await;
        if received.is_err() {
            self.send(Message::Ping(Default::default())).await?;
            received = tokio::time::timeout(SILENCE_MAX, self.0.next()).await;
        }
        let received = received.map_err(|_| lost("Slack did not respond to a ping"))?;
        received.ok_or_else(|| lost("Slack closed the connection"))?.map_err(lost)
    }

    async fn send(&mut self, message: Message) -> Result<(), SendError> {
        in_time("Slack", self.0.send(message)).await?.map_err(lost)
    }
}

fn lost(why: impl ToString) -> SendError {
    SendError::Unavailable(why.to_string())
}
