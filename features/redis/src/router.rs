//! A client of a cluster: each command goes to the master of its slot.
//!
//! It follows `MOVED` and `ASK`, and forgets a server that fails. It does not repeat a command whose fate is unknown: that is
//! the caller's decision.

use std::collections::BTreeMap;
use std::time::Duration;

use regrow_redis_client::address::Address;
use regrow_redis_client::connection::{Connection, Dialer, Error};
use regrow_redis_client::resp::{Command, Value};
use tokio::time::sleep;

use crate::slot::Slot;

/// Redirections for one call; in a settled cluster one is enough.
const HOPS_MAX: usize = 16;
/// Pause where the cluster says `TRYAGAIN`.
const TRY_AGAIN_AFTER: Duration = Duration::from_millis(10);

/// A client of a cluster.
#[derive(Debug)]
pub struct Router {
    dialer: Dialer,
    seeds: Vec<Address>,
    next_seed: usize,
    links: BTreeMap<Address, Connection>,
    owners: BTreeMap<Slot, Address>,
}

impl Router {
    /// A client that starts from some nodes, at least one.
    pub fn new(dialer: Dialer, seeds: Vec<Address>) -> Self {
        debug_assert!(!seeds.is_empty());
        Self { dialer, seeds, next_seed: 0, links: BTreeMap::new(), owners: BTreeMap::new() }
    }

    /// Sends commands, all of one slot, to its master, one right after the other on one connection. The answers, refusals
    /// among them; a redirection is followed if the first command gets one.
    ///
    /// Errors: the server that failed; whether the commands were carried out is unknown.
    pub async fn call(&mut self, slot: Slot, commands: &[Command]) -> Result<Vec<Value>, Error> {
        let mut to = self.owners.get(&slot).unwrap_or(&self.seeds[self.next_seed % self.seeds.len()]).clone();
        let mut asking = false;
        for _ in 0..HOPS_MAX {
            let answers = match self.send(&to, commands, asking).await {
                Ok(answers) => answers,
                Err(error) => {
                    self.forget(&to);
                    return Err(error);
                }
            };
            let refusal = if let Some(Value::Error(message)) = answers.first() { message.as_ref() } else { b"" };
            match redirection(refusal, &to) {
                None => return Ok(answers),
                Some(Redirection::Moved(place)) => {
                    self.owners.insert(slot, place.clone());
                    (to, asking) = (place, false);
                }
                Some(Redirection::Ask(place)) => (to, asking) = (place, true),
                Some(Redirection::TryAgain) => sleep(TRY_AGAIN_AFTER).await,
            }
        }
        let command = commands.first().map_or("", Command::name);
        Err(Error::Reply { address: to, command, message: format!("CLUSTERDOWN sent on {HOPS_MAX} times") })
    }

    async fn send(&mut self, to: &Address, commands: &[Command], asking: bool) -> Result<Vec<Value>, Error> {
        if !self.links.contains_key(to) {
            let link = self.dialer.connect(to).await?;
            self.links.insert(to.clone(), link);
        }
        let Some(link) = self.links.get_mut(to) else { return Ok(Vec::new()) };
        if asking {
            link.ok(&Command::new("ASKING")).await?;
        }
        link.pipeline(commands).await
    }

    fn forget(&mut self, server: &Address) {
        self.links.remove(server);
        self.owners.retain(|_, owner| owner != server);
        self.next_seed = self.next_seed.wrapping_add(1);
    }
}

/// Where a command belongs instead.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Redirection {
    /// Its slot has another master from now on.
    Moved(Address),
    /// To this server once, after `ASKING`.
    Ask(Address),
    /// To the same server a little later.
    TryAgain,
}

/// Reads a refusal: `MOVED slot host:port`, `ASK slot host:port` or `TRYAGAIN …`. Without a host it is `from`, the host that answered.
/// `None`: it is no redirection.
pub(crate) fn redirection(refusal: &[u8], from: &Address) -> Option<Redirection> {
    let mut words = std::str::from_utf8(refusal).ok()?.trim_end().split(' ');
    let kind = words.next()?;
    if kind == "TRYAGAIN" {
        return Some(Redirection::TryAgain);
    }
    let (host, port) = words.nth(1)?.rsplit_once(':')?;
    let host = match host {
        "" | "?" => from.host.as_str(),
        host => host,
    };
    let address = Address::new(host, port.parse().ok().filter(|port| *port > 0)?);
    match kind {
        "MOVED" => Some(Redirection::Moved(address)),
        "ASK" => Some(Redirection::Ask(address)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirections() {
        let from = Address::new("h", 1);
        let moved = |host, port| Some(Redirection::Moved(Address::new(host, port)));
        for (text, wanted) in [
            ("MOVED 5 10.0.0.1:7", moved("10.0.0.1", 7)),
            ("MOVED 5 :7", moved("h", 7)),
            ("MOVED 5 ?:7\r\n", moved("h", 7)),
            ("MOVED 5 ::1:7", moved("::1", 7)),
            ("ASK 5 a:7", Some(Redirection::Ask(Address::new("a", 7)))),
            ("TRYAGAIN later", Some(Redirection::TryAgain)),
            ("MOVED 5", None),
            ("MOVED 5 a:b", None),
            ("MOVED 5 a:0", None),
            ("ERR no", None),
            ("", None),
        ] {
            assert_eq!(redirection(text.as_bytes(), &from), wanted, "{text}");
        }
    }
}
