//! A program does not know that it runs in a sandbox, so its own error never names that cause.

/// The words of the system and of common runtimes, in lower case, and the hint for them.
const HINTS: [(&[&str], &str); 3] = [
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
