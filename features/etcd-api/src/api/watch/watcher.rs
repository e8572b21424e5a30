//! One watch of a stream.

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use futures_util::{
    future::{Either, select},
    stream::{BoxStream, StreamExt, unfold},
};
use regrow_store::{Result, Watch, WatchItem};
use tokio::sync::Notify;

/// An update from a watch to its stream.
pub(super) struct Update {
    pub(super) id: i64,
    pub(super) mark: u64,
    pub(super) item: Result<WatchItem>,
}

/// The stream's control over one of its watches.
#[derive(Default)]
pub(super) struct WatchControl {
    rung: Notify,
    over: AtomicBool,
}

impl WatchControl {
    /// Asks for the progress of the watch.
    pub(super) fn ask(&self) {
        self.rung.notify_one();
    }

    /// Ends the watch.
    pub(super) fn end(&self) {
        self.over.store(true, Ordering::Release);
        self.rung.notify_one();
    }
}

/// The updates of a watch, until it ends.
pub(super) fn updates((id, mark): (i64, u64), watch: Watch, control: Arc<WatchControl>) -> BoxStream<'static, Update> {
    let told = unfold((watch, control), move |(mut watch, control)| async move {
        loop {
            let rung = match select(pin!(control.rung.notified()), pin!(watch.next())).await {
                Either::Left(_) => None,
                Either::Right((item, _)) => Some(item),
            };
            match rung {
                None if control.over.load(Ordering::Acquire) => return None,
                None => watch.request_progress(),
                Some(item) => return Some((Update { id, mark, item: item? }, (watch, control))),
            }
        }
    });
    told.boxed()
}
