//! The join tokens in the store.

use crate::client::agents;
use crate::decide::token::{Token, fingerprint};
use crate::wire::{CreatedToken, TokenLine, TokenRequest, unavailable};
use regrow_agent::Agent;
use regrow_agent::json_key::{JsonKey, read_all};
use regrow_agent::other_agents::refused;
use regrow_api::AgentError;
use regrow_api::access::Caller;
use regrow_client::keys::{CA, Folder, certificates};
use regrow_model::Name;
use regrow_model::access::{JOIN_TOKENS, JoinToken};
use regrow_node::clock::now;
use regrow_sys::random::random_bytes;
use regrow_text::Secret;
use std::time::Duration;

const USES_MAX: usize = 1_000;
const LIFETIME_MAX: Duration = Duration::from_secs(366 * 86_400);
/// An expired token is kept so long, so that its refusal can say why.
const KEPT_EXPIRED: Duration = Duration::from_secs(86_400);
/// Agents that a token names.
const AGENTS_NAMED: usize = 3;

pub(crate) async fn create(
    agent: &Agent,
    caller: &Caller,
    TokenRequest { seconds, uses, worker }: TokenRequest,
) -> Result<CreatedToken, AgentError> {
    let lifetime = Duration::from_secs(seconds);
    if !(1..=USES_MAX).contains(&uses) || !(Duration::from_secs(1)..=LIFETIME_MAX).contains(&lifetime) {
        return Err(AgentError::Usage(format!(
            "a join token is for 1 to {USES_MAX} machines, and lasts from a second to a year"
        )));
    }
    let id = Name::new(&hex::encode(random_bytes::<6>())).expect("hex digits");
    let (text, record) = generate(agent, &id, lifetime).await?;
    let record =
        JoinToken { uses, worker, created_by: caller.name().to_owned(), node: agent.node_of(caller), ..record };
    write(read(agent, &id).await?.0, &record).await?;
    Ok(CreatedToken { token: text.expose().to_owned(), line: line(id, record) })
}

/// A token that admits one cloud machine under its name. Asking again gives the same one, and renews its time.
pub async fn token_for_machine(
    agent: &Agent,
    node: &Name,
    lifetime: Duration,
    worker: bool,
) -> Result<Secret, AgentError> {
    let (key, known) = read(agent, node).await?;
    let (text, record) = match known.and_then(|record| Some((Secret::new(record.text.clone()?), record))) {
        Some(known) => known,
        None => generate(agent, node, lifetime).await?,
    };
    let (only_for, expires) = (Some(node.clone()), now().after(lifetime));
    write(key, &JoinToken { only_for, expires, worker, text: Some(text.expose().to_owned()), ..record }).await?;
    Ok(text)
}

/// The tokens that can still admit a machine.
pub(crate) async fn list(agent: &Agent) -> Result<Vec<TokenLine>, AgentError> {
    let lines = all(agent).await?.into_iter();
    Ok(lines.filter(|line| line.expires > now() && line.uses_left > 0).collect())
}

pub(crate) async fn revoke(agent: &Agent, id: &Name) -> Result<(), AgentError> {
    match read(agent, id).await? {
        (_, None) => {
            Err(AgentError::NotFound(format!("there is no join token `{id}`: `regrow node token --list` lists them")))
        }
        (key, Some(_)) => unchanged(key.delete().await),
    }
}

pub(crate) async fn read(agent: &Agent, id: &Name) -> Result<(JsonKey, Option<JoinToken>), AgentError> {
    agent.check_store()?;
    JsonKey::read(&agent.store, format!("{JOIN_TOKENS}{id}")).await.map_err(unavailable)
}

pub(crate) async fn write(mut key: JsonKey, record: &JoinToken) -> Result<(), AgentError> {
    unchanged(key.write(record).await)
}

/// A new token for one machine. Old records are deleted on this occasion.
async fn generate(agent: &Agent, id: &Name, lifetime: Duration) -> Result<(Secret, JoinToken), AgentError> {
    let seen = agent.inspect(|it| (agents::lasting_in(it.view()), it.view().nodes.contains_key(it.node())));
    let (urls, is_registered) = seen.await?;
    // All leases can expire while the store stalls, as it does when a member that was lost is removed.
    if urls.is_empty() && !is_registered {
        return Err(unavailable("this agent's lease in the store has expired, and it has not registered again yet"));
    }
    let agents = urls.iter().filter_map(|(_, urls)| urls.http.strip_prefix("https://"));
    let agents: Vec<String> = agents.take(AGENTS_NAMED).map(str::to_owned).collect();
    if agents.is_empty() {
        let why =
            "joining needs an agent with TLS keys (`regrow init`) that other machines reach (--http 0.0.0.0:8500)";
        return Err(AgentError::Refused(why.to_owned()));
    }
    for old in all(agent).await?.iter().filter(|line| line.expires.after(KEPT_EXPIRED) < now()) {
        // Another agent may be doing the same.
        let _ = revoke(agent, &old.id).await;
    }
    let authority = fingerprint(&certificates(&Folder::of(&agent.data).path(CA)).map_err(refused)?);
    let token = Token { id: id.clone(), secret: random_bytes(), authority, agents };
    let record = JoinToken {
        seal: token.seal(),
        created_by: "a group of machines".to_owned(),
        node: None,
        expires: now().after(lifetime),
        uses: 1,
        worker: false,
        only_for: None,
        admitted: Default::default(),
        text: None,
    };
    Ok((token.to_text(), record))
}

async fn all(agent: &Agent) -> Result<Vec<TokenLine>, AgentError> {
    agent.check_store()?;
    let records = read_all(&*agent.store, JOIN_TOKENS).await.map_err(unavailable)?;
    Ok(records.into_iter().filter_map(|(id, record)| Some(line(id.parse().ok()?, record))).collect())
}

fn line(id: Name, record: JoinToken) -> TokenLine {
    let uses_left = record.uses.saturating_sub(record.admitted.len());
    TokenLine { id, expires: record.expires, uses_left, created_by: record.created_by, worker: record.worker }
}

fn unchanged(swapped: Result<bool, regrow_store::Error>) -> Result<(), AgentError> {
    swapped
        .map_err(unavailable)?
        .then_some(())
        .ok_or_else(|| unavailable("the join token was used just now: try again"))
}
