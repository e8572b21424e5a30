//! Retry decisions after a server's refusal or a broken connection. Pure.

use std::time::Duration;

use regrow_redis_client::address::Address;

use crate::router::{Redirection, redirection};

use super::limits::Limits;

/// The retry state of a command that was refused or whose connection broke.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct RetryContext {
    /// Redirections so far.
    pub(crate) redirections: u8,
    /// Time since its first failure.
    pub(crate) since: Duration,
    /// Whether it may be repeated when its outcome is unknown.
    pub(crate) readonly: bool,
    /// Whether there is no other server to try: the backend is the one server that its URL names.
    pub(crate) fixed: bool,
}

/// The next action for a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Decision {
    /// The client gets the answer as it is.
    Deliver,
    /// Its slot has another master from now on: send it there.
    Moved(Address),
    /// Send it there, after `ASKING`, this once.
    Ask(Address),
    /// It was not executed: send it again a little later, to its slot's master at that time.
    Later,
    /// It was not executed, and this server is no master any more: look for the new one, then as `Later`.
    Lookup,
}

/// Refusals by which a server says that it has not executed a command, and might later.
const LATER: [&[u8]; 3] = [b"-TRYAGAIN ", b"-LOADING ", b"-BUSYLOADING "];
/// Refusals by which a server says that it is not, or not any more, the one to ask.
const LOOKUP: [&[u8]; 4] = [b"-CLUSTERDOWN ", b"-MASTERDOWN ", b"-READONLY ", b"-UNBLOCKED "];

/// The decision after an answer. `from`: the server that sent it.
pub(crate) fn after_answer(answer: &[u8], from: &Address, retry_context: RetryContext, limits: &Limits) -> Decision {
    if answer.first() != Some(&b'-') {
        return Decision::Deliver;
    }
    let begins = |words: &[&[u8]]| words.iter().any(|word| answer.starts_with(word));
    if answer.starts_with(b"-MOVED ") || answer.starts_with(b"-ASK ") {
        if retry_context.redirections >= limits.redirections_max {
            return Decision::Deliver;
        }
        return match redirection(&answer[1..], from) {
            Some(Redirection::Moved(to)) => Decision::Moved(to),
            Some(Redirection::Ask(to)) => Decision::Ask(to),
            Some(Redirection::TryAgain) | None => Decision::Deliver,
        };
    }
    if retry_context.since >= limits.retry_for {
        return Decision::Deliver;
    }
    match () {
        () if begins(&LATER) => Decision::Later,
        () if begins(&LOOKUP) && !retry_context.fixed => Decision::Lookup,
        () => Decision::Deliver,
    }
}

/// Whether a command may be sent again after its connection broke. `sent`: part of it may have reached the server.
pub(crate) fn again_after_break(sent: bool, retry_context: RetryContext, limits: &Limits) -> bool {
    (!sent || retry_context.readonly) && retry_context.since < limits.retry_for
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers() {
        let from = Address::new("h", 1);
        let limits = Limits::default();
        let fresh = RetryContext::default();
        let check = |answer: &str, retry_context, wanted| {
            assert_eq!(after_answer(answer.as_bytes(), &from, retry_context, &limits), wanted, "{answer}");
        };
        check("+OK\r\n", fresh, Decision::Deliver);
        check("-ERR no\r\n", fresh, Decision::Deliver);
        check("-WRONGTYPE x\r\n", fresh, Decision::Deliver);
        check("-MOVED 5 10.0.0.1:7\r\n", fresh, Decision::Moved(Address::new("10.0.0.1", 7)));
        check("-MOVED 5 :7\r\n", fresh, Decision::Moved(Address::new("h", 7)));
        check("-MOVED 5 ?:7\r\n", fresh, Decision::Moved(Address::new("h", 7)));
        check("-MOVED 5 ::1:7\r\n", fresh, Decision::Moved(Address::new("::1", 7)));
        check("-MOVED 5\r\n", fresh, Decision::Deliver);
        check("-MOVED 5 a:0\r\n", fresh, Decision::Deliver);
        check("-ASK 5 a:7\r\n", fresh, Decision::Ask(Address::new("a", 7)));
        check("-ASK 5 a:7\r\n", RetryContext { redirections: 16, ..fresh }, Decision::Deliver);
        check("-TRYAGAIN x\r\n", fresh, Decision::Later);
        check("-CLUSTERDOWN x\r\n", fresh, Decision::Lookup);
        check("-READONLY x\r\n", fresh, Decision::Lookup);
        check("-READONLY x\r\n", RetryContext { fixed: true, ..fresh }, Decision::Deliver);
        check("-CLUSTERDOWN x\r\n", RetryContext { since: limits.retry_for, ..fresh }, Decision::Deliver);
    }

    /// A write that may have reached the server is never sent twice.
    #[test]
    fn breaks() {
        let limits = Limits::default();
        let (write, read) = (RetryContext::default(), RetryContext { readonly: true, ..RetryContext::default() });
        assert!(again_after_break(false, write, &limits) && again_after_break(true, read, &limits));
        assert!(!again_after_break(true, write, &limits));
        assert!(!again_after_break(false, RetryContext { since: limits.retry_for, ..write }, &limits));
    }
}
