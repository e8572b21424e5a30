//! Rules of address pools.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::machines;
use regrow_model::limits::POOL_ADDRESSES_MAX;
use regrow_model::spec::Spec;
use std::collections::BTreeMap;

pub(super) fn check(spec: &Spec, at: &At<'_>, wrong: &mut Wrongs) {
    let mut seen = BTreeMap::new();
    for (name, pool) in &spec.pools {
        let at = at.get(name.as_str());
        pool.elastic.iter().for_each(|region| machines::region(&at.get("elastic"), region, wrong));
        let (at, count) = (at.get("addresses"), pool.addresses.len());
        if !(1..=POOL_ADDRESSES_MAX).contains(&count) {
            wrong.key(&at, format!("the pool has {count} addresses"), format!("it needs 1 to {POOL_ADDRESSES_MAX}"));
            continue;
        }
        for (index, address) in pool.addresses.iter().enumerate() {
            if let Some(other) = seen.insert(address, name) {
                wrong.value(&at.index(index), format!("{address} is in the pool `{other}` already"), "list it once");
            } else if pool.elastic.is_some() && address.is_ipv6() {
                wrong.value(&at.index(index), format!("{address} is no elastic IP"), "those are IPv4 addresses");
            }
        }
    }
}
