//! The text of a join token: `rgwj_`, then base64url of the secret (32 bytes), the authority's fingerprint (32 bytes), the id
//! and the agents with spaces between them, and a CRC-32 of all that.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use regrow_model::Name;
use regrow_model::access::{Seal, TOKEN_MARK};
use regrow_text::Secret;
use ring::digest::{Context, SHA256};

pub(crate) const MARK: &str = "rgwj_";

/// All that a new machine needs to find its cluster, to recognise it, and to be admitted.
#[derive(PartialEq)]
pub(crate) struct Token {
    pub(crate) id: Name,
    pub(crate) secret: [u8; 32],
    pub(crate) authority: [u8; 32],
    /// `HOST:PORT` of their HTTPS listeners.
    pub(crate) agents: Vec<String>,
}

/// Why a text is no join token. No variant holds the text, which may be a secret.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum TokenError {
    #[error("the join token is damaged or cut short: copy it again")]
    Damaged,
    #[error("this is a token for the API: `regrow node token` creates a join token")]
    ForApi,
    #[error("this is no join token: `regrow node token` creates one")]
    Unrecognised,
}

impl Token {
    pub(crate) fn to_text(&self) -> Secret {
        let words = format!("{} {}", self.id, self.agents.join(" "));
        let mut bytes = [&self.secret, &self.authority, words.as_bytes()].concat();
        bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
        Secret::new(format!("{MARK}{}", BASE64.encode(bytes)))
    }

    /// Line breaks and quotes, as copying adds them, are ignored. The error never quotes the text.
    pub(crate) fn parse(text: &str) -> Result<Token, TokenError> {
        let text: String = text.chars().filter(|c| !c.is_whitespace() && !"\"'".contains(*c)).collect();
        match text.strip_prefix(MARK) {
            Some(rest) => Token::decode(rest).ok_or(TokenError::Damaged),
            None if text.starts_with(TOKEN_MARK) => Err(TokenError::ForApi),
            None => Err(TokenError::Unrecognised),
        }
    }

    pub(crate) fn seal(&self) -> Seal {
        Seal::of(&hex::encode(self.secret))
    }

    fn decode(text: &str) -> Option<Token> {
        let bytes = BASE64.decode(text).ok()?;
        let (bytes, _) =
            bytes.split_last_chunk().filter(|(bytes, sum)| crc32fast::hash(bytes).to_be_bytes() == **sum)?;
        let (secret, rest) = bytes.split_first_chunk()?;
        let (authority, rest) = rest.split_first_chunk()?;
        let mut words = str::from_utf8(rest).ok()?.split_whitespace();
        let id = words.next()?.parse().ok()?;
        Some(Token { id, secret: *secret, authority: *authority, agents: words.map(str::to_owned).collect() })
    }
}

/// The SHA-256 of all certificates of a `ca.pem`, as DER.
pub(crate) fn fingerprint(authorities: &[impl AsRef<[u8]>]) -> [u8; 32] {
    let mut hasher = Context::new(&SHA256);
    for authority in authorities {
        hasher.update(authority.as_ref());
    }
    hasher.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_survives_copying_but_not_damage() {
        let agents = vec!["10.0.0.1:8500".to_owned(), "[fd00::1]:8500".to_owned()];
        let token = Token { id: "a1".parse().expect("a name"), secret: [1; 32], authority: [2; 32], agents };
        let text = token.to_text().expose().to_owned();
        assert!(Token::parse(&format!(" \"{}\r\n {}\"\n", &text[..80], &text[80..])) == Ok(token));
        assert!((0..text.len()).all(|end| Token::parse(&text[..end]).is_err()));
        assert!(Token::parse(&text.replacen("AQEB", "AQEC", 1)) == Err(TokenError::Damaged));
        assert!(Token::parse("rgw_abc") == Err(TokenError::ForApi));
    }
}
