//! Notes for the user about a translation.

/// One difference between the Compose file and the spec.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// Whether something is missing from the spec.
    pub severity: Severity,
    /// The keys or files that it applies to, such as `services.web.privileged`.
    pub places: Vec<String>,
    /// The difference and the action to take, in sentences.
    pub advice: String,
}

/// How much a note matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// It is not carried over.
    Lost,
    /// A variable is not set, or a line of a file may not be read as it was meant. An app is refused for it.
    Doubtful,
    /// It is carried over, but behaves differently or needs a step by hand.
    Differs,
}

/// Longest line of a report, unless one word is longer.
const WIDTH: usize = 100;

pub(crate) const UNSUPPORTED_VALUE: &str = "This value is not supported. Change it, or check that it is not needed.";
pub(crate) const OTHER_FILE: &str = "This is not read. Import the output of `docker compose config`, which merges it.";

/// The notes for people, under a heading for each severity.
pub fn report(notes: &[Note]) -> String {
    let mut out = String::new();
    for section in notes.chunk_by(|one, other| one.severity == other.severity) {
        out += match section[0].severity {
            Severity::Lost => "\nNot carried over:\n",
            Severity::Doubtful => "\nValues that may be wrong:\n",
            Severity::Differs => "\nCheck before you apply:\n",
        };
        for note in section {
            out += &wrap("  ", &note.places.join(", "));
            out += &wrap("      ", &note.advice);
        }
    }
    out.trim().to_owned()
}

/// Adds a note, or one more place to a note that says the same.
pub(crate) fn add(notes: &mut Vec<Note>, severity: Severity, place: &str, advice: &str) {
    match notes.iter_mut().find(|note| note.severity == severity && note.advice == advice) {
        Some(note) if note.places.last().is_some_and(|last| last == place) => {}
        Some(note) => note.places.push(place.to_owned()),
        None => notes.push(Note { severity, places: vec![place.to_owned()], advice: advice.to_owned() }),
    }
}

/// The advice for a key that is not translated.
pub(crate) fn advice(key: &str) -> &'static str {
    match key {
        "include" => OTHER_FILE,
        "container_name" | "hostname" | "aliases" | "external_links" | "ipv4_address" | "ipv6_address" => {
            "Containers reach each other by the names of their groups. Use these instead of other names or addresses."
        }
        "privileged" | "gpus" | "group_add" | "pid" | "ipc" => {
            "The container gets Docker's default privileges. If it needs more, write `cap_add` or `devices`, or run the program as a process."
        }
        "security_opt" => {
            "The container gets Docker's default restrictions instead. Check that these are right for it."
        }
        "driver_opts" | "ipam" | "internal" | "enable_ipv6" => {
            "Regrow creates volumes and networks with Docker's defaults. Create this one on the node before you apply."
        }
        "cache_from" | "pull" => "The build uses the images and layers that this machine has.",
        "logging" => "Regrow keeps the output. Read it with `regrow logs`, and limit it with the group's `logs`.",
        "pull_policy" => "Tags are looked up when you apply. `regrow group replace --pull` looks them up again.",
        "placement" => "Write the group's `placement` by hand.",
        "update_config" | "rollback_config" => "Write the group's `update` by hand.",
        "volumes_from" => "Copy the `volumes` of the other group by hand.",
        _ => "Regrow has no such setting. Check the spelling, and that the service works without it.",
    }
}

fn wrap(indent: &str, text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut().filter(|line| line.len() + word.len() < WIDTH) {
            Some(line) => line.extend([" ", word]),
            None => lines.push(format!("{indent}{word}")),
        }
    }
    lines.join("\n") + "\n"
}
