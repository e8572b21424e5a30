//! Finds a prepared query, and its endpoints.

use super::{Catalog, Endpoint};
use regex::{Regex, RegexBuilder};
use regrow_model::registry::{Health, Id, PreparedQuery};
use std::collections::BTreeMap;

/// Largest compiled pattern of a template, in bytes. DNS compiles it for a query.
const PATTERN_BYTES_MAX: usize = 64 << 10;

/// Compiles the pattern of a template.
pub fn template_pattern(text: &str) -> Result<Regex, regex::Error> {
    RegexBuilder::new(text).size_limit(PATTERN_BYTES_MAX).build()
}

impl Catalog {
    /// The query with this id or name; else the template with the longest name that fits, filled in.
    pub fn query(&self, asked: &str) -> Option<(&Id, PreparedQuery)> {
        let fitting = self.queries.iter().filter_map(|(id, query)| {
            let (prefix, suffix) = asked.split_at_checked(query.name.len())?;
            let fits = prefix.eq_ignore_ascii_case(&query.name) && (suffix.is_empty() || query.template.is_some());
            fits.then_some((id, query, suffix))
        });
        let by_id = self.queries.get_key_value(asked).map(|(id, query)| (id, query, ""));
        let (id, query, suffix) = by_id.or_else(|| fitting.min_by_key(|(.., suffix)| suffix.len()))?;
        let mut filled = PreparedQuery::clone(query);
        let Some(pattern) = &query.template else { return Some((id, filled)) };
        let groups = template_pattern(pattern).ok()?.captures(asked);
        let value = |variable: &str| match variable {
            "name.full" => Some(asked),
            "name.prefix" => Some(query.name.as_str()),
            "name.suffix" => Some(suffix),
            _ => Some(groups.as_ref()?.get(variable.strip_circumfix("match(", ')')?.parse().ok()?)?.as_str()),
        };
        let labels = filled.node_meta.values_mut().chain(filled.service_meta.values_mut());
        for text in filled.tags.iter_mut().chain([&mut filled.service]).chain(labels) {
            let mut parts = text.split("${");
            let start = parts.next().unwrap_or_default().to_owned();
            let rest = parts.filter_map(|part| part.split_once('}'));
            *text = rest.fold(start, |before, (variable, after)| before + value(variable).unwrap_or_default() + after);
        }
        filled.tags.retain(|tag| !tag.is_empty());
        Some((id, filled))
    }

    /// The endpoints in rotation that a query selects.
    pub fn execute(&self, query: &PreparedQuery) -> Vec<&Endpoint> {
        let worst = if query.only_passing { Health::Passing } else { Health::Warning };
        let is_selected = |it: &&Endpoint| {
            it.health() <= worst
                && query.tags.iter().all(|tag| it.has_tag(tag.trim_start_matches('!')) != tag.starts_with('!'))
                && has_all(&it.node.host.meta, &query.node_meta)
                && has_all(&it.record.meta, &query.service_meta)
        };
        self.service(&query.service).1.iter().filter(is_selected).collect()
    }
}

fn has_all(labels: &BTreeMap<String, String>, wanted: &BTreeMap<String, String>) -> bool {
    wanted.iter().all(|(key, value)| labels.get(key) == Some(value))
}
