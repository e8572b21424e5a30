//! The services of a catalog: an ordered map whose copies share what has not changed.

use super::Service;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A change copies one chunk and the list of chunks.
const CHUNK_MAX: usize = 64;

type Named = (Arc<str>, Arc<Service>);

/// Services by their names in lower case.
#[derive(Clone, Debug, Default)]
pub struct Services {
    /// In the order of the names. None is empty.
    chunks: Vec<Arc<Vec<Named>>>,
}

impl Services {
    /// The service of this name.
    pub fn get(&self, name: &str) -> Option<&Arc<Service>> {
        let chunk = self.chunks.get(self.chunk_of(name))?;
        Some(&chunk[position(chunk, name).ok()?].1)
    }

    /// All, in the order of their names.
    pub fn values(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.iter().map(|(_, service)| service)
    }

    /// Keeps those whose names pass.
    pub fn retain(&mut self, passes: impl Fn(&str) -> bool) {
        let kept: Vec<Named> = self.iter().filter(|(name, _)| passes(name)).cloned().collect();
        self.chunks = kept.chunks(CHUNK_MAX).map(|chunk| Arc::new(chunk.to_vec())).collect();
    }

    /// The names of the services that were added, removed or built again since `old`.
    pub fn changed_since<'a>(&'a self, old: &'a Services) -> BTreeSet<&'a str> {
        let (new, old) = (self.unshared(old), old.unshared(self));
        new.symmetric_difference(&old).map(|(name, _)| *name).collect()
    }

    /// Adds or replaces a service; `None` removes it.
    pub(super) fn set(&mut self, name: &str, service: Option<Service>) {
        if self.chunks.is_empty() {
            return self.chunks.extend(service.map(|service| Arc::new(vec![(name.into(), service.into())])));
        }
        let index = self.chunk_of(name);
        let chunk = Arc::make_mut(&mut self.chunks[index]);
        match (position(chunk, name), service) {
            (Ok(at), Some(service)) => chunk[at].1 = service.into(),
            (Ok(at), None) => drop(chunk.remove(at)),
            (Err(at), Some(service)) => chunk.insert(at, (name.into(), service.into())),
            (Err(_), None) => {}
        }
        if chunk.is_empty() {
            self.chunks.remove(index);
        } else if chunk.len() > CHUNK_MAX {
            let upper = chunk.split_off(CHUNK_MAX / 2);
            self.chunks.insert(index + 1, upper.into());
        }
    }

    fn iter(&self) -> impl Iterator<Item = &Named> {
        self.chunks.iter().flat_map(|chunk| chunk.iter())
    }

    fn chunk_of(&self, name: &str) -> usize {
        self.chunks.partition_point(|chunk| *chunk[0].0 <= *name).saturating_sub(1)
    }

    /// The name and identity of each service in the chunks that `other` does not have.
    fn unshared(&self, other: &Services) -> BTreeSet<(&str, *const Service)> {
        let shared: BTreeSet<_> = other.chunks.iter().map(Arc::as_ptr).collect();
        let own = self.chunks.iter().filter(|chunk| !shared.contains(&Arc::as_ptr(chunk)));
        own.flat_map(|chunk| chunk.iter()).map(|(name, service)| (&**name, Arc::as_ptr(service))).collect()
    }
}

impl PartialEq for Services {
    fn eq(&self, other: &Services) -> bool {
        self.iter().eq(other.iter())
    }
}

fn position(chunk: &[Named], name: &str) -> Result<usize, usize> {
    chunk.binary_search_by(|(other, _)| (**other).cmp(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::ProxyTargets;
    use regrow_model::Revision;
    use std::collections::BTreeMap;

    #[test]
    fn it_acts_as_an_ordered_map_and_a_change_copies_one_chunk() {
        let (mut services, mut expected) = (Services::default(), BTreeMap::new());
        for step in 0..1_500 {
            let (name, before) = (format!("s{}", step * 131 % 307), services.clone());
            let index = (step < 1_000 && step % 5 != 0).then_some(Revision(step));
            services.set(
                &name,
                index.map(|index| Service {
                    index,
                    endpoints: Vec::new(),
                    in_dns: true,
                    targets: ProxyTargets::InRotation,
                }),
            );
            let old = expected.insert(name.clone(), index).flatten();
            assert!(services.values().map(|it| &it.index).eq(expected.values().flatten()));
            assert_eq!([&before, &services].map(|all| all.get(&name).map(|it| it.index)), [old, index]);
            assert_eq!(services.changed_since(&before), (old != index).then_some(&*name).into_iter().collect());
            assert!(services.unshared(&before).len() <= CHUNK_MAX + 1);
        }
        assert!(services.chunks.is_empty());
    }
}
