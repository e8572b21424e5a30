//! Ends the tokens that a node has made, those that were made with them, and the join token that it knows.

use crate::json_key::{JsonKey, put, read_all};
use regrow_model::Name;
use regrow_model::access::{JOIN_TOKENS, JoinToken, Revoked, TOKENS, Token};
use regrow_node::clock::now;
use regrow_store::{DeleteRangeRequest, Error, Store};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Returns the names of those that end with the node, also if an earlier try has revoked them. A session ends with its token.
pub async fn revoke_tokens(store: &Arc<dyn Store>, node: &Name) -> Result<Vec<String>, Error> {
    let mut makers = BTreeSet::from([format!("node/{node}")]);
    let mut revoked = Vec::new();
    for (id, token) in made_by(store, node).await? {
        makers.insert(format!("token/{id}"));
        let by = format!("the removal of node {node}");
        if let Some(earlier) = &token.revoked {
            revoked.extend((earlier.by == by).then_some(id));
        } else if token.login.is_none() {
            store
                .put(put(format!("{TOKENS}{id}"), &Token { revoked: Some(Revoked { at: now(), by }), ..token }))
                .await?;
            tracing::info!("revoked token/{id}, because node {node} is revoked");
            revoked.push(id);
        }
    }
    for (id, token) in read_all::<JoinToken>(&**store, JOIN_TOKENS).await? {
        if token.node.as_ref() == Some(node) || makers.contains(&token.created_by) || token.admitted.contains_key(node)
        {
            let is_usable = token.admitted.len() < token.uses && token.expires > now();
            revoked.extend(is_usable.then(|| format!("the join token {id}")));
            store.delete_range(DeleteRangeRequest::key(format!("{JOIN_TOKENS}{id}"))).await?;
        }
    }
    Ok(revoked)
}

/// The names of the valid tokens that [`revoke_tokens`] would revoke, without sessions and join tokens.
pub async fn valid_tokens(store: &Arc<dyn Store>, node: &Name) -> Result<Vec<String>, Error> {
    let is_valid = |token: &Token| token.revoked.is_none() && token.expires.is_none_or(|expires| expires > now());
    let tokens = made_by(store, node).await?.into_iter();
    Ok(tokens.filter(|(_, token)| is_valid(token) && token.login.is_none()).map(|(id, _)| id).collect())
}

/// Makes a node's tokens outlive its revocation.
pub async fn detach_tokens(store: &Arc<dyn Store>, node: &Name) -> Result<(), Error> {
    for (id, _) in made_by(store, node).await? {
        while let (mut key, Some(mut token)) = JsonKey::read::<Token>(store, format!("{TOKENS}{id}")).await? {
            token.node.take_if(|maker| maker == node);
            if token.created_by == format!("node/{node}") {
                token.created_by.push_str(" (removed)");
            }
            if key.write(&token).await? {
                tracing::info!("token/{id} no longer ends with node {node}");
                break;
            }
        }
    }
    Ok(())
}

/// The tokens that a node has made, and those that were made with them.
async fn made_by(store: &Arc<dyn Store>, node: &Name) -> Result<Vec<(String, Token)>, Error> {
    let mut makers = BTreeSet::from([format!("node/{node}")]);
    let mut others = read_all::<Token>(&**store, TOKENS).await?;
    let mut made = Vec::new();
    while let Some(at) =
        others.iter().position(|(_, token)| token.node.as_ref() == Some(node) || makers.contains(&token.created_by))
    {
        let (id, token) = others.swap_remove(at);
        makers.insert(format!("token/{id}"));
        made.push((id, token));
    }
    Ok(made)
}
