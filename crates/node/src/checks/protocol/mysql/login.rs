//! MySQL's connection phase: the greeting, TLS and authentication.

use super::plugin::Plugin;
use super::session::Session;
use super::{DEFAULT_USER, Error};
use crate::checks::protocol::Endpoint;
use crate::checks::protocol::connection::Encryption;
use bytes::{Buf, BufMut};
use regrow_text::Secret;

const PROTOCOL_VERSION: u8 = 10;
const UTF8MB4: u8 = 45;

// Capabilities.
const LONG_PASSWORD: u32 = 1;
const PROTOCOL_41: u32 = 1 << 9;
const SSL: u32 = 1 << 11;
const SECURE_CONNECTION: u32 = 1 << 15;
const PLUGIN_AUTH: u32 = 1 << 19;

// The first byte of the server's answer.
const OK: u8 = 0x00;
const MORE_DATA: u8 = 0x01;
const SWITCH_PLUGIN: u8 = 0xfe;

// The status bytes that follow `MORE_DATA` for `caching_sha2_password`.
const CACHE_HIT: u8 = 3;
const CACHE_MISS: u8 = 4;

struct Greeting {
    offers_tls: bool,
    challenge: Vec<u8>,
    plugin: Plugin,
}

/// Connects and authenticates.
pub(in crate::checks::protocol) async fn log_in(
    endpoint: Endpoint<'_>,
    user: &str,
    password: Option<&Secret>,
    encryption: Encryption,
) -> Result<Session, Error> {
    let password = password.map_or("", Secret::expose).as_bytes();
    let mut session = Session::open(endpoint).await?;
    let greeting = Greeting::parse(&session.receive().await?).ok_or(Error::Malformed)?;
    if encryption.is_required && !greeting.offers_tls {
        // Completes the handshake without the credentials.
        if authenticate(&mut session, &greeting, DEFAULT_USER, b"").await.is_ok() {
            session.close().await;
        }
        return Err(Error::Connection("the server does not offer TLS".to_owned()));
    }
    // After a restart, `caching_sha2_password` needs the password itself.
    let may_send_password = greeting.plugin == Plugin::CachingSha2 && !password.is_empty();
    if greeting.offers_tls && (encryption.is_required || may_send_password) {
        session.send(&response_header(true)).await?;
        session = session.start_tls(endpoint.host, encryption).await?;
    }
    authenticate(&mut session, &greeting, user, password).await?;
    Ok(session)
}

async fn authenticate(session: &mut Session, greeting: &Greeting, user: &str, password: &[u8]) -> Result<(), Error> {
    let answer = greeting.plugin.answer(password, &greeting.challenge);
    let mut response = response_header(session.is_encrypted());
    response.extend(terminated(user.as_bytes()));
    response.put_u8(answer.len() as u8);
    response.extend(answer);
    response.extend(terminated(greeting.plugin.name().as_bytes()));
    session.send(&response).await?;

    let mut unsupported = None;
    loop {
        let payload = match session.receive().await {
            Err(error) if error.is_denied_login() => return Err(unsupported.map_or(error, Error::Unsupported)),
            received => received?,
        };
        let answer = match &payload[..] {
            [OK, ..] => return Ok(()),
            [MORE_DATA, CACHE_HIT] => continue,
            [MORE_DATA, CACHE_MISS] if session.is_encrypted() => terminated(password),
            [MORE_DATA, CACHE_MISS] => {
                let why = "caching_sha2_password needs TLS: enable it on the server and add `encrypt: true`";
                unsupported = Some(why.to_owned());
                terminated(b"")
            }
            [SWITCH_PLUGIN, request @ ..] => {
                let (name, challenge) = split_terminated(request);
                let plugin = Plugin::named(name);
                if let Plugin::Unsupported(name) = &plugin {
                    unsupported = Some(format!("`{user}` does not exist, or needs the unsupported plugin {name}"));
                }
                plugin.answer(password, challenge)
            }
            _ => return Err(unsupported.map_or(Error::Malformed, Error::Unsupported)),
        };
        session.send(&answer).await?;
    }
}

impl Greeting {
    /// Reads a `HandshakeV10`.
    fn parse(payload: &[u8]) -> Option<Greeting> {
        let (_server_version, mut rest) = split_terminated(payload.strip_prefix(&[PROTOCOL_VERSION])?);
        let _connection_id = rest.split_off(..4)?;
        let challenge_start = rest.split_off(..8)?;
        let _filler = rest.split_off(..1)?;
        let capabilities = u32::from(rest.try_get_u16_le().ok()?);
        let _other_flags_and_reserved = rest.split_off(..16)?;
        let challenge_end = rest.split_off(..13)?;
        let plugin = match Plugin::named(split_terminated(rest).0) {
            Plugin::CachingSha2 => Plugin::CachingSha2,
            // The server asks for another plugin if the account needs one.
            Plugin::Native | Plugin::Unsupported(_) => Plugin::Native,
        };
        Some(Greeting {
            offers_tls: capabilities & SSL != 0,
            challenge: [challenge_start, challenge_end].concat(),
            plugin,
        })
    }
}

/// The start of a `HandshakeResponse41`. Sent alone, it asks for TLS.
fn response_header(tls: bool) -> Vec<u8> {
    let (packet_bytes_max, reserved_bytes) = (u16::MAX.into(), 23);
    let mut header = Vec::new();
    header.put_u32_le(LONG_PASSWORD | PROTOCOL_41 | SECURE_CONNECTION | PLUGIN_AUTH | if tls { SSL } else { 0 });
    header.put_u32_le(packet_bytes_max);
    header.put_u8(UTF8MB4);
    header.put_bytes(0, reserved_bytes);
    header
}

fn terminated(text: &[u8]) -> Vec<u8> {
    [text, &[0]].concat()
}

/// The bytes before and after the first zero byte.
fn split_terminated(bytes: &[u8]) -> (&[u8], &[u8]) {
    let mut parts = bytes.splitn(2, |byte| *byte == 0);
    (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}
