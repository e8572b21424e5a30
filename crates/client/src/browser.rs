//! Opens a page in the user's browser.

use std::io::IsTerminal;
use std::process::{Command, Stdio};

const OPENER: &str = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };

/// It does nothing unless the output is a terminal and the machine has a browser, so the caller also prints a URL.
///
/// Other users can see `url` in the list of processes.
pub fn open(url: &str) {
    if std::io::stdout().is_terminal() {
        let _ = Command::new(OPENER).arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    }
}
