//! Pub/sub: each subscriber has connections of its own.
//!
//! One for channels and patterns, to the server that publishes for everybody, and one for each slot of sharded channels.
//! When such a connection breaks, its slot moves, or the backend is switched, everything is subscribed again on a new one;
//! messages published meanwhile are lost, as they are for any subscriber whose connection broke. A subscriber that does not
//! take its messages holds up its own connection only, until the server cuts that; then it is cut off, too.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bytes::{BufMut, Bytes, BytesMut};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

use crate::proxy::backend::{Dedicated, RETRY_EVERY};
use crate::proxy::client::Client;
use crate::proxy::frame::{elements, text};
use crate::proxy::keys::Words;
use crate::proxy::retry::{Decision, RetryContext, after_answer};
use crate::proxy::server_connection::{Proto, ServerError};
use crate::proxy::worker::{InFlight, Worker};
use crate::slot::Slot;

use super::local::{command, confirmation};
use super::{ANY, Session};

/// The kind of a subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SubscriptionKind {
    Channel,
    Pattern,
    Shard,
}

impl SubscriptionKind {
    const ALL: [Self; 3] = [Self::Channel, Self::Pattern, Self::Shard];

    /// The commands, which are also the kinds of their confirmations.
    fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Channel => ("subscribe", "unsubscribe"),
            Self::Pattern => ("psubscribe", "punsubscribe"),
            Self::Shard => ("ssubscribe", "sunsubscribe"),
        }
    }
}

type Wanted = BTreeSet<(SubscriptionKind, Bytes)>;

/// A change that the server has to confirm.
struct SubscriptionChange {
    request: Bytes,
    confirmations: usize,
    done: oneshot::Sender<Result<(), Bytes>>,
}

struct SubscriptionConnection {
    wanted: Rc<RefCell<Wanted>>,
    changes: mpsc::Sender<SubscriptionChange>,
}

/// All that a client has subscribed to.
pub(super) struct Subscriptions {
    client: Rc<Client>,
    wanted: Wanted,
    connections: BTreeMap<(bool, Slot), SubscriptionConnection>,
}

impl Subscriptions {
    pub(super) fn new(client: Rc<Client>) -> Self {
        Self { client, wanted: Wanted::new(), connections: BTreeMap::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.wanted.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.wanted.len()
    }

    /// Whether the client may say what subscribers may say only.
    pub(super) fn binds(&self, proto: Proto) -> bool {
        proto == Proto::Two && !self.wanted.is_empty()
    }

    pub(super) fn clear(&mut self) {
        self.wanted.clear();
        self.connections.clear();
    }

    fn count(&self, kind: SubscriptionKind) -> usize {
        let sharded = kind == SubscriptionKind::Shard;
        self.wanted.iter().filter(|(one, _)| (*one == SubscriptionKind::Shard) == sharded).count()
    }

    /// Tells the connection for some names of a change, and waits until the server has confirmed it.
    async fn change(
        &mut self,
        worker: &Rc<Worker>,
        kind: SubscriptionKind,
        names: &[Bytes],
        on: bool,
    ) -> Result<(), Bytes> {
        let mut groups: BTreeMap<(bool, Slot), Vec<&Bytes>> = BTreeMap::new();
        for name in names {
            let sharded = kind == SubscriptionKind::Shard;
            let slot = if sharded && worker.backend().info().cluster { Slot::of_key(name) } else { ANY };
            groups.entry((sharded, slot)).or_default().push(name);
        }
        for (key, names) in groups {
            let client = &self.client;
            let connection = self
                .connections
                .entry(key)
                .or_insert_with(|| SubscriptionConnection::start(key.1, Rc::clone(client), Rc::clone(worker)));
            for name in &names {
                let entry = (kind, Bytes::clone(name));
                if on {
                    connection.wanted.borrow_mut().insert(entry);
                } else {
                    connection.wanted.borrow_mut().remove(&entry);
                }
            }
            let word = if on { kind.names().0 } else { kind.names().1 };
            let request = command(word, names.iter().map(|name| &name[..]));
            let (done, confirmed) = oneshot::channel();
            let change = SubscriptionChange { request, confirmations: names.len(), done };
            let gone = || Bytes::from_static(b"-ERR regrow: the connection for subscriptions is gone\r\n");
            connection.changes.send(change).await.map_err(|_| gone())?;
            let result = confirmed.await.map_err(|_| gone())?;
            if result.is_err() && on {
                names.iter().for_each(|name| {
                    connection.wanted.borrow_mut().remove(&(kind, Bytes::clone(name)));
                });
            }
            if connection.wanted.borrow().is_empty() {
                self.connections.remove(&key);
            }
            result?;
        }
        Ok(())
    }
}

impl Session {
    pub(super) async fn subscribe(&mut self, kind: SubscriptionKind, words: Words<'_>) {
        let names: Vec<Bytes> = words.from(1).map(Bytes::copy_from_slice).collect();
        if self.subscriptions.len() + names.len() > self.worker.limits.subscriptions_max {
            self.client.answer(b"-ERR regrow: more subscriptions than the proxy takes for one client\r\n");
            return;
        }
        let _busy = InFlight::new(&self.worker);
        let worker = self.worker();
        // The confirmation goes first: a message may be here before its subscription is confirmed by the last server.
        let mut answer = BytesMut::new();
        let before = self.subscriptions.wanted.clone();
        for name in &names {
            self.subscriptions.wanted.insert((kind, name.clone()));
            let count = self.subscriptions.count(kind);
            answer.put_slice(&confirmation(self.is_resp3(), kind.names().0, Some(name), count));
        }
        match self.subscriptions.change(&worker, kind, &names, true).await {
            Ok(()) => self.client.answer(&answer),
            Err(error) => {
                self.subscriptions.wanted = before;
                self.client.answer(&error);
            }
        }
    }

