//! The commands that run for pages, each with the end of its output.

use super::{Attendance, NewCommand, start};
use crate::api::viewer::Viewer;
use crate::random::random;
use regrow_agent::task::spawn;
use regrow_api::AgentError;
use regrow_api::access::Caller;
use regrow_api::mount::not_found;
use regrow_api::wire::Refusal;
use regrow_model::Name;
use regrow_model::terminal::{Control, TerminalSize};
use regrow_shell::frame::{Frame, Frames, Message, WINDOW_BYTES};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};

/// Of one caller, with those that have ended and are still shown.
const SESSIONS_MAX: usize = 32;
const KEPT_BYTES: usize = 256 << 10;
/// A command that prints without end is held to this rate, so that it does not use up the agent or the browser.
const BYTES_PER_SECOND_MAX: f64 = 1e6;
/// An interactive command outlasts its page by so long. A hidden tab may get only one look in a minute from its browser.
const UNWATCHED_MAX: Duration = Duration::from_secs(180);
/// The output of a command that has ended stays for so long.
const KEPT_AFTER_END: Duration = Duration::from_secs(600);
/// Until the page sends its own.
const FIRST_SIZE: TerminalSize = TerminalSize { rows: 24, columns: 80 };

/// By their ids, which are secret.
#[derive(Clone, Default)]
pub(crate) struct Sessions(Arc<Mutex<BTreeMap<String, Arc<Session>>>>);

pub(super) struct Session {
    pub(super) app: Name,
    pub(super) title: String,
    pub(super) output: watch::Sender<Output>,
    delivered: Mutex<Delivered>,
    owner: Arc<Caller>,
    /// It does not keep the command alive.
    input: mpsc::WeakSender<Frame>,
    /// The bytes of input that the command's node still takes.
    window: Semaphore,
}

/// The last delivery to any page.
struct Delivered {
    at: Instant,
    total_bytes: u64,
}

#[derive(Default)]
pub(super) struct Output {
    tail: VecDeque<u8>,
    /// The bytes before `tail`.
    dropped_bytes: u64,
    /// Why the command has ended.
    pub(super) end: Option<String>,
}

impl Sessions {
    /// Starts a command, and returns the address of its page.
    pub(in crate::api) async fn open(
        &self,
        viewer: &Viewer,
        app: &Name,
        title: String,
        mut command: NewCommand,
    ) -> Result<String, Refusal> {
        let owner = viewer.context.caller().clone();
        self.make_room_for(&owner)?;
        let attendance = command.attendance;
        command.request.environment.insert("TERM".to_owned(), "xterm-256color".to_owned());
        let (sender, frames) = start(viewer, command, Some(FIRST_SIZE)).await?;
        let session = Arc::new(Session {
            app: app.clone(),
            title,
            output: watch::Sender::default(),
            delivered: Mutex::new(Delivered { at: Instant::now(), total_bytes: 0 }),
            owner,
            input: sender.downgrade(),
            window: Semaphore::new(WINDOW_BYTES),
        });
        let id = random().expose().to_owned();
        let address = format!("/ui/terminal/{id}");
        self.lock().insert(id.clone(), session.clone());
        let sessions = self.clone();
        spawn(async move {
            let end = tokio::select! {
                end = session.read(frames) => end,
                () = session.abandoned(), if attendance == Attendance::Interactive => "killed, because its page was closed".to_owned(),
            };
            drop(sender);
            session.window.close();
            session.output.send_modify(|output| output.end = Some(end));
            drop(session);
            sleep(KEPT_AFTER_END).await;
            sessions.lock().remove(&id);
        });
        Ok(address)
    }

    pub(super) fn find(&self, viewer: &Viewer, id: &str) -> Result<Arc<Session>, Refusal> {
        let session = self.lock().get(id).filter(|session| session.belongs_to(viewer.context.caller())).cloned();
        session.ok_or_else(|| not_found("this terminal has ended, or another node has it".to_owned()))
    }

