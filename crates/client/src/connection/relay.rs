//! Passes the requests of another program on to an agent, with this client's credentials.

use super::{Client, Connection};
use crate::exit::Failure;
use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::{Request, Response, header};
use std::time::{Duration, Instant};

/// The agent closes an idle connection after 10 s. A request that met that close could not be sent again.
const IDLE_MAX: Duration = Duration::from_secs(5);

/// One connection to an agent, for one request at a time. It connects when it is needed.
pub struct Relay {
    client: Client,
    kept: Option<(Connection, Instant)>,
}

impl Relay {
    /// A relay that has not connected yet.
    pub fn to(client: Client) -> Relay {
        Relay { client, kept: None }
    }

    /// Returns the response whatever its status. After an error, the next request looks for an agent again.
    pub async fn send<B>(&mut self, request: Request<B>) -> Result<Response<Incoming>, Failure>
    where
        B: hyper::body::Body<Data = Bytes, Error: std::error::Error + Send + Sync> + Send + 'static,
    {
        let result = self.exchange(request).await;
        if let (Err(_), Client::Context(failover)) = (&result, &self.client) {
            failover.forget().await;
        }
        result
    }

    async fn exchange<B>(&mut self, request: Request<B>) -> Result<Response<Incoming>, Failure>
    where
        B: hyper::body::Body<Data = Bytes, Error: std::error::Error + Send + Sync> + Send + 'static,
    {
        let agent = match &self.client {
            Client::Context(failover) => failover.agent().await?,
            single => single.clone(),
        };
        let mut request = request.map(|body| body.map_err(std::io::Error::other).boxed_unsync());
        if let Some(authorization) = agent.authorization()? {
            request.headers_mut().insert(header::AUTHORIZATION, authorization);
        }
        let mut connection = match self.kept.take() {
            Some((connection, used)) if used.elapsed() < IDLE_MAX && connection.sender.is_ready() => connection,
            _ => agent.connect().await?,
        };
        let response = tokio::time::timeout(super::ANSWER_TIMEOUT, connection.sender.send_request(request)).await;
        let response = response.map_err(|_| agent.slow())?.map_err(|error| agent.broken(&error))?;
        self.kept = Some((connection, Instant::now()));
        Ok(response)
    }
}
