//! From texts to a spec that can be applied: everything that can be wrong is found before anything changes.

use crate::template;
use regrow_model::desired::Source;
use regrow_model::{Name, limits, spec};
use regrow_plan::Resolved;
use regrow_spec::{Diagnostic, SourceFile};
use std::collections::BTreeMap;
use std::fmt::Write;

/// What is wrong with a spec or with the template sources that it names. Nothing was changed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ResolveErrors {
    /// Errors in the spec's files.
    pub spec: Vec<Diagnostic>,
    /// Errors in template sources, as text.
    pub sources: Vec<String>,
}

impl From<Vec<Diagnostic>> for ResolveErrors {
    fn from(spec: Vec<Diagnostic>) -> ResolveErrors {
        ResolveErrors { spec, sources: Vec::new() }
    }
}

impl ResolveErrors {
    /// For people, each with a pointer into the text. `files`: names and texts as they were given.
    pub fn render(&self, files: &[(String, String)], colour: bool) -> String {
        let mut out = String::new();
        for diagnostic in &self.spec {
            let text = files.iter().find(|(name, _)| *name == diagnostic.file).map_or("", |(_, text)| text);
            let _ = writeln!(out, "{}", diagnostic.render(text, colour).trim_end());
            out.push('\n');
        }
        for source in &self.sources {
            let _ = writeln!(out, "error: {}\n", source.trim_end());
        }
        out
    }
}

/// How large a spec may be, counting what it repeats.
#[derive(Clone, Copy, Debug)]
pub struct SizeLimit {
    values: usize,
    /// Of its template sources. Each template has a copy.
    source_bytes: usize,
}

impl SizeLimit {
    /// For a spec that is applied.
    pub const FULL: SizeLimit = SizeLimit { values: limits::SPEC_NODES_MAX, source_bytes: 64 << 20 };
    /// For the plan of a caller who may not apply. A plan takes some 400 bytes for each value.
    pub const READER: SizeLimit = SizeLimit { values: 100_000, source_bytes: 2 << 20 };
}

/// Reads a spec and pairs its templates with their sources.
///
/// `root`: the folder that relative paths start from, absolute. `sources`: texts by the name that the spec gives them.
pub fn resolve(
    root: &str,
    files: &[(String, String)],
    sources: &BTreeMap<String, String>,
) -> Result<Resolved, ResolveErrors> {
    resolve_within(root, files, sources, SizeLimit::FULL)
}

/// The same with another limit.
pub fn resolve_within(
    root: &str,
    files: &[(String, String)],
    sources: &BTreeMap<String, String>,
    limit: SizeLimit,
) -> Result<Resolved, ResolveErrors> {
    let files: Vec<SourceFile> =
        files.iter().map(|(name, text)| SourceFile { name: name.clone(), text: text.clone() }).collect();
    with_sources(root, regrow_spec::load_within(&files, limit.values)?, sources, limit)
}

/// The same for a spec that was read already.
pub fn with_sources(
    root: &str,
    spec: spec::Spec,
    sources: &BTreeMap<String, String>,
    limit: SizeLimit,
) -> Result<Resolved, ResolveErrors> {
    let mut errors = ResolveErrors::default();
    let bytes: usize =
        spec.templates.values().flat_map(source_names).filter_map(|name| sources.get(name)).map(String::len).sum();
    if bytes > limit.source_bytes {
        let most = limit.source_bytes;
        errors
            .sources
            .push(format!("the sources of all templates have {bytes} bytes together, and at most {most} are taken"));
        return Err(errors);
    }
    if !root.starts_with('/') {
        errors.sources.push(format!("the root `{root}` is not an absolute path"));
    }
    let mut texts: BTreeMap<Name, Vec<Source>> = BTreeMap::new();
    for (name, wanted) in &spec.templates {
        for source in source_names(wanted) {
            match sources.get(source) {
                None => errors.sources.push(format!("template/{name}: the source {source} was not sent along")),
                Some(text) if text.len() > limits::TEMPLATE_SOURCE_BYTES_MAX => errors.sources.push(format!(
                    "template/{name}: the source {source} has {} bytes, and at most {} are taken",
                    text.len(),
                    limits::TEMPLATE_SOURCE_BYTES_MAX
                )),
                Some(text) => {
                    if let Err(error) = template::validate(source, text, wanted.language) {
                        errors.sources.push(format!("template/{name}: {error}"));
                    }
                    let (source, text) = (source.clone(), text.clone());
                    texts.entry(name.clone()).or_default().push(Source { name: source, text });
                }
            }
        }
    }
    if errors == ResolveErrors::default() {
        Ok(Resolved { sources: texts, ..Resolved::new(spec, root) })
    } else {
        Err(errors)
    }
}

fn source_names(template: &spec::Template) -> impl Iterator<Item = &String> {
    template.source.iter().chain(template.files.iter().map(|file| &file.source))
}