    pub(super) async fn unsubscribe(&mut self, kind: SubscriptionKind, words: Words<'_>) {
        let mut names: Vec<Bytes> = words.from(1).map(Bytes::copy_from_slice).collect();
        if names.is_empty() {
            names = self
                .subscriptions
                .wanted
                .iter()
                .filter(|(one, _)| *one == kind)
                .map(|(_, name)| name.clone())
                .collect();
        }
        let three = self.is_resp3();
        if names.is_empty() {
            let count = self.subscriptions.count(kind);
            self.client.answer(&confirmation(three, kind.names().1, None, count));
            return;
        }
        let _busy = InFlight::new(&self.worker);
        let worker = self.worker();
        let known: Vec<Bytes> = names
            .iter()
            .filter(|name| self.subscriptions.wanted.contains(&(kind, Bytes::clone(name))))
            .cloned()
            .collect();
        // A connection that is gone has unsubscribed, too.
        let _ = self.subscriptions.change(&worker, kind, &known, false).await;
        let mut answer = BytesMut::new();
        for name in &names {
            self.subscriptions.wanted.remove(&(kind, name.clone()));
            let count = self.subscriptions.count(kind);
            answer.put_slice(&confirmation(three, kind.names().1, Some(name), count));
        }
        self.client.answer(&answer);
    }
}

/// Why a connection for subscriptions is left.
enum ConnectionEnd {
    /// Nobody wants it any more.
    Over,
    /// It broke, or its slot or the backend changed.
    Broken,
}

impl SubscriptionConnection {
    fn start(slot: Slot, client: Rc<Client>, worker: Rc<Worker>) -> Self {
        let wanted: Rc<RefCell<Wanted>> = Rc::default();
        let (changes, receiver) = mpsc::channel(1);
        tokio::task::spawn_local(keep_subscribed(slot, client, worker, Rc::clone(&wanted), receiver));
        Self { wanted, changes }
    }
}

/// Keeps a connection for subscriptions until nobody wants it, or the client is gone.
async fn keep_subscribed(
    slot: Slot,
    client: Rc<Client>,
    worker: Rc<Worker>,
    wanted: Rc<RefCell<Wanted>>,
    mut changes: mpsc::Receiver<SubscriptionChange>,
) {
    let mut since: Option<Instant> = None;
    let mut open: Option<SubscriptionChange> = None;
    while !client.is_closed() {
        let backend = worker.backend();
        let reached = tokio::select! {
            reached = backend.dedicated(slot, None, client.proto.get()) => reached,
            () = client.gone() => return,
        };
        if let Ok(Some(mut dedicated)) = reached {
            match receive(&client, &mut dedicated, slot, &wanted, &mut changes, &mut open, &mut since).await {
                ConnectionEnd::Over => return,
                ConnectionEnd::Broken if client.is_slow() => {
                    client.close();
                    return;
                }
                ConnectionEnd::Broken => {}
            }
        }
        backend.request_refresh();
        let since = *since.get_or_insert_with(Instant::now);
        if since.elapsed() >= worker.limits.retry_for {
            client.close();
            return;
        }
        sleep(RETRY_EVERY).await;
    }
}

async fn receive(
    client: &Rc<Client>,
    dedicated: &mut Dedicated,
    slot: Slot,
    wanted: &Rc<RefCell<Wanted>>,
    changes: &mut mpsc::Receiver<SubscriptionChange>,
    open: &mut Option<SubscriptionChange>,
    since: &mut Option<Instant>,
) -> ConnectionEnd {
    let backend = Rc::clone(dedicated.backend());
    // Everything wanted, with what an order that broke off wanted; that order is thereby done.
    for kind in SubscriptionKind::ALL {
        let names: Vec<Bytes> =
            wanted.borrow().iter().filter(|(one, _)| *one == kind).map(|(_, name)| name.clone()).collect();
        if names.is_empty() {
            continue;
        }
        let request = command(kind.names().0, names.iter().map(|name| &name[..]));
        match confirm(client, dedicated, slot, &request, names.len()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                if let Some(change) = open.take() {
                    let _ = change.done.send(Err(error));
                }
                return ConnectionEnd::Broken;
            }
            Err(_) => return ConnectionEnd::Broken,
        }
    }
    if let Some(change) = open.take() {
        let _ = change.done.send(Ok(()));
    }
    *since = None;
    loop {
        let Ok(connection) = dedicated.connection() else { return ConnectionEnd::Broken };
        tokio::select! {
            change = changes.recv() => {
                let Some(change) = change else { return ConnectionEnd::Over };
                let (request, count) = (change.request.clone(), change.confirmations);
                *open = Some(change);
                match confirm(client, dedicated, slot, &request, count).await {
                    Ok(result) => {
                        if let Some(change) = open.take() {
                            let _ = change.done.send(result);
                        }
                    }
                    Err(_) => return ConnectionEnd::Broken,
                }
            }
            message = connection.next() => {
                let Ok(message) = message else { return ConnectionEnd::Broken };
                if !forward(client, &message) {
                    return ConnectionEnd::Broken;
                }
                client.caught_up().await;
            }
            () = backend.retired() => return ConnectionEnd::Broken,
            () = client.gone() => return ConnectionEnd::Over,
        }
    }
}

