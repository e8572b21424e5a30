//! Text for a terminal: colours, indentation and durations.

use std::time::Duration;

/// ANSI colours, or nothing.
pub(super) struct Paint {
    pub(super) on: bool,
}

impl Paint {
    pub(super) fn paint(&self, code: &str, text: &str) -> String {
        if self.on { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_owned() }
    }

    pub(super) fn state(&self, state: &str, width: usize) -> String {
        let text = format!("{state:<width$}");
        match state {
            "healthy" | "loaded" | "current" | "serving" => self.paint("32", &text),
            "failing" | "broken" | "backing off" | "exited" | "refused" | "degraded" | "failed" | "lost"
            | "unreachable" => self.paint("31", &text),
            _ => self.paint("33", &text),
        }
    }

    pub(super) fn dim(&self, text: &str) -> String {
        self.paint("2", text)
    }
}

pub(super) fn indent(text: &str, by: usize) -> String {
    let pad = " ".repeat(by);
    text.trim_end().lines().map(|line| format!("{pad}{line}")).collect::<Vec<_>>().join("\n")
}

/// A span of time in at most two units: `850ms`, `12s`, `4m 2s`, `3h 7m`, `2d 4h`.
pub(super) fn span(length: Duration) -> String {
    let (ms, s) = (length.as_millis(), length.as_secs());
    match s {
        0 => format!("{ms}ms"),
        1..60 => format!("{s}s"),
        60..3600 => format!("{}m {}s", s / 60, s % 60),
        3600..86_400 => format!("{}h {}m", s / 3600, s % 3600 / 60),
        _ => format!("{}d {}h", s / 86_400, s % 86_400 / 3600),
    }
}
