//! The registry of tokens, in the store.

use regrow_agent::Agent;
use regrow_agent::access::{Journal, record};
use regrow_api::access::Guard;
use regrow_api::wire::{AuditQuery, CreatedToken, TokenLine, TokenRequest, TokenState};
use regrow_api::{AgentError, Lines};
use regrow_backup_planner::Request;
use regrow_control::reconcile::Command;
use regrow_model::access::{Revoked, Seal, TOKENS, Token};
use regrow_model::limits::{TOKEN_NOTE_BYTES_MAX, TOKEN_PREFIX_BYTES_MAX, TOKEN_PREFIXES_MAX, TOKENS_MAX};
use regrow_model::{Name, Time};
use regrow_node::clock::now;
use regrow_store::{
    Compare, CompareOp, CompareTarget, DeleteRangeRequest, Error, Op, Pages, PutRequest, RangeRequest, Revision, Store,
    TxnRequest,
};
use std::sync::Arc;
use std::time::Duration;

/// Tries of a revocation while other changes of the record interfere.
const TRIES_MAX: usize = 8;

/// Longest lifetime of a token that expires: 10 years.
const SECONDS_MAX: u64 = 10 * 365 * 24 * 3600;

pub struct Tokens {
    agent: Agent,
    store: Arc<dyn Store>,
    pub guard: Guard,
    journal: Journal,
}

/// The record of a token, with its id.
pub struct TokenRecord {
    pub id: Name,
    pub token: Token,
    pub revision: Revision,
}

impl Tokens {
    pub(super) fn new(agent: Agent, guard: Guard, journal: Journal) -> Tokens {
        Tokens { store: agent.store.clone(), agent, guard, journal }
    }

    pub async fn all(&self) -> Result<Vec<TokenRecord>, Error> {
        let mut pages = Pages::of(&*self.store, TOKENS, Revision(0));
        let mut all = Vec::new();
        while let Some(kv) = pages.next().await? {
            if let Some((id, token)) = record(&kv.key, &kv.value)
                && let Ok(id) = Name::new(&id)
            {
                all.push(TokenRecord { id, token, revision: kv.mod_revision });
            }
        }
        Ok(all)
    }

    /// Creates a token. `by`: the caller's name. `node`: see [`Token::node`].
    pub async fn create(
        &self,
        request: TokenRequest,
        by: String,
        node: Option<Name>,
    ) -> Result<CreatedToken, AgentError> {
        check(&request)?;
        let mut all = self.all().await.map_err(unavailable)?;
        all.retain(|record| record.token.login.is_none());
        if all.len() >= TOKENS_MAX {
            self.make_room(&all).await?;
        }
        let created = now();
        let secret = regrow_client::keys::token().map_err(|failure| AgentError::Unavailable(failure.to_string()))?;
        let token = Token {
            seal: Seal::of(&secret),
            grant: request.grant,
            note: request.note,
            created,
            created_by: by,
            expires: request.seconds.map(|seconds| created.after(Duration::from_secs(seconds))),
            revoked: None,
            login: None,
            node,
        };
        match self.write(&request.id, &token, Revision(0)).await.map_err(unavailable)? {
            Some(_) => Ok(CreatedToken {
                token: secret,
                needs_keys: !self.guard.asks_for_credentials(),
                line: line(&request.id, &token, created),
            }),
            None => Err(AgentError::Refused(format!(
                "the token name `{}` is or was in use: choose another. Names are not reused, so that each name in the audit log means one token",
                request.id
            ))),
        }
    }

    /// Deletes the oldest token that is no longer valid.
    async fn make_room(&self, all: &[TokenRecord]) -> Result<(), AgentError> {
        let over = |kept: &&TokenRecord| state(&kept.token, now()) != TokenState::Good && kept.id.as_str() != "admin";
        let Some(oldest) = all.iter().filter(over).min_by_key(|kept| kept.token.created) else {
            return Err(AgentError::Refused(format!(
                "there are {TOKENS_MAX} tokens that are good: revoke some with `regrow token revoke`"
            )));
        };
        self.delete(oldest.id.as_str()).await.map_err(unavailable)
    }

    pub async fn delete(&self, id: &str) -> Result<(), Error> {
        self.store.delete_range(DeleteRangeRequest::key(key(id))).await.map(drop)
    }

