//! The change of one name's records, and its record in the store afterwards.

use super::Targets;
use regrow_backoff::Backoff;
use regrow_model::duration::Span;
use regrow_model::limits::truncated_output;
use regrow_model::proxy::{DnsFailure, DnsName};
use regrow_model::spec::PublicDns;
use regrow_model::{Digest, Name, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

/// So many addresses still fit into one UDP response of 512 bytes.
const ADDRESSES_MAX: usize = 16;
/// Interval at which changes by hand are noticed. Providers limit the requests of an hour.
const CHECK: Duration = Duration::from_secs(3_600);
const OBSERVE: Duration = Duration::from_secs(60);
const RETRY: Backoff = Backoff::secs(2, 300);

/// What the provider has for a name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Existing {
    /// Those of its A and AAAA records.
    pub addresses: BTreeSet<IpAddr>,
    /// The target of its CNAME record.
    pub alias: Option<String>,
}

impl Existing {
    /// Whether it has records, and none of them has the address of a node.
    pub fn is_foreign(&self, targets: &Targets) -> bool {
        *self != Existing::default() && self.addresses.is_disjoint(&targets.known)
    }
}

/// The records to add, and those to remove afterwards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Addresses that get a record.
    pub add: BTreeSet<IpAddr>,
    /// Addresses that lose theirs.
    pub remove: BTreeSet<IpAddr>,
    existing: Existing,
    owned: BTreeSet<IpAddr>,
}

impl Change {
    /// Decides from what the provider has now.
    pub fn of(record: &DnsName, existing: Existing, targets: &Targets) -> Change {
        let adopted = existing.addresses.intersection(&targets.known);
        let mut owned: BTreeSet<IpAddr> = record.owned.iter().chain(adopted).copied().collect();
        let present: BTreeSet<IpAddr> = existing.addresses.intersection(&owned).copied().collect();
        let has_foreign = existing.alias.is_some() || present != existing.addresses;
        if has_foreign && present.is_empty() {
            // The name belongs to another server, or a user has moved it there.
            return Change { add: BTreeSet::new(), remove: BTreeSet::new(), existing, owned: BTreeSet::new() };
        }

        let is_wanted = |address: &IpAddr| targets.ready.contains(address) || targets.unconfirmed.contains(address);
        let room = ADDRESSES_MAX.saturating_sub(present.iter().filter(|address| is_wanted(address)).count());
        // A further record would take a share of the other server's visitors.
        let missing = targets.ready.difference(&present).filter(|address| !has_foreign || owned.contains(address));
        let add: BTreeSet<IpAddr> = missing.take(room).copied().collect();
        let serving: Vec<&IpAddr> = present.intersection(&targets.ready).chain(&add).collect();
        // Nearly every client has IPv4, and many have no IPv6.
        let has_successor = |address: &IpAddr| serving.iter().any(|other| other.is_ipv4() || address.is_ipv6());
        let remove = present.iter().filter(|address| !is_wanted(address) && has_successor(address)).copied().collect();
        owned.extend(&add);
        Change { add, remove, existing, owned }
    }

    /// Whether the provider needs no call.
    pub fn is_empty(&self) -> bool {
        self.add.is_empty() && self.remove.is_empty()
    }

    /// The name's own addresses after the change.
    pub fn remaining(&self) -> BTreeSet<IpAddr> {
        self.published().intersection(&self.owned).copied().collect()
    }

    /// The record to save before the first call. If the leader fails during the calls, the next one knows what may exist.
    pub fn started(&self, record: &DnsName, settings: &PublicDns, now: Time) -> DnsName {
        let published = self.existing.addresses.union(&self.add).copied().collect();
        let withdrawn = withdrawn(record, &published, settings, now);
        let ttls = self.ttls(record, &published, settings);
        DnsName { owned: self.owned.clone(), published, withdrawn, ttls, is_changing: true, ..record.clone() }
    }

