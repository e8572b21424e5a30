//! How many lines of a chunk have each value, for fields with few values, such as `level` and `status`.

use super::fields;
use super::line::Line;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The first so many keys of a chunk are counted.
const FIELDS_MAX: usize = 32;
/// A field with more values, or with a longer key or value, is not counted.
const VALUES_MAX: usize = 16;
const BYTES_MAX: usize = 64;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Counts {
    pub(super) lines: u64,
    /// By key, and by value as it is written.
    fields: BTreeMap<String, BTreeMap<String, u64>>,
}

struct Field<'a> {
    key: String,
    /// Its value in the line that is being read.
    current: Option<&'a str>,
    /// `None`: it is not counted.
    counts: Option<BTreeMap<&'a str, u64>>,
}

impl Counts {
    pub(crate) fn of<'a>(lines: impl Iterator<Item = Line<'a>>) -> Counts {
        let (mut fields, mut total) = (Vec::<Field<'a>>::new(), 0);
        for line in lines {
            total += 1;
            let is_whole = fields::for_each(line.text, |key, value| {
                if let Some(field) = fields.iter_mut().find(|field| field.key == key) {
                    field.current = Some(value);
                // A path with a dot can also lead into an object.
                } else if fields.len() < FIELDS_MAX && key.len() <= BYTES_MAX && !key.contains('.') {
                    fields.push(Field { key: key.to_owned(), current: Some(value), counts: Some(BTreeMap::new()) });
                }
            });
            for Field { current, counts, .. } in &mut fields {
                if let Some((value, known)) = current.take().filter(|_| is_whole).zip(counts.as_mut()) {
                    *known.entry(value).or_default() += 1;
                    counts.take_if(|known| known.len() > VALUES_MAX || value.len() > BYTES_MAX);
                }
            }
        }
        let owned =
            |counts: BTreeMap<&str, u64>| counts.into_iter().map(|(it, count)| (it.to_owned(), count)).collect();
        Counts { lines: total, fields: fields.into_iter().filter_map(|it| Some((it.key, owned(it.counts?)))).collect() }
    }

    /// The number of lines whose value, or lack of one, passes. `None`: the field is not counted.
    pub(super) fn sum(&self, key: &str, passes: impl Fn(Option<&str>) -> bool) -> Option<u64> {
        let values = self.fields.get(key)?;
        let without = if passes(None) { self.lines.checked_sub(values.values().sum())? } else { 0 };
        let passing = values.iter().filter(|(value, _)| passes(Some(&fields::text_of(value))));
        Some(without + passing.map(|(_, count)| count).sum::<u64>())
    }
}
