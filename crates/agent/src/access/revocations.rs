//! The revoked tokens that this node has seen. It keeps them in a file, so that a store from a backup cannot bring one back.

use crate::json_key::{JsonKey, read_all};
use regrow_model::access::{Revoked, Seal, TOKENS, Token};
use regrow_model::limits::TOKENS_MAX;
use regrow_store::{Error, Store};
use regrow_sys::file::{self, if_exists};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

/// The newest ones are kept. Sessions count too.
const KEPT_MAX: usize = 10 * TOKENS_MAX;

/// The end of one token.
#[derive(Clone, Serialize, Deserialize)]
struct Revocation {
    seal: Seal,
    #[serde(flatten)]
    revoked: Revoked,
}

pub(super) struct Revocations {
    path: PathBuf,
    known: Vec<Revocation>,
}

impl Revocations {
    pub(super) fn read(data: &Path) -> Revocations {
        let path = data.join("revoked-tokens.json");
        let known = read_file(&path).unwrap_or_else(|error| {
            tracing::warn!("ignoring {}: {error}", path.display());
            Vec::new()
        });
        Revocations { path, known }
    }

    /// Notes a token that is revoked. Returns whether it is one that was revoked earlier, and that the store has as valid.
    pub(super) fn has_returned(&mut self, token: &mut Token) -> bool {
        let known = self.known.iter().find(|known| known.seal.is(&token.seal));
        match (known, &token.revoked) {
            (Some(known), None) => {
                token.revoked = Some(known.revoked.clone());
                return true;
            }
            (None, Some(revoked)) => self.add(Revocation { seal: token.seal, revoked: revoked.clone() }),
            _ => {}
        }
        false
    }

    fn add(&mut self, revocation: Revocation) {
        self.known.push(revocation);
        self.known.drain(..self.known.len().saturating_sub(KEPT_MAX));
        let text = serde_json::to_vec(&self.known).expect("model types always serialise");
        if let Err(error) = file::replace(&self.path, &text, file::PRIVATE) {
            tracing::warn!("cannot write {}: {error}", self.path.display());
        }
    }
}

fn read_file(path: &Path) -> io::Result<Vec<Revocation>> {
    let Some(text) = if_exists(fs::read(path))? else { return Ok(Vec::new()) };
    Ok(serde_json::from_slice(&text)?)
}

/// The ends of the revoked tokens in a store, by their ids.
pub async fn revoked_tokens(store: &dyn Store) -> Result<Vec<(String, Revoked)>, Error> {
    let all = read_all::<Token>(store, TOKENS).await?;
    Ok(all.into_iter().filter_map(|(id, token)| Some((id, token.revoked?))).collect())
}

/// Revokes a token that a backup has brought back.
pub async fn revoke_again(store: &Arc<dyn Store>, id: &str, revoked: &Revoked) -> Result<(), Error> {
    while let (mut key, Some(token)) = JsonKey::read::<Token>(store, format!("{TOKENS}{id}")).await? {
        if token.revoked.is_some() || key.write(&Token { revoked: Some(revoked.clone()), ..token }).await? {
            break;
        }
    }
    Ok(())
}
