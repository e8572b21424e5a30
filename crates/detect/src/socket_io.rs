//! Finds out whether an app is a server of Socket.IO.

use crate::source::regex;

/// Each manifest, with the pattern of that dependency in it.
const MANIFESTS: [(&str, &str); 5] = [
    ("package.json", r#""(socket\.io|@nestjs/platform-socket\.io|@feathersjs/socketio)"\s*:"#),
    ("requirements.txt", PYTHON),
    ("pyproject.toml", PYTHON),
    ("Pipfile", PYTHON),
    ("go.mod", r"/(go-)?socket\.io\b"),
];
const PYTHON: &str = r"(?i)^[^#\n]*\b(python|flask)[-_]socketio\b";

/// `read`: the text of a file at the top of the app.
pub fn uses_socket_io(read: impl Fn(&str) -> Option<String>) -> bool {
    MANIFESTS.into_iter().any(|(file, pattern)| read(file).is_some_and(|text| regex(pattern).is_match(&text)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_server_counts() {
        for (file, text, expected) in [
            ("package.json", r#"{"dependencies": {"socket.io": "^4"}}"#, true),
            ("package.json", r#"{"keywords": ["socket.io"], "dependencies": {"socket.io-client": "^4"}}"#, false),
            ("requirements.txt", "flask\r\nFlask_SocketIO==5.3\r\n", true),
            ("requirements.txt", "flask\n# flask-socketio\n", false),
            ("pyproject.toml", r#"dependencies = ["python-socketio>=5"]"#, true),
        ] {
            assert_eq!(uses_socket_io(|name| (name == file).then(|| text.to_owned())), expected, "{text}");
        }
    }
}
