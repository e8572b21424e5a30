//! The rules that change a route's responses.

use super::{Config, Files, frontend};
use regrow_model::spec::Route;

/// Server-sent events are not among them, because some clients wait for more of a compressed stream.
const COMPRESSED_TYPES: &str = "text/html text/plain text/css text/csv text/javascript text/xml text/markdown \
    application/javascript application/json application/ld+json application/manifest+json application/xml \
    application/atom+xml application/rss+xml application/xhtml+xml application/wasm image/svg+xml";

/// A text of the spec as the body of a response.
pub(super) struct Page {
    pub(super) content_type: &'static str,
    pub(super) text: String,
}

impl Page {
    pub(super) fn new(text: &str) -> Page {
        let text = text.trim();
        let content_type = if text.starts_with('<') { "text/html;charset=utf-8" } else { "text/plain;charset=utf-8" };
        Page { content_type, text: format!("{text}\n") }
    }

    /// The arguments of `return` and `http-error` behind the status.
    pub(super) fn reply(&self, out: &mut Files) -> String {
        format!("content-type {} file {} hdr cache-control no-store", self.content_type, out.file(self.text.clone()))
    }
}

pub(super) fn render(out: &mut Files, config: &Config, route: &Route) {
    if route.compress {
        put!(out, "  compression algo gzip");
        put!(out, "  compression type {COMPRESSED_TYPES}");
    }
    if let Some(text) = &route.error_page {
        let reply = Page::new(text).reply(out);
        for status in [502, 503, 504] {
            put!(out, "  http-error status {status} {reply}");
        }
    }
    if let Some(age) = route.hsts {
        let header = format!("strict-transport-security max-age={}", age.0.as_secs());
        put!(out, "  http-after-response set-header {header} if {}", frontend::came_by(config, "https"));
    }
    for (name, value) in &route.headers {
        match value.as_str() {
            "" => put!(out, "  http-after-response del-header {name}"),
            value => put!(out, "  http-after-response set-header {name} {}", literal(value)),
        }
    }
}

/// A word that HAProxy takes as this text, where it expects a log format.
fn literal(text: &str) -> String {
    format!("'{}'", text.replace('%', "%%").replace('\'', r"'\''"))
}
