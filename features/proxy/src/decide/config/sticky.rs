//! The rules that keep a client on one instance. They need no state, so they hold on every node and through reloads.

use super::Files;
use super::delivery::Detour;
use regrow_model::Name;
use regrow_model::spec::{Https, Route};

/// The cookie's value is a hash of the server's address. A client without the cookie gets the server for its own address.
pub(super) fn render(out: &mut Files, name: &Name, route: &Route, detours: &[Detour]) {
    let is_always_secure = route.https == Https::Required && route.secure_domains().next().is_some();
    let secure = if is_always_secure { " secure" } else { "" };
    put!(out, "  balance hdr(x-forwarded-for)");
    put!(out, "  cookie regrow-{name} insert preserve nocache dynamic httponly{secure} attr SameSite=Lax");
    put!(out, "  dynamic-cookie-key {name}");
    // The cookie counts when the request comes back.
    for Detour { condition, .. } in detours {
        put!(out, "  ignore-persist if {condition}");
    }
}
