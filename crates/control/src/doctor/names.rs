//! Name resolution.

use super::finding::{Finding, Reading};
use regrow_text::counted;

use std::net::IpAddr;

/// What a node's resolver says about a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lookup {
    /// The name.
    pub name: String,
    /// Where it comes from.
    pub source: NameSource,
    /// What it resolves to.
    pub addresses: Reading<Vec<IpAddr>>,
}

/// Why a name is looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameSource {
    /// The agent needs it: it is in this flag.
    Flag(&'static str),
    /// It is the name of the node at this address. Regrow does not need it to resolve, but services often do.
    Node(IpAddr),
}

/// Judges the lookups of one node.
pub fn judge(lookups: &[Lookup]) -> Vec<Finding> {
    let (mut findings, mut unknown, mut entries) = (Vec::new(), Vec::new(), Vec::new());
    for Lookup { name, source, addresses } in lookups {
        match (source, addresses) {
            (NameSource::Flag(_), Ok(_)) => {}
            (NameSource::Flag(flag), Err(why)) => findings.push(
                Finding::problem(format!("cannot resolve {name}, which is in {flag}: {why}"))
                    .with_fix(format!("correct {flag} or /etc/resolv.conf, or: echo 'ADDRESS {name}' >> /etc/hosts")),
            ),
            (NameSource::Node(address), Ok(found)) if found.contains(address) => {}
            (NameSource::Node(address), Ok(found)) => {
                let found = found.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(", ");
                findings.push(
                    Finding::note(format!("{name} resolves to {found}, but that node has the address {address}"))
                        .with_fix(format!("correct it in DNS, or: sed -i '1i {address} {name}' /etc/hosts")),
                );
            }
            (NameSource::Node(address), Err(_)) => {
                unknown.push(name.as_str());
                entries.push(format!("'{address} {name}'"));
            }
        }
    }
    if !unknown.is_empty() {
        findings.push(
            Finding::note(format!("these node names do not resolve: {}", unknown.join(", ")))
                .with_fix(format!("if your services use them: printf '%s\\n' {} >> /etc/hosts", entries.join(" "))),
        );
    }
    if findings.is_empty() && !lookups.is_empty() {
        findings.push(Finding::ok(format!("name resolution works for {}", counted(lookups.len(), "name"))));
    }
    findings
}
