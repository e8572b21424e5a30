//! Which writes can be applied at the same time. Pure: writes in their order in, the next batch out.
//!
//! Most writes are of one partition, and those of a partition go into one transaction. A write that reads other partitions, or
//! changes two, must see them as they were at its place in the order. So it shares its batch only with writes of other
//! partitions; the others wait for the next batch. The order is kept within each partition, not between partitions.

use std::collections::BTreeSet;

use super::super::partition::{Partition, Partitions};
use super::super::write_route::WriteRoute;

/// Writes of several partitions in one batch: the values that they read are held at the same time.
const GATHERED_AT_ONCE: usize = 64;

/// A write to be executed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Item {
    /// Its number among the writes of its window.
    pub number: usize,
    /// How the write is applied.
    pub route: WriteRoute,
    /// The partitions that it reads or writes.
    partitions: Vec<Partition>,
    /// Whether nothing else may touch its partitions meanwhile.
    apart: bool,
}

impl Item {
    /// `Err`: a route that cannot go together with any other.
    pub(super) fn new(number: usize, route: WriteRoute, partitions: &Partitions) -> Result<Self, WriteRoute> {
        let (touched, apart) = match &route {
            WriteRoute::Partition(partition, _) => (vec![*partition], false),
            WriteRoute::Split(parts) => (parts.iter().map(|(partition, _)| *partition).collect(), false),
            WriteRoute::Gather { partition, words, reads } => {
                let read = reads.iter().filter_map(|index| Some(partitions.of(words.get(*index)?)));
                ([*partition].into_iter().chain(read).collect(), true)
            }
            WriteRoute::Rename { from, to } | WriteRoute::ListMove { from, to, .. } => {
                (vec![partitions.of(from), partitions.of(to)], true)
            }
            _ => return Err(route),
        };
        Ok(Self { number, route, partitions: touched, apart })
    }
}

/// Takes what can go at once.
pub(super) fn next_batch(items: &mut Vec<Item>) -> Vec<Item> {
    // Partitions that are written as they come, and partitions that are another's until the next batch.
    let (mut shared, mut closed) = (BTreeSet::new(), BTreeSet::new());
    let (mut batch, mut rest, mut gathered) = (Vec::new(), Vec::new(), 0);
    for item in items.drain(..) {
        let touches =
            |partitions: &BTreeSet<Partition>| item.partitions.iter().any(|partition| partitions.contains(partition));
        let waits = touches(&closed) || (item.apart && (touches(&shared) || gathered >= GATHERED_AT_ONCE));
        if waits || item.apart {
            closed.extend(item.partitions.iter().copied());
        } else {
            shared.extend(item.partitions.iter().copied());
        }
        gathered += usize::from(item.apart && !waits);
        if waits { rest.push(item) } else { batch.push(item) }
    }
    *items = rest;
    batch
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn item(number: usize, (partitions, apart): (Vec<Partition>, bool)) -> Item {
        Item { number, route: WriteRoute::Nothing, partitions, apart }
    }

    /// Partitions 0 and 1: what touches none of a gathering write's partitions goes with it, what does waits, and all after that
    /// in its partitions.
    #[test]
    fn what_waits() {
        let numbers = |batch: &[Item]| batch.iter().map(|item| item.number).collect::<Vec<_>>();
        let mut items: Vec<Item> = [
            (vec![0], false),
            (vec![1, 2], true),
            (vec![1], false),
            (vec![0], false),
            (vec![0, 1], false),
            (vec![0], false),
            (vec![3, 4], true),
            (vec![5], false),
        ]
        .into_iter()
        .enumerate()
        .map(|(number, item_of)| item(number, item_of))
        .collect();
        assert_eq!(numbers(&next_batch(&mut items)), [0, 1, 3, 6, 7]);
        assert_eq!(numbers(&next_batch(&mut items)), [2, 4, 5]);
        assert!(items.is_empty());
    }

    proptest! {
        /// Each write goes once; two that touch the same partition go in their order; and who wants to be apart shares no
        /// partition in its batch.
        #[test]
        fn order_within_lanes(all in prop::collection::vec((prop::collection::vec(0u16..6, 1..4), any::<bool>()), 0..200)) {
            let mut items: Vec<Item> = all.iter().cloned().enumerate().map(|(number, of)| item(number, of)).collect();
            let mut place = vec![None; all.len()];
            let mut waves = 0;
            while !items.is_empty() {
                let batch = next_batch(&mut items);
                prop_assert!(!batch.is_empty());
                for (within, item) in batch.iter().enumerate() {
                    prop_assert_eq!(place[item.number].replace((waves, within)), None);
                    for other in batch.iter().filter(|other| other.number != item.number) {
                        let meet = item.partitions.iter().any(|partition| other.partitions.contains(partition));
                        prop_assert!(!(meet && item.apart), "{:?} beside {:?}", item, other);
                    }
                }
                waves += 1;
            }
            for later in 0..all.len() {
                for earlier in 0..later {
                    if all[earlier].0.iter().any(|partition| all[later].0.contains(partition)) {
                        prop_assert!(place[earlier] < place[later]);
                    }
                }
            }
        }
    }
}
