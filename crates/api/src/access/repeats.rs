//! A transaction may ask for the same keys a hundred times, and its response then takes a hundred times the store.

use regrow_store::RangeRequest;

/// How often a transaction of a caller with a [share](super::share) may read one key.
const READS_MAX: i32 = 4;

/// Refuses reads that overlap more than [`READS_MAX`] deep.
pub fn check<'a>(reads: impl IntoIterator<Item = &'a RangeRequest>) -> Result<(), String> {
    // At one key, the ranges that end before it come first, then those that begin, then the single keys that end.
    let mut edges: Vec<(&[u8], u8, i32)> = Vec::new();
    for read in reads.into_iter().filter(|read| !read.count_only) {
        edges.push((&read.key, 1, 1));
        match &*read.range_end {
            [] => edges.push((&read.key, 2, -1)),
            [0] => {}
            end => edges.push((end.max(&read.key), if end > &*read.key { 0 } else { 2 }, -1)),
        }
    }
    edges.sort_unstable();
    let mut depth = 0;
    for (.., step) in edges {
        depth += step;
        if depth > READS_MAX {
            return Err(format!("without the right to apply a spec, a transaction may read a key {READS_MAX} times"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_overlaps_count() {
        let passes = |ranges: &[(&'static str, &'static str)]| {
            let read = |(key, end): &(&'static str, &'static str)| RangeRequest {
                range_end: (*end).into(),
                ..RangeRequest::key(*key)
            };
            check(&Vec::from_iter(ranges.iter().map(read))).is_ok()
        };
        assert!(passes(&[[("a", "b"); 4], [("b", "c"); 4], [("c", ""); 4], [("d", "\0"); 4]].concat()));
        assert!(!passes(&[("a", ""); 5]));
        assert!(!passes(&[("a", "\0"), ("b", "z"), ("c", "y"), ("d", "x"), ("e", "")]));
    }
}
