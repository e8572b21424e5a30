//! The steps of a change on standard error: one changing line for each on a terminal, and plain lines otherwise.
//!
//! The reason of a wait shows only when a step takes long. During a normal start it would be "connection refused".

use regrow_client::exit::{plain, say};
use regrow_client::progress::Progress;
use regrow_sys::lock;
use std::io::IsTerminal;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// A step that shows nothing for so long says what it waits for.
const SILENCE_MAX: Duration = Duration::from_secs(10);
const TITLE_COLUMNS: usize = 28;

pub(super) struct Steps(Mutex<Screen>);

struct Screen {
    is_terminal: bool,
    line: Progress,
    step: Option<RunningStep>,
    said_at: Instant,
    last_reason: String,
}

struct RunningStep {
    title: &'static str,
    count: String,
    begun: Instant,
}

impl Steps {
    pub(super) fn new() -> Steps {
        Steps(Mutex::new(Screen {
            is_terminal: std::io::stderr().is_terminal(),
            line: Progress::new(),
            step: None,
            said_at: Instant::now(),
            last_reason: String::new(),
        }))
    }

    /// Shows a step, and ends the one before it.
    pub(super) fn at(&self, title: &'static str) {
        self.counted(title, 0, 0);
    }

    /// The same with its progress.
    pub(super) fn counted(&self, title: &'static str, done: usize, of: usize) {
        let mut screen = lock(&self.0);
        let count = if of > 0 { format!("{done} of {of}") } else { String::new() };
        let known = screen.step.as_ref().filter(|step| step.title == title);
        let has_advanced = known.is_none_or(|step| step.count != count);
        let begun = known.map(|step| step.begun);
        if begun.is_none() {
            screen.end_step();
        }
        let step = RunningStep { title, count, begun: begun.unwrap_or_else(Instant::now) };
        if screen.is_terminal {
            screen.line.at(0, 0, &step.line());
            if has_advanced {
                screen.said_at = Instant::now();
            }
        } else if has_advanced {
            screen.say(format!("  {title}: {}", step.count).trim_end_matches([':', ' ']));
        }
        screen.step = Some(step);
    }

    pub(super) fn waiting_for(&self, reason: &str) {
        let mut screen = lock(&self.0);
        if screen.said_at.elapsed() >= SILENCE_MAX && screen.last_reason != reason {
            screen.say(&format!("    {}", plain(reason)));
            reason.clone_into(&mut screen.last_reason);
        }
    }

    /// Prints a line that stays.
    pub(super) fn note(&self, text: &str) {
        lock(&self.0).say(&format!("    {}", plain(text)));
    }

    pub(super) fn end(&self) {
        lock(&self.0).end_step();
    }
}

impl Screen {
    fn say(&mut self, text: &str) {
        self.line.clear();
        say(text);
        self.said_at = Instant::now();
    }

    fn end_step(&mut self) {
        if let Some(step) = self.step.take().filter(|_| self.is_terminal) {
            self.say(&step.line());
        }
    }
}

impl RunningStep {
    fn line(&self) -> String {
        format!("  {:TITLE_COLUMNS$} {:10} {:5.1} s", self.title, self.count, self.begun.elapsed().as_secs_f32())
    }
}
