//! A progress bar on standard error, if that is a terminal.

use std::io::Write;
use std::time::{Duration, Instant};

/// Shortest time between two updates.
const REDRAW: Duration = Duration::from_millis(100);

/// Width of the bar in columns.
const BAR: usize = 24;

/// A progress bar. Prints nothing if standard error is not a terminal.
pub struct Progress {
    shown: bool,
    drawn: Option<Instant>,
}

impl Progress {
    /// Creates a bar without drawing it.
    #[expect(clippy::new_without_default, reason = "it looks at the terminal")]
    pub fn new() -> Progress {
        Progress { shown: rustix::termios::isatty(std::io::stderr()), drawn: None }
    }

    /// Draws the bar: `done` of `of` (0: the total is unknown), followed by `rest`.
    pub fn at(&mut self, done: u64, of: u64, rest: &str) {
        if self.shown && self.drawn.is_none_or(|drawn| drawn.elapsed() >= REDRAW) {
            self.drawn = Some(Instant::now());
            let _ = write!(std::io::stderr(), "\r\x1b[K{}", line(done, of, rest));
            let _ = std::io::stderr().flush();
        }
    }

    /// Removes the bar from the terminal.
    pub fn clear(&mut self) {
        if self.drawn.take().is_some() {
            let _ = write!(std::io::stderr(), "\r\x1b[K");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.clear();
    }
}

fn line(done: u64, of: u64, rest: &str) -> String {
    if of == 0 {
        return rest.to_owned();
    }
    let done = done.min(of);
    let full = usize::try_from(u128::from(done) * BAR as u128 / u128::from(of)).unwrap_or(BAR);
    let percent = u128::from(done) * 100 / u128::from(of);
    format!("[{}{}] {percent:3} %  {rest}", "#".repeat(full), ".".repeat(BAR - full))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bar is full only at the end, and there is none if the total is unknown.
    #[test]
    fn bars() {
        assert_eq!(line(0, 10, "x"), "[........................]   0 %  x");
        assert_eq!(line(5, 10, "x"), "[############............]  50 %  x");
        assert_eq!(line(12, 10, "x"), "[########################] 100 %  x");
        assert_eq!(line(u64::MAX - 1, u64::MAX, "x"), "[#######################.]  99 %  x");
        assert_eq!(line(7, 0, "7 keys"), "7 keys");
    }
}
