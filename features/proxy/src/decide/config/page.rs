//! The route of the web page, which leads to this node's agent.

use super::refusal::{Moment, Refusal};
use super::{Config, Files};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;

/// The agent counts all clients of the proxy as one, so a single client must not use up its attempts to log in.
const LOGIN_REQUESTS_PER_MINUTE: u32 = 20;
const LOGIN_TABLE: &str = "page-logins";

/// The HTTPS listener of an agent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct AgentListener {
    pub(crate) address: SocketAddr,
    /// The cluster's `ca.pem`. While the agent restarts, any program of the node could listen at its address.
    pub(crate) authority: String,
}

/// HAProxy has no certificate for the agent, so every request needs a login. The API stays closed.
pub(super) fn render(out: &mut Files, config: &Config, agent: &AgentListener) {
    let not_found = r#"return status 404 content-type text/plain string "This domain serves only the web page.\n""#;
    Refusal::new("other", not_found.to_owned()).render(out, "!{ path / } !{ path_beg /ui/ }", Moment::AfterUpload);

    let is_login = "{ path_beg /ui/login/ } || { path /ui/login } METH_POST";
    put!(out, "  http-request track-sc1 {},ipmask(32,64) table {LOGIN_TABLE} if {is_login}", config.client());
    let too_many = r#"return status 429 content-type text/plain string "Too many logins.\n" hdr retry-after 60"#;
    let is_too_many = format!("{{ sc_http_req_rate(1) gt {LOGIN_REQUESTS_PER_MINUTE} }}");
    Refusal::new("logins", too_many.to_owned()).render(out, &is_too_many, Moment::AfterUpload);

    let authority = out.file(agent.authority.clone());
    // The agent closes an idle connection after some seconds, and a `POST` must not meet that.
    put!(out, "  server agent {} ssl verify required ca-file {authority} pool-purge-delay 200ms", agent.address);
}

/// The section that counts the logins of each client.
pub(super) fn login_table(out: &mut Files) {
    put!(out, "backend {LOGIN_TABLE}");
    put!(out, "  stick-table type ipv6 size 100k expire 1m store http_req_rate(1m)\n");
}
