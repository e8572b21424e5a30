//! Who may do what: one function, [`decide`], for every API.
//!
//! **Flow.** An API finds the caller ([`Identity`]) and says what the request asks for ([`Asked`]). It does it only if
//! [`decide`] returns a [`Visibility`].
//!
//! **Guarantees.** Everything that no rule allows is refused. Credentials (`/regrow/access/`) are only for
//! administrators whose token is not narrowed, for control nodes, and for the owner of the agent, over any API. A range with
//! other keys is returned without them, or refused.
//!
//! Why so: `docs/design/0051-access.md`.

mod person;
mod refusal;
mod request;
mod rules;
mod span;
#[cfg(test)]
mod tests;

pub use person::{Membership, Person};
pub use refusal::Refusal;
pub use request::{Access, Asked, Identity, REGISTER, REGISTER_SOME};
pub use rules::Visibility;
pub use span::Span;

use regrow_model::Kind;
use regrow_model::access::{Grant, LocalUsers};
use rules::{by_grant, is_for_own_database, is_status, with_own_keys};

/// Whether the caller may do this, and which keys it may see.
pub fn decide(identity: &Identity, asked: &Asked<'_>) -> Result<Visibility, Refusal> {
    let narrowed;
    let grant = match (identity, asked) {
        (_, Asked::Health | Asked::Public | Asked::Signed)
        | (Identity::Open | Identity::Owner | Identity::Node { .. }, _) => {
            return Ok(Visibility::Whole);
        }
        (_, Asked::App { otherwise, .. }) if identity.grant().is_none() => return decide(identity, otherwise),
        (Identity::Worker { .. }, Asked::Uplink) => return Ok(Visibility::Whole),
        (Identity::Worker { .. }, _) => return Err(Refusal::denied(identity, asked, None)),
        (Identity::Anonymous, _) => return Err(Refusal::unauthenticated(asked)),
        (Identity::LocalUser { uid: Some(uid), .. }, _) if is_for_own_database(*uid, asked) => {
            return Ok(Visibility::Whole);
        }
        (Identity::LocalUser { may: LocalUsers::As(role), .. }, _) => {
            narrowed = Grant::whole(*role);
            &narrowed
        }
        (Identity::LocalUser { may: LocalUsers::Services, .. }, _) if asked.of_whole_kind() == REGISTER => {
            return Ok(Visibility::Whole);
        }
        (Identity::LocalUser { may: LocalUsers::Keys | LocalUsers::Services, .. }, _) => {
            return with_own_keys(asked).ok_or_else(|| Refusal::denied(identity, asked, None));
        }
        (Identity::LocalUser { may: LocalUsers::Status, .. }, _) if is_status(asked) => return Ok(Visibility::Whole),
        (Identity::LocalUser { may: LocalUsers::Nothing | LocalUsers::Status, .. }, _) => {
            return Err(Refusal::denied(identity, asked, None));
        }
        (Identity::Client { role: None, .. }, _) => return Err(Refusal::denied(identity, asked, None)),
        (Identity::Client { role: Some(role), .. }, _) => {
            narrowed = Grant::whole(*role);
            &narrowed
        }
        // The key is for Serf's RPC only, which asks for nothing else.
        (Identity::RpcKey, Asked::Overview(Kind::Node) | Asked::Objects(_, Kind::Node) | Asked::Members(_)) => {
            return Ok(Visibility::Whole);
        }
        (Identity::RpcKey, _) => return Err(Refusal::denied(identity, asked, None)),
        (Identity::Token { grant, .. } | Identity::Person { grant, .. }, _) => grant,
    };
    by_grant(grant, asked).map_err(|needed| Refusal::denied(identity, asked, needed))
}
