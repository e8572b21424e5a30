//! The public keys of this machine's ssh server.

/// The public keys of this machine's SSH server, each as `TYPE BASE64`.
pub fn host_keys() -> Vec<String> {
    let read = |kind| regrow_text::read(format!("/etc/ssh/ssh_host_{kind}_key.pub").as_ref()).ok();
    let files = ["ed25519", "ecdsa", "rsa"].into_iter().filter_map(read);
    files.map(|text| text.split_whitespace().take(2).collect::<Vec<_>>().join(" ")).collect()
}
