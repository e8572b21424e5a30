//! The specs that an agent has parsed last. The plan of an upload, its check and its release all need the same one.

use regrow_model::Digest;
use regrow_spec::{AppSpec, Diagnostic, SourceFile};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

/// Enough for the apps that deploy at the same moment.
const SPECS_KEPT: usize = 4;

/// Clones share their entries.
#[derive(Clone, Default)]
pub struct SpecCache(Arc<Mutex<VecDeque<ParsedSpec>>>);

struct ParsedSpec {
    /// The digest of its files and its stage.
    id: Digest,
    spec: Arc<AppSpec>,
}

impl SpecCache {
    pub(super) fn parse(&self, files: &[SourceFile], stage: Option<&str>) -> Result<Arc<AppSpec>, Vec<Diagnostic>> {
        let id = Digest::of_json(&(stage, Vec::from_iter(files.iter().map(|file| &file.text))));
        let entries = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = entries().iter().find(|known| known.id == id) {
            return Ok(known.spec.clone());
        }
        tracing::debug!("parsing the spec {}", id.short());
        let parsed = Arc::new(regrow_spec::load_app(files, stage)?);
        let mut entries = entries();
        entries.push_front(ParsedSpec { id, spec: parsed.clone() });
        entries.truncate(SPECS_KEPT);
        Ok(parsed)
    }
}