    /// Writes a record if the present one is still that of revision `was` (0: there is none). Returns the new revision;
    /// `None`: there is another record.
    pub async fn write(&self, id: &Name, token: &Token, was: Revision) -> Result<Option<Revision>, Error> {
        let value = serde_json::to_vec(token).expect("model types always serialise");
        let as_it_was = Compare::new(key(id), CompareOp::Equal, CompareTarget::ModRevision(was));
        let put = Op::Put(PutRequest::new(key(id), value));
        let request = TxnRequest { compare: vec![as_it_was], success: vec![put], failure: Vec::new() };
        let answer = self.store.txn(request).await?;
        if !answer.succeeded {
            return Ok(None);
        }
        // The change counts here before the caller gets the response. Other agents follow the store.
        self.guard.set_token(id.as_str(), Some(token.clone()), answer.revision.0);
        Ok(Some(answer.revision))
    }

    async fn take_back(&self, id: Name, by: String) -> Result<TokenLine, AgentError> {
        for _ in 0..TRIES_MAX {
            let found =
                self.store.range(RangeRequest::key(key(&id))).await.map_err(unavailable)?.kvs.into_iter().next();
            let kept = found.as_ref().and_then(|kv| Some((record(&kv.key, &kv.value)?.1, kv.mod_revision)));
            let Some((token, was)) = kept else {
                return Err(AgentError::NotFound(format!(
                    "there is no token `{id}`: `regrow token ls` lists what is there"
                )));
            };
            if token.revoked.is_some() {
                return Ok(line(&id, &token, now()));
            }
            let token = Token { revoked: Some(Revoked { at: now(), by: by.clone() }), ..token };
            if self.write(&id, &token, was).await.map_err(unavailable)?.is_some() {
                return Ok(line(&id, &token, now()));
            }
        }
        Err(AgentError::Unavailable(format!("the record of token `{id}` goes on changing: try again")))
    }
}

impl Tokens {
    /// All tokens, revoked and expired ones too.
    pub async fn list(&self) -> Result<Vec<TokenLine>, AgentError> {
        let at = now();
        let all = self.all().await.map_err(unavailable)?;
        Ok(all.iter().map(|kept| line(&kept.id, &kept.token, at)).collect())
    }

    /// Revokes a token for good. `by`: the caller's name.
    pub(crate) async fn revoke(&self, id: Name, by: String) -> Result<TokenLine, AgentError> {
        let line = self.take_back(id, by).await?;
        // Otherwise the token would be valid in the newest backup for up to an hour.
        if let Err(error) = self.agent.ask(Command::Backup(Box::new(Request::BackUpCluster))).await {
            tracing::warn!("token/{} is revoked, but the next backup of the cluster must wait: {error}", line.id);
        }
        Ok(line)
    }

    /// Lines of the audit log.
    pub(crate) async fn audit(&self, query: AuditQuery) -> Result<Lines, AgentError> {
        self.journal.lines(query).await
    }
}

fn check(request: &TokenRequest) -> Result<(), AgentError> {
    let refuse = |why: String| Err(AgentError::Refused(why));
    if request.grant.prefixes.len().max(request.grant.kinds.len()) > TOKEN_PREFIXES_MAX {
        return refuse(format!(
            "a token is narrowed to at most {TOKEN_PREFIXES_MAX} prefixes, and as many kinds or names"
        ));
    }
    if request.grant.prefixes.iter().any(|prefix| prefix.is_empty() || prefix.len() > TOKEN_PREFIX_BYTES_MAX) {
        return refuse(format!("a prefix has 1 to {TOKEN_PREFIX_BYTES_MAX} bytes"));
    }
    if request.note.len() > TOKEN_NOTE_BYTES_MAX {
        return refuse(format!("a note has at most {TOKEN_NOTE_BYTES_MAX} bytes"));
    }
    match request.seconds {
        Some(seconds) if !(1..=SECONDS_MAX).contains(&seconds) => {
            refuse("a token lasts from one second to ten years, or, without a time, for ever".to_owned())
        }
        _ => Ok(()),
    }
}

fn key(id: impl std::fmt::Display) -> String {
    format!("{TOKENS}{id}")
}

fn state(token: &Token, at: Time) -> TokenState {
    match token {
        Token { revoked: Some(_), .. } => TokenState::Revoked,
        Token { expires: Some(expires), .. } if at >= *expires => TokenState::Expired,
        _ => TokenState::Good,
    }
}

fn line(id: &Name, token: &Token, at: Time) -> TokenLine {
    TokenLine {
        id: id.clone(),
        state: state(token, at),
        grant: token.grant.clone(),
        note: token.note.clone(),
        created: token.created,
        created_by: token.created_by.clone(),
        expires: token.expires,
        revoked: token.revoked.as_ref().map(|revoked| revoked.at),
        revoked_by: token.revoked.as_ref().map(|revoked| revoked.by.clone()),
    }
}

pub(super) fn unavailable(error: Error) -> AgentError {
    AgentError::Unavailable(format!("the store with the tokens: {error}"))
}
