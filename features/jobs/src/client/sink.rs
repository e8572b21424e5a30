//! The way from a program to the log: by line, without secrets.

use super::limits::{HELD_MAX, LINES_HELD_MAX};
use regrow_model::run::{Line, RunEvent, Stream};
use regrow_node::clock::now;

use regrow_node::secrets::Mask;
use regrow_text::Secret;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::mpsc;

/// Takes lines, masks secrets in them, passes them on; who sends too fast is held up.
pub(super) struct Sink {
    lines: mpsc::Sender<Line>,
    mask: Arc<Mask>,
}

impl Sink {
    pub(super) fn new<'a>(lines: mpsc::Sender<Line>, secrets: impl IntoIterator<Item = &'a Secret>) -> Sink {
        Sink { lines, mask: Arc::new(Mask::new(secrets)) }
    }

    /// A text without secrets.
    pub(super) fn masked(&self, text: String) -> String {
        self.mask.masked(text)
    }

    /// The mask that hides secrets.
    pub(super) fn mask(&self) -> Arc<Mask> {
        self.mask.clone()
    }

    /// A line of a stream, as of now.
    pub(super) fn text(&self, stream: Stream, line: &str) -> Line {
        Line::text(now(), stream, self.masked(line.to_owned()))
    }

    /// A line of a program's output with its secrets still in it, for [`Lines`].
    pub(super) fn as_written(&self, stream: Stream, line: &str) -> Line {
        Line::text(now(), stream, line)
    }

    /// An event, as of now.
    pub(super) fn event(&self, event: RunEvent) -> Line {
        let event = match event {
            RunEvent::Play { play } => RunEvent::Play { play: self.masked(play) },
            RunEvent::Task { task } => RunEvent::Task { task: self.masked(task) },
            RunEvent::Host { host, task, outcome, message, diff } => {
                let (task, message, diff) = (self.masked(task), self.masked(message), self.masked(diff));
                RunEvent::Host { host, task, outcome, message, diff }
            }
            other => other,
        };
        Line::event(now(), event)
    }

    /// Nobody listens any more when the run was lost.
    pub(super) async fn send(&self, line: Line) {
        let _ = self.lines.send(line).await;
    }
}

/// A buffer for the lines of one output of a program, before the sink. A secret may span several lines, so a line that
/// ends in the middle of a possible secret waits for the next.
#[derive(Default)]
pub(super) struct Lines {
    /// By host and stream, as their lines come in turns.
    held: BTreeMap<(Option<String>, Stream), Vec<PendingLine>>,
    /// Since when one of them waits.
    since: Option<Instant>,
}

/// A line as it was written, and as it will be sent; `None`: it was.
struct PendingLine(String, Option<Line>);

impl Lines {
    /// Takes a line whose text is still as it was written, or an event.
    pub(super) async fn take(&mut self, sink: &Sink, mut line: Line) {
        let Some(text) = line.line.take_if(|_| !sink.mask.is_idle()) else {
            self.end(sink).await;
            return sink.send(line).await;
        };
        let key = (line.host.clone(), line.stream);
        let mut lines = self.held.remove(&key).unwrap_or_default();
        lines.push(PendingLine(text, Some(line)));
        if tell(sink, &mut lines, false).await && lines.len() < LINES_HELD_MAX {
            self.held.insert(key, lines);
            self.since.get_or_insert_with(Instant::now);
        }
    }

    /// Whether a line waits for too long, while others come.
    pub(super) fn are_late(&self) -> bool {
        self.since.is_some_and(|since| since.elapsed() >= HELD_MAX)
    }

    /// Whether a line waits.
    pub(super) fn are_held(&self) -> bool {
        self.held.values().flatten().any(|held| held.1.is_some())
    }

    /// Sends what waits: the next line takes too long. It is still looked at together with that.
    pub(super) async fn hurry(&mut self, sink: &Sink) {
        self.since = None;
        for lines in self.held.values_mut() {
            tell(sink, lines, true).await;
        }
    }

    /// Sends what waits: nothing belongs to it any more.
    pub(super) async fn end(&mut self, sink: &Sink) {
        self.hurry(sink).await;
        self.held.clear();
    }
}

/// Sends lines without the secrets that go over them. `true`: they end in the middle of what may be one, and are held back
/// unless there is no time.
async fn tell(sink: &Sink, lines: &mut [PendingLine], in_time: bool) -> bool {
    let all = lines.iter().map(|PendingLine(text, _)| text.as_str()).collect::<Vec<_>>().join("\n");
    let found = sink.mask.look(all.as_bytes());
    let may_go_on = found.may_go_on();
    if may_go_on && !in_time && lines.len() < LINES_HELD_MAX {
        return true;
    }
    let masked = found.masked(all, in_time);
    for (PendingLine(_, line), text) in lines.iter_mut().zip(masked.split('\n')) {
        if let Some(line) = line.take() {
            sink.send(Line { line: Some(text.to_owned()), ..line }).await;
        }
    }
    may_go_on
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows that a secret over several lines is masked in each, that order is kept, and that a line that only looks like a
    /// beginning comes whole, at the latest when time is up.
    #[tokio::test]
    async fn secrets_over_lines() {
        let (sender, mut told) = mpsc::channel(64);
        let sink = Sink::new(sender, [&Secret::new("swordfish-77")]);
        let mut lines = Lines::default();
        let mut told = move || std::iter::from_fn(|| told.try_recv().ok()?.line).collect::<Vec<_>>();
        let line = |text: &str| Line::text(now(), Stream::Stdout, text);
        for text in ["it is swo", "rdfi", "sh-77, no less", "this", "is fine"] {
            lines.take(&sink, line(text)).await;
        }
        assert_eq!(told(), ["it is ***", "***", "***, no less", "this", "is fine"]);
        lines.take(&sink, line("a fish is")).await;
        assert!(lines.are_held() && told().is_empty());
        lines.hurry(&sink).await;
        assert_eq!(told(), ["a fish is"]);
        assert!(!lines.are_held());
        lines.take(&sink, line("swordfis")).await;
        lines.hurry(&sink).await;
        lines.take(&sink, line("h-77 is it")).await;
        assert_eq!(told(), ["***", "*** is it"]);
        lines.take(&sink, line("s")).await;
        lines.take(&sink, Line::event(now(), RunEvent::Play { play: "with swordfish%2D77".into() })).await;
        assert_eq!(told(), ["s"]);
    }
}