    /// Forgets the caller's ended sessions if it has too many.
    fn make_room_for(&self, caller: &Caller) -> Result<(), AgentError> {
        let mut all = self.lock();
        let count = |all: &BTreeMap<_, Arc<Session>>| all.values().filter(|session| session.belongs_to(caller)).count();
        if count(&all) >= SESSIONS_MAX {
            all.retain(|_, session| !session.belongs_to(caller) || session.output.borrow().end.is_none());
        }
        if count(&all) >= SESSIONS_MAX {
            return Err(AgentError::Refused(format!(
                "you have {SESSIONS_MAX} terminals already: close some, and wait three minutes"
            )));
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<Session>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Session {
    /// Waits while the command does not read its input.
    pub(super) async fn type_in(&self, text: String) -> Result<(), Refusal> {
        if text.is_empty() {
            return Ok(());
        }
        self.window.acquire_many(text.len() as u32).await.map_err(|_| has_ended())?.forget();
        self.send(Frame::Data(text.into())).await
    }

    pub(super) async fn resize(&self, size: TerminalSize) -> Result<(), Refusal> {
        self.send(Frame::Message(Message::Control(Control::Resize(size)))).await
    }

    /// Notes that a page gets the output up to this byte. Returns how much of it no page has got before.
    pub(super) fn deliver(&self, total_bytes: u64) -> u64 {
        let mut delivered = self.delivered();
        let new_bytes = total_bytes.saturating_sub(delivered.total_bytes);
        *delivered = Delivered { at: Instant::now(), total_bytes: delivered.total_bytes + new_bytes };
        new_bytes
    }

    async fn send(&self, frame: Frame) -> Result<(), Refusal> {
        self.input.upgrade().ok_or_else(has_ended)?.send(frame).await.map_err(|_| has_ended())
    }

    fn belongs_to(&self, caller: &Caller) -> bool {
        self.owner.name() == caller.name() && self.owner.account() == caller.account()
    }

    /// Collects the output, and returns why the command has ended.
    async fn read(&self, mut frames: Frames) -> String {
        loop {
            match frames.next().await {
                Ok(Frame::Data(bytes) | Frame::Stderr(bytes)) => {
                    self.output.send_modify(|output| output.append(&bytes));
                    sleep(Duration::from_secs_f64(bytes.len() as f64 / BYTES_PER_SECOND_MAX)).await;
                }
                Ok(Frame::Message(Message::Read(count))) => self.window.add_permits(count.min(WINDOW_BYTES)),
                Ok(Frame::Message(Message::Exited(0))) => return "finished".to_owned(),
                Ok(Frame::Message(Message::Exited(code))) => return format!("failed with exit code {code}"),
                Ok(Frame::Message(Message::Failed(why))) => return format!("lost, and may not have finished: {why}"),
                Ok(Frame::Message(_)) => {}
                Err(error) => return format!("lost, and may not have finished: {error}"),
            }
        }
    }

    /// Ends when no page has shown the output for a while.
    async fn abandoned(&self) {
        let deadline = || self.delivered().at + UNWATCHED_MAX;
        while Instant::now() < deadline() {
            sleep_until(deadline()).await;
        }
    }

    fn delivered(&self) -> MutexGuard<'_, Delivered> {
        self.delivered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Output {
    pub(super) fn total_bytes(&self) -> u64 {
        self.dropped_bytes + self.tail.len() as u64
    }

    /// The kept bytes after the first `seen`.
    pub(super) fn after(&self, seen: u64) -> Vec<u8> {
        let start = seen.clamp(self.dropped_bytes, self.total_bytes()) - self.dropped_bytes;
        self.tail.range(start as usize..).copied().collect()
    }

    fn append(&mut self, bytes: &[u8]) {
        self.tail.extend(bytes);
        let excess = self.tail.len().saturating_sub(KEPT_BYTES);
        self.tail.drain(..excess);
        self.dropped_bytes += excess as u64;
    }
}

fn has_ended() -> Refusal {
    not_found("the command has ended".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_gets_what_it_has_not_seen_as_far_as_that_is_kept() {
        let mut output = Output::default();
        output.append(b"abc");
        assert_eq!([0, 2, 3, u64::MAX].map(|seen| output.after(seen)), [&b"abc"[..], b"c", b"", b""]);
        output.append(&vec![b'x'; KEPT_BYTES - 1]);
        assert_eq!(output.after(0).len(), KEPT_BYTES);
        assert_eq!(output.after(0)[..2], *b"cx");
        assert_eq!(output.after(output.total_bytes() - 1), b"x");
    }
}
