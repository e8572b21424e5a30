//! Whether a join token admits a machine.

use regrow_model::access::JoinToken;
use regrow_model::{Digest, Name, Time};

/// A certificate that was issued for the name, or for the key, of the machine that asks.
pub(crate) struct Earlier {
    pub(crate) key: Digest,
    pub(crate) is_revoked: bool,
}

/// Why a join token does not admit a machine. The token's record is unchanged.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum AdmissionError {
    #[error("the join token has expired: `regrow node token` creates another")]
    Expired,
    #[error("the join token is for the node {only_for}, not for {node}")]
    OtherNode { only_for: Name, node: Name },
    #[error("the join token was used already: `regrow node token` creates another")]
    UsedUp,
    #[error("this machine's key is revoked: remove the folder `joining` in its data folder")]
    KeyRevoked,
    #[error(
        "another machine has the name {node}: choose another name, or run `regrow node remove {node}` if that machine is gone"
    )]
    NameTaken { node: Name },
}

/// The token's record after the admission. A machine that asks again with the same key does not use the token twice.
///
/// `is_running`: a node of this name is in the cluster.
pub(crate) fn admit(
    mut token: JoinToken,
    (node, key): (&Name, Digest),
    earlier: &[Earlier],
    is_running: bool,
    now: Time,
) -> Result<JoinToken, AdmissionError> {
    if now >= token.expires {
        return Err(AdmissionError::Expired);
    }
    if let Some(only) = token.only_for.as_ref().filter(|only| *only != node) {
        return Err(AdmissionError::OtherNode { only_for: only.clone(), node: node.clone() });
    }
    let before = token.admitted.insert(node.clone(), key);
    let is_reused = before.is_some_and(|before| before != key);
    if token.admitted.len() + usize::from(is_reused) > token.uses {
        return Err(AdmissionError::UsedUp);
    }
    if earlier.iter().any(|it| it.key == key && it.is_revoked) {
        return Err(AdmissionError::KeyRevoked);
    }
    let is_own = earlier.iter().any(|it| it.key == key);
    if is_reused || is_running && !is_own || earlier.iter().any(|it| it.key != key && !it.is_revoked) {
        return Err(AdmissionError::NameTaken { node: node.clone() });
    }
    Ok(token)
}

#[cfg(test)]
mod tests {
    use super::*;
    use regrow_model::access::Seal;

    fn token(uses: usize) -> JoinToken {
        let (seal, created_by, admitted) = (Seal::of(""), String::new(), Default::default());
        JoinToken {
            seal,
            created_by,
            node: None,
            expires: Time(10),
            uses,
            worker: false,
            only_for: None,
            admitted,
            text: None,
        }
    }

    fn ask(token: &JoinToken, node: &str, key: u8, earlier: &[(u8, bool)]) -> Result<JoinToken, AdmissionError> {
        let digest = |key: u8| Digest::of([&[key][..]]);
        let earlier = Vec::from_iter(earlier.iter().map(|it| Earlier { key: digest(it.0), is_revoked: it.1 }));
        admit(token.clone(), (&node.parse().expect("a name"), digest(key)), &earlier, node == "running", Time(5))
    }

    fn refuses(result: Result<JoinToken, AdmissionError>, why: &str) -> bool {
        result.is_err_and(|error| error.to_string().contains(why))
    }

    #[test]
    fn a_token_admits_as_many_keys_as_it_says() {
        let used = ask(&token(1), "a", 1, &[]).expect("admitted");
        assert!(ask(&used, "a", 1, &[(1, false)]) == Ok(used.clone()));
        assert!(refuses(ask(&used, "b", 2, &[]), "used already"));
        assert!(refuses(ask(&used, "a", 2, &[(1, true)]), "used already"));
        let twice = ask(&JoinToken { uses: 2, ..used }, "b", 2, &[(7, true)]).expect("the name is free again");
        assert!(refuses(ask(&twice, "c", 3, &[]), "used already"));
        assert!(refuses(ask(&JoinToken { expires: Time(5), ..token(1) }, "a", 1, &[]), "expired"));
        assert!(refuses(ask(&JoinToken { only_for: "b".parse().ok(), ..token(1) }, "a", 1, &[]), "for the node b"));
    }

    #[test]
    fn no_machine_takes_the_name_of_another() {
        let reserved = ask(&token(9), "a", 1, &[]).expect("admitted");
        assert!(refuses(ask(&reserved, "a", 2, &[]), "another machine"));
        assert!(refuses(ask(&token(1), "a", 2, &[(1, false)]), "another machine"));
        assert!(refuses(ask(&token(1), "running", 2, &[]), "another machine"));
        assert!(refuses(ask(&reserved, "a", 1, &[(1, true)]), "revoked"));
    }
}