/// Sends a change and takes its confirmations, within the time that a server may be silent.
async fn confirm(
    client: &Rc<Client>,
    dedicated: &mut Dedicated,
    slot: Slot,
    request: &[u8],
    count: usize,
) -> Result<Result<(), Bytes>, ServerError> {
    let after = dedicated.backend().limits().answer_within;
    let address = dedicated.connection()?.address.clone();
    match timeout(after, confirmed(client, dedicated, slot, request, count)).await {
        Ok(done) => done,
        Err(_) => Err(ServerError::Silent { address, after }),
    }
}

/// Messages between confirmations are passed on. The inner error: the server's refusal.
async fn confirmed(
    client: &Rc<Client>,
    dedicated: &mut Dedicated,
    slot: Slot,
    request: &[u8],
    count: usize,
) -> Result<Result<(), Bytes>, ServerError> {
    let backend = Rc::clone(dedicated.backend());
    let connection = dedicated.connection()?;
    connection.send(request).await?;
    let mut left = count;
    while left > 0 {
        let message = connection.next().await?;
        if message.first() == Some(&b'-') {
            let next = after_answer(&message, &connection.address, RetryContext::default(), backend.limits());
            return match next {
                Decision::Deliver => Ok(Err(message)),
                Decision::Moved(to) => {
                    backend.moved(slot, &to);
                    Err(ServerError::Closed { address: to })
                }
                Decision::Ask(_) | Decision::Later | Decision::Lookup => {
                    Err(ServerError::Closed { address: connection.address.clone() })
                }
            };
        }
        if !forward(client, &message) {
            left -= 1;
        }
    }
    Ok(Ok(()))
}

/// Passes on a message; false for a confirmation, which the client gets from the proxy.
fn forward(client: &Client, message: &[u8]) -> bool {
    let kind = elements(message).and_then(|parts| parts.first().and_then(|kind| text(kind).map(<[u8]>::to_vec)));
    let passes = matches!(kind.as_deref(), Some(b"message" | b"pmessage" | b"smessage"));
    if passes {
        client.push(message);
    }
    passes
}
