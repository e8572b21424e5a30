//! The marks of connections, in the highest four bits, and their enforcement.
//!
//! An allowance overrides a denial, so that the rules of several agents on one machine add up.

use super::writer::{ChainName, TO_THIS_NODE};
use crate::decide::chains::Chain;
use regrow_model::sandbox::USER_IDS;

const ALLOWED: &str = "0x50000000/0xf0000000";
pub(super) const DENIED: &str = "0x60000000/0xf0000000";
/// The whole mark is the id of the calling app. The connection is allowed if the same app responds.
const PENDING: &str = "0x70000000/0xf0000000";
const DENIED_OR_PENDING: &str = "0x60000000/0xe0000000";
pub(super) const ANY_MARK: &str = "0x40000000/0xc0000000";

const _: () = assert!(USER_IDS.start >> 28 == 7 && USER_IDS.end >> 28 == 7, "an app's id is a pending mark");

pub(super) fn chains() -> Vec<Chain> {
    vec![
        ChainName::Allow.chain(vec![format!("-j CONNMARK --set-xmark {ALLOWED}")]),
        ChainName::Deny.chain(vec![format!("-m connmark ! --mark {ANY_MARK} -j CONNMARK --set-xmark {DENIED}")]),
        Chain::new("filter", "REFUSE", &["INPUT", "FORWARD", "OUTPUT"], refuse()),
        Chain::new("mangle", "DISCARD", &["POSTROUTING"], discard()),
    ]
}

/// The caller gets "connection refused".
fn refuse() -> Vec<String> {
    let mut rules = exempt();
    // A reset to the listener would erase the mark, and leave the caller waiting.
    rules.push("-m conntrack --ctdir REPLY -j DROP".to_owned());
    rules.push("-p tcp -j REJECT --reject-with tcp-reset".to_owned());
    rules.push("-j REJECT".to_owned());
    rules
}

/// Another program's rule can accept a packet before it is refused.
fn discard() -> Vec<String> {
    let mut rules = exempt();
    rules.push("-j DROP".to_owned());
    rules
}

fn exempt() -> Vec<String> {
    vec![
        format!("-m connmark ! --mark {DENIED_OR_PENDING} -j RETURN"),
        // That rule matches no packet without a connection, such as those by which IPv6 finds its neighbours.
        "-m conntrack --ctstate INVALID,UNTRACKED -j RETURN".to_owned(),
        // These two are the refusals themselves.
        "-p tcp --tcp-flags RST RST -j RETURN".to_owned(),
        "-m conntrack --ctstate RELATED -j RETURN".to_owned(),
        format!("-m connmark --mark {PENDING} -m conntrack --ctstate NEW {TO_THIS_NODE} -j RETURN"),
    ]
}
