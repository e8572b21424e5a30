//! A program does not know that it runs in a sandbox, so its own error never names that cause.

/// The words of the system and of common runtimes, in lower case, and the hint for them.
const HINTS: [(&[&str], &str); 5] = [
    (
        &["localhost:6379", "127.0.0.1:6379", "::1:6379"],
        "if the app needs Redis, `regrow deploy --db valkey` gives it one as REDIS_URL. A Redis of the node needs `firewall: {node_ports: [6379]}`",
    ),
    (
        &["localhost:5432", "127.0.0.1:5432", "::1:5432", "(127.0.0.1), port 5432", "\"127.0.0.1\", port 5432"],
        "if the app needs PostgreSQL, `regrow deploy --db postgres` gives it one as DATABASE_URL. A PostgreSQL of the node needs `firewall: {node_ports: [5432]}`",
    ),
    (
        &["connection refused", "econnrefused"],
        "a sandbox reaches another program of a node, also on localhost, only with `firewall: {node_ports: [PORT]}`",
    ),
    (
        &["unable to locate credentials", "could not load credentials", "169.254.169.254"],
        "a sandbox gets the node's cloud credentials only with `firewall: {metadata: true}`",
    ),
    (
        &["read-only file system", "permission denied", "no such file", ": not found"],
        "a sandbox reads only /usr, /opt and /etc of its node, and writes only to its folder, its `data`, /tmp, /run and its home",
    ),
];

/// `output`: the last lines of a failed instance.
pub(super) fn for_output(output: &str) -> Option<&'static str> {
    // That line quotes a check, which connects from outside the sandbox.
    let is_of_check = |line: &str| line.contains("is not healthy after") && line.contains("connection refused");
    let output = Vec::from_iter(output.lines().filter(|line| !is_of_check(line))).join("\n").to_lowercase();
    HINTS.iter().find(|(signs, _)| signs.iter().any(|sign| output.contains(sign))).map(|(_, hint)| *hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_of_a_database_names_that_database() {
        for (output, expected) in [
            ("Error 111 connecting to localhost:6379. Connection refused.", "--db valkey"),
            (
                "connection to server at \"localhost\" (127.0.0.1), port 5432 failed: Connection refused",
                "--db postgres",
            ),
            ("connect ECONNREFUSED 127.0.0.1:9200", "node_ports: [PORT]"),
        ] {
            assert!(for_output(output).is_some_and(|hint| hint.contains(expected)), "{output}");
        }
    }
}