    /// The record after the last call.
    pub fn finished(&self, record: &DnsName, settings: &PublicDns, targets: &Targets, now: Time) -> DnsName {
        let published = self.published();
        let withdrawn = withdrawn(record, &published, settings, now);
        let mut owned = self.owned.clone();
        // The address of a forgotten node may be somebody else's soon.
        owned.retain(|address| published.contains(address) || targets.known.contains(address));
        let is_new = self.existing.addresses.is_empty() && !self.add.is_empty();
        DnsName {
            stale: stale(&published, record, targets),
            visible_at: if is_new { now.after(settings.wait.0) } else { record.visible_at },
            inputs: Some(targets.digest()),
            check_at: now.after(CHECK),
            alias: self.existing.alias.clone(),
            settings: Some(Digest::of_json(&targets.settings)),
            ttls: self.ttls(record, &published, settings),
            is_changing: false,
            failure: None,
            owned,
            published,
            withdrawn,
        }
    }

    /// Some providers keep the TTL of each record, and others give that of a new record to all.
    fn ttls(&self, record: &DnsName, published: &BTreeSet<IpAddr>, settings: &PublicDns) -> BTreeMap<IpAddr, Span> {
        let own = published.intersection(&self.owned);
        own.map(|address| (*address, longest_ttl(record, address, settings))).collect()
    }

    fn published(&self) -> BTreeSet<IpAddr> {
        self.existing.addresses.difference(&self.remove).chain(&self.add).copied().collect()
    }
}

/// Whether a recent look at the provider shows that a name needs no change.
pub(super) fn is_up_to_date(record: &DnsName, targets: &Targets, now: Time) -> bool {
    let has_same_settings = record.settings == Some(Digest::of_json(&targets.settings));
    let is_known = has_same_settings && record.failure.is_none() && !record.is_changing && now < record.check_at;
    let existing = Existing { addresses: record.published.clone(), alias: record.alias.clone() };
    is_known && Change::of(record, existing, targets).is_empty()
}

/// The record of a name that needs no change for new targets.
pub fn confirmed(record: &DnsName, targets: &Targets) -> DnsName {
    DnsName { stale: stale(&record.published, record, targets), inputs: Some(targets.digest()), ..record.clone() }
}

/// The record after an attempt that has failed.
pub fn failed(record: &DnsName, reason: &str, targets: &Targets, now: Time) -> DnsName {
    let count = record.failure.as_ref().map_or(1, |failure| failure.count.saturating_add(1));
    DnsName {
        stale: stale(&record.published, record, targets),
        inputs: Some(targets.digest()),
        check_at: now.after(RETRY.after(count)),
        failure: Some(DnsFailure { reason: truncated_output(reason), count }),
        ..record.clone()
    }
}

/// The record of a name without a provider. `silent`: its addresses at which no proxy listens.
pub fn observed(record: &DnsName, silent: &BTreeSet<IpAddr>, targets: &Targets, now: Time) -> DnsName {
    let stale = stale(silent, record, targets);
    DnsName { stale, inputs: Some(targets.digest()), check_at: now.after(OBSERVE), ..DnsName::default() }
}

fn stale(addresses: &BTreeSet<IpAddr>, record: &DnsName, targets: &Targets) -> BTreeMap<IpAddr, Name> {
    let mut lost = targets.lost_for(record);
    lost.retain(|address, _| addresses.contains(address));
    lost
}

fn withdrawn(
    record: &DnsName,
    published: &BTreeSet<IpAddr>,
    settings: &PublicDns,
    now: Time,
) -> BTreeMap<IpAddr, Time> {
    let expiry = |address| now.after(settings.wait.0 + longest_ttl(record, address, settings).0);
    let mut withdrawn = record.withdrawn.clone();
    withdrawn.extend(record.published.difference(published).map(|address| (*address, expiry(address))));
    withdrawn.retain(|address, until| *until > now && !published.contains(address));
    withdrawn
}

fn longest_ttl(record: &DnsName, address: &IpAddr, settings: &PublicDns) -> Span {
    record.ttls.get(address).map_or(settings.ttl, |ttl| settings.ttl.max(*ttl))
}
