//! How a request of a route gets to a server: at most once if it may change something, and after a wait if there is none.

use super::responses::Page;
use super::{Files, HANDOVER, ONCE, ONCE_SOCKET, WAITING_ROOM, buffering, timing, wait_ms};
use base64::prelude::{BASE64_STANDARD, Engine};
use regrow_model::Digest;
use regrow_model::spec::Route;

pub(super) const UNAVAILABLE: &str = "The service is not available.";

/// Most requests of a route in the waiting room. More wait in the backend's queue, which costs no connection.
const WAITING_MAX: usize = 256;

/// The options of a server that leads back into its own backend.
pub(super) const DETOUR: &str = "pool-max-conn 0 send-proxy-v2 proxy-v2-options unique-id";

/// A server that leads back into its own backend, with the requests that go there.
pub(super) struct Detour {
    pub(super) server: &'static str,
    pub(super) condition: String,
}

impl Detour {
    /// For requests that have taken no detour yet.
    pub(super) fn from_client(server: &'static str, condition: &str) -> Detour {
        Detour { server, condition: format!("{condition} !regrow_is_back") }
    }
}

/// The first rules of a backend. A request that comes back from a detour skips the later ones, which it has passed already.
pub(super) fn render(out: &mut Files, backend: &str, route: &Route) {
    put!(out, "  acl regrow_is_back fe_id 1:2");
    at_most_once(out, backend, route);
    waiting_room(out, backend, route);
    timing::render(out);
    put!(out, "  http-request allow if regrow_is_back");
    if !route.haproxy.is_empty() {
        put!(out, "  http-response allow if regrow_is_back");
        put!(out, "  http-after-response allow if regrow_is_back");
    }
}

/// A request takes the first that applies.
pub(super) fn detours(route: &Route) -> Vec<Detour> {
    let mut detours = buffering::detours(route);
    // While HAProxy waits for a short body, it responds to `Expect` itself.
    let unless_answered = if detours.is_empty() { String::new() } else { format!(" !{}", buffering::HAS_SHORT_BODY) };
    detours
        .push(Detour::from_client(ONCE, &format!("!regrow_is_safe {{ req.hdr(expect) -m found }}{unless_answered}")));
    detours.push(Detour::from_client(ONCE, "!regrow_is_safe regrow_sends_hints"));
    detours.push(Detour { server: HANDOVER, condition: "{ fe_id 1 } { stopping }".to_owned() });
    detours
}

/// If a server hangs up, HAProxy tells the client to repeat its request. `unanswered.lua` responds before that, but it sees only
/// the first response. So a request that can get an interim one takes a detour, on which it is the first of its connection.
fn at_most_once(out: &mut Files, backend: &str, route: &Route) {
    let page = match route.error_page.as_deref().map(Page::new) {
        Some(page) => format!("{} {}", page.content_type, BASE64_STANDARD.encode(page.text)),
        None => "text/html -".to_owned(),
    };
    let sends_hints = format!("proc.hints_{}", Digest::of([backend.as_bytes()]));
    put!(out, "  retry-on conn-failure empty-response");
    // The rules wait for the response, or for the end of the connection.
    put!(out, "  tcp-response inspect-delay 24d");
    put!(out, "  tcp-response content accept if {{ status ge 200 }}");
    put!(out, "  tcp-response content set-var({sends_hints}) bool(true) if {{ status 102:199 }}");
    put!(
        out,
        "  tcp-response content lua.unanswered {page} if {{ var(txn.regrow_sent_ms) -m found }} !{{ status -m found }}"
    );
    put!(out, "  http-request disable-l7-retry unless regrow_is_safe");
    put!(out, "  http-request set-var(txn.regrow_sent_ms) date(0,ms) unless regrow_is_safe");
    put!(out, "  acl regrow_sends_hints var({sends_hints}) -m found");
    put!(out, "  server {ONCE} unix@{ONCE_SOCKET} id 1 weight 0 {DETOUR}");
    // For the access log.
    put!(out, "  acl regrow_took_detour srv_id 1:2");
    put!(out, "  http-response set-var(txn.server) res.hdr(regrow-server) if regrow_took_detour");
    put!(out, "  http-response del-header regrow-server if regrow_took_detour");
}

/// A request that finds no server, also at a retry, goes to the backup server, and waits when it comes back.
fn waiting_room(out: &mut Files, backend: &str, route: &Route) {
    put!(out, "  server {WAITING_ROOM} unix@run/waiting backup maxconn {WAITING_MAX} {DETOUR}");
    // A waiting request has a place in the room, and must not need a second one to get to a new worker.
    put!(out, "  server {HANDOVER} unix@run/waiting weight 0 {DETOUR}");
    put!(out, "  timeout queue {}ms", wait_ms(route));
    put!(out, "  http-request lua.wait {backend} {} if {{ fe_id 1 }}", wait_ms(route));
    let reply = Page::new(route.error_page.as_deref().unwrap_or(UNAVAILABLE)).reply(out);
    put!(out, "  http-request return status 503 {reply} if {{ fe_id 1 }} {{ be_conn_free ge 0 }} !{{ stopping }}");
}
