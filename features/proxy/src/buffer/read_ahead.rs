//! Reads a body as fast as it comes, however slowly its copy is read.

use super::queue::Queue;
use bytes::Bytes;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, LengthLimitError, StreamBody};
use hyper::body::Frame;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Longest time for the rest of a body that has exceeded its limit.
const DISCARD_MAX: Duration = Duration::from_secs(30);

pub(super) type BodyError = Box<dyn std::error::Error + Send + Sync>;
pub(super) type Body = BoxBody<Bytes, BodyError>;
type Item = Result<Frame<Bytes>, BodyError>;

/// Why the reading ahead has ended.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Arrival {
    /// The body is complete, with so many bytes.
    Whole(u64),
    /// The disk has no room. The copy still gets the whole body, at the pace of its reader.
    Partial,
    /// The body has exceeded its limit.
    TooLarge,
    /// Its sender has gone.
    Broken,
}

struct Pump {
    source: Body,
    queue: Queue,
    bytes: u64,
    /// The frame or error that follows the queue but cannot go into it. No more is read until it is sent.
    held: Option<Item>,
    is_at_end: bool,
    arrival: Option<oneshot::Sender<Arrival>>,
}

/// Returns the copy. It has each byte as soon as the source has it, and fails where the source fails.
pub(super) fn start(source: Body, queue: Queue) -> (Body, oneshot::Receiver<Arrival>) {
    let (sender, mut receiver) = mpsc::channel(1);
    let (arrival, arrived) = oneshot::channel();
    let pump = Pump { source, queue, bytes: 0, held: None, is_at_end: false, arrival: Some(arrival) };
    tokio::spawn(pump.run(sender));
    let copy = futures_util::stream::poll_fn(move |context| receiver.poll_recv(context));
    (StreamBody::new(copy).boxed(), arrived)
}

impl Pump {
    async fn run(mut self, copy: mpsc::Sender<Item>) {
        loop {
            let has_output = !self.queue.is_empty() || self.held.is_some();
            if self.is_at_end && !has_output {
                return;
            }
            tokio::select! {
                biased;
                () = copy.closed() => return,
                Ok(permit) = copy.reserve(), if has_output => permit.send(self.take().await),
                item = self.source.frame(), if !self.is_at_end && self.held.is_none() => {
                    let is_awaited = self.queue.is_empty() && copy.capacity() > 0;
                    self.receive(item, is_awaited).await;
                }
            }
        }
    }

    async fn take(&mut self) -> Item {
        if self.queue.is_empty() {
            return self.held.take().expect("there is output");
        }
        Ok(Frame::data(self.queue.pop().await?))
    }

    /// `is_awaited`: the copy takes the item at once, so that it need not touch the disk.
    async fn receive(&mut self, item: Option<Item>, is_awaited: bool) {
        match item.map(|item| item.map(Frame::into_data)) {
            Some(Ok(Ok(data))) => {
                self.bytes += data.len() as u64;
                if is_awaited {
                    self.held = Some(Ok(Frame::data(data)));
                } else if self.queue.push(data.clone()).await.is_err() {
                    self.held = Some(Ok(Frame::data(data)));
                    self.report(Arrival::Partial);
                }
            }
            Some(Ok(Err(trailers))) => self.end(Some(Ok(trailers)), Arrival::Whole(self.bytes)),
            Some(Err(error)) if error.is::<LengthLimitError>() => {
                let _ = tokio::time::timeout(DISCARD_MAX, self.discard_rest()).await;
                self.end(Some(Err(error)), Arrival::TooLarge);
            }
            Some(Err(error)) => self.end(Some(Err(error)), Arrival::Broken),
            None => self.end(None, Arrival::Whole(self.bytes)),
        }
    }

    /// Before 3.0, HAProxy loses a response that comes while the client still sends.
    async fn discard_rest(&mut self) {
        while let Some(item) = self.source.frame().await {
            if item.is_err_and(|error| !error.is::<LengthLimitError>()) {
                return;
            }
        }
    }

    fn end(&mut self, last: Option<Item>, arrival: Arrival) {
        self.held = last;
        self.is_at_end = true;
        self.report(arrival);
    }

    fn report(&mut self, arrival: Arrival) {
        if let Some(sender) = self.arrival.take() {
            // Nobody waits for the arrival of a response.
            let _ = sender.send(arrival);
        }
    }
}
