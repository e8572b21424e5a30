//! The UDP and TCP listeners. They have a thread of their own, so that a busy agent delays no answer, and a flood of
//! queries no repair.

use super::cache::Cache;
use super::forward::{self, read_frame, write_frame};
use super::responder::{QUERY_BYTES_MAX, Reply, Responder, Transport, Worker};
use super::udp::Udp;
use crate::registrations::Catalogs;
use hickory_proto::op::ResponseCode;
use regrow_agent::Agent;
use regrow_agent::config::dns::DnsConfig;
use regrow_api::BoxFuture;
use regrow_api::listener::DnsListener;
use regrow_control::workers::Lookup;
use regrow_model::registry::Id;
use std::collections::VecDeque;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinHandle;

/// Most TCP connections. One more closes the oldest, so idle clients cannot lock others out.
const CONNECTIONS_MAX: usize = 512;
/// Time for a client to send a query over TCP and to take its answer.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// Most queries over UDP that wait for a forwarder or a control node. Further ones are dropped, which also ends a loop of
/// forwarders.
const FORWARDS_MAX: usize = 256;
/// Most queries over UDP that are answered together. The first answer waits for the last.
const BATCH_MAX: usize = 32;
/// Names that one query can need: its own, and that of an alias.
const LOOKUPS_MAX: usize = 2;
/// The pause after an error of a socket, as when there are too many open files.
const ERROR_PAUSE: Duration = Duration::from_millis(10);

/// Answers queries until the future is dropped. `own`: this node. Errors: the thread cannot be set up.
pub(crate) async fn serve(
    listener: &DnsListener,
    config: DnsConfig,
    catalogs: Catalogs,
    own: Id,
    worker: Option<Agent>,
) -> io::Result<()> {
    let mut responder = Responder::new(config, catalogs, own);
    responder.worker = worker.map(|agent| Box::new(agent) as _);
    let responder = Arc::new(responder);
    let (udp, tcp) = (listener.udp.try_clone()?, listener.tcp.try_clone()?);
    let (mut result, ended) = oneshot::channel();
    std::thread::Builder::new().name("dns".to_owned()).spawn(move || {
        let serving = async {
            tcp.set_nonblocking(true)?;
            tokio::spawn(serve_udp(Arc::new(Udp::new(udp)?), responder.clone()));
            tokio::spawn(serve_tcp(TcpListener::from_std(tcp)?, responder));
            result.closed().await;
            Ok(())
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let served = runtime.and_then(|runtime| runtime.block_on(serving));
        let _ = result.send(served);
    })?;
    ended.await.map_err(io::Error::other)?
}

impl Worker for Agent {
    fn follows(&self, name: &Lookup) -> bool {
        Agent::follows(self, name)
    }

    fn follow(&self, name: Lookup) -> BoxFuture<'_, bool> {
        Box::pin(async { Agent::follow(self, name).await.is_ok() })
    }
}

async fn serve_udp(udp: Arc<Udp>, responder: Arc<Responder>) {
    let forwards = Arc::new(Semaphore::new(FORWARDS_MAX));
    let [mut for_trusted, mut for_others] = [(); 2].map(|()| Cache::new(responder.catalogs.clone()));
    // One byte more shows that a packet is too large.
    let mut buffers = [[0; QUERY_BYTES_MAX as usize + 1]; BATCH_MAX];
    let mut answers = Vec::new();
    loop {
        let Ok(queries) = udp.receive(&mut buffers).await else {
            tokio::time::sleep(ERROR_PAUSE).await;
            continue;
        };
        for (query, route) in queries {
            // A flood must leave time for TCP and for forwarded queries.
            tokio::task::consume_budget().await;
            let client = route.client.ip();
            let cache = if responder.trusts(client) { &mut for_trusted } else { &mut for_others };
            if let Some(answer) = cache.get(query) {
                answers.push((answer.to_vec(), route));
                continue;
            }
            match responder.reply(query, client, Transport::Udp) {
                None => {}
                Some(Reply::Ready(response)) if response.missing.is_none() => {
                    // A worker that stops following an unknown name gets no new catalog, so the cache would keep that answer.
                    let is_brief =
                        responder.worker.is_some() && response.message.response_code == ResponseCode::NXDomain;
                    let answer = if is_brief { response.encode() } else { cache.encode(query, response) };
                    answers.extend(answer.map(|it| (it, route)));
                }
                Some(_) => {
                    let Ok(permit) = forwards.clone().try_acquire_owned() else { continue };
                    let (udp, responder, query) = (udp.clone(), responder.clone(), query.to_vec());
                    tokio::spawn(async move {
                        let answer = resolve(&responder, &query, client, Transport::Udp).await;
                        udp.send(answer.map(|it| (it, route)).as_slice());
                        drop(permit);
                    });
                }
            }
        }
        udp.send(&answers);
        answers.clear();
    }
}

async fn serve_tcp(listener: TcpListener, responder: Arc<Responder>) {
    let mut connections: VecDeque<JoinHandle<()>> = VecDeque::new();
    loop {
        let Ok((mut stream, client)) = listener.accept().await else {
            tokio::time::sleep(ERROR_PAUSE).await;
            continue;
        };
        connections.retain(|connection| !connection.is_finished());
        connections.drain(..connections.len().saturating_sub(CONNECTIONS_MAX - 1)).for_each(|oldest| oldest.abort());
        let responder = responder.clone();
        connections.push_back(tokio::spawn(async move {
            let _ = stream.set_nodelay(true);
            while let Ok(Some(())) =
                tokio::time::timeout(EXCHANGE_TIMEOUT, exchange(&mut stream, client.ip(), &responder)).await
            {
            }
        }));
    }
}

/// Answers one query. `None`: the connection is to be closed.
async fn exchange(stream: &mut TcpStream, client: IpAddr, responder: &Responder) -> Option<()> {
    let query = read_frame(stream, QUERY_BYTES_MAX).await.ok()?;
    write_frame(stream, &resolve(responder, &query, client, Transport::Tcp).await?).await.ok()
}

/// The answer to a query that may need a control node or a forwarder.
async fn resolve(responder: &Responder, query: &[u8], client: IpAddr, transport: Transport) -> Option<Vec<u8>> {
    let mut reply = responder.reply(query, client, transport)?;
    for _ in 0..LOOKUPS_MAX {
        let (Reply::Ready(response) | Reply::Forward(response, _)) = &mut reply;
        let Some((worker, name)) = responder.worker.as_ref().zip(response.missing.take()) else { break };
        if !worker.follow(name).await {
            break;
        }
        reply = responder.reply(query, client, transport)?;
    }
    match reply {
        Reply::Ready(response) => response.encode(),
        Reply::Forward(response, request) => {
            forward::complete(response, *request, &responder.config.forwarders, transport).await.encode()
        }
    }
}
