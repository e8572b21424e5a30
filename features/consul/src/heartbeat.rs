//! The last heartbeat of a TTL check.

use regrow_model::limits::truncated_output;
use regrow_model::registry::Health;
use std::time::Duration;
use tokio::time::Instant;

/// Each write wakes the watchers of the service, so a new note alone is stored this rarely. Source: Consul's `check_update_interval`.
const NOTE_INTERVAL: Duration = Duration::from_secs(300);

pub(crate) struct LastHeartbeat {
    pub(crate) at: Instant,
    note: String,
    stored: Option<StoredNote>,
}

struct StoredNote {
    at: Instant,
    status: Health,
    note: String,
}

impl LastHeartbeat {
    pub(crate) fn new(at: Instant) -> LastHeartbeat {
        LastHeartbeat { at, note: String::new(), stored: None }
    }

    /// Takes the next one. Returns the note that the store is to have.
    pub(crate) fn renew(&mut self, status: Health, note: &str, at: Instant) -> String {
        (self.at, self.note) = (at, truncated_output(note));
        self.stored.take_if(|it| it.status != status || it.note.is_empty() || at >= it.at + NOTE_INTERVAL);
        self.stored.get_or_insert_with(|| StoredNote { at, status, note: self.note.clone() }).note.clone()
    }

    /// The check has expired, so the next note is stored.
    pub(crate) fn expire(&mut self) {
        self.stored = None;
    }

    /// The last note, if `stored` is that of an earlier heartbeat.
    pub(crate) fn note_after(&self, stored: &str) -> Option<&str> {
        self.stored.as_ref().filter(|it| it.note == stored).map(|_| self.note.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_is_stored_with_a_new_status_or_after_the_interval() {
        let start = Instant::now();
        let mut last = LastHeartbeat::new(start);
        assert_eq!(["", "a", "b"].map(|note| last.renew(Health::Passing, note, start)), ["", "a", "a"]);
        assert_eq!(last.note_after("a"), Some("b"));
        assert_eq!(last.renew(Health::Warning, "c", start), "c");
        assert_eq!(last.renew(Health::Warning, "d", start + NOTE_INTERVAL), "d");
        last.expire();
        assert_eq!(last.renew(Health::Warning, "e", start + NOTE_INTERVAL), "e");
    }
}
