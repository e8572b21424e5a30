//! MySQL's packets and commands. A packet has three bytes of length, a sequence number and a payload.

use super::Error;
use crate::checks::protocol::Endpoint;
use crate::checks::protocol::connection::Connection;
use crate::checks::protocol::connection::Encryption;
use bytes::{Buf, BufMut, Bytes};
use std::collections::BTreeMap;

// The first byte of a payload.
const COM_QUIT: u8 = 0x01;
const COM_QUERY: u8 = 0x03;
const EOF: u8 = 0xfe;
const ERR: u8 = 0xff;

/// The longest text whose length is encoded in one byte.
const SHORT_TEXT_BYTES_MAX: u8 = 250;

pub(in crate::checks::protocol) struct Session {
    connection: Connection,
    sequence: u8,
}

impl Session {
    /// Reads status variables with short values. Those that the server does not have are missing in the result.
    pub(in crate::checks::protocol) async fn status(
        &mut self,
        names: &[&'static str],
    ) -> Result<BTreeMap<String, String>, Error> {
        let query = format!("SHOW GLOBAL STATUS WHERE Variable_name IN ('{}')", names.join("', '"));
        self.command(COM_QUERY, &query).await?;
        let _columns = self.receive_list().await?;
        let pair = |mut row: &[u8]| Some((short_text(&mut row)?, short_text(&mut row)?));
        self.receive_list().await?.iter().map(|row| pair(row).ok_or(Error::Malformed)).collect()
    }

    /// Keeps the server from logging a lost connection. The result of the check does not depend on it.
    pub(in crate::checks::protocol) async fn close(mut self) {
        let _ = self.command(COM_QUIT, "").await;
    }

    pub(super) async fn open(endpoint: Endpoint<'_>) -> Result<Session, Error> {
        Ok(Session { connection: Connection::open(endpoint).await.map_err(Error::Connection)?, sequence: 0 })
    }

    pub(super) async fn start_tls(self, host: &str, encryption: Encryption) -> Result<Session, Error> {
        let connection = self.connection.start_database_tls(host, encryption).await.map_err(Error::Connection)?;
        Ok(Session { connection, sequence: self.sequence })
    }

    pub(super) fn is_encrypted(&self) -> bool {
        self.connection.is_encrypted()
    }

    pub(super) async fn send(&mut self, payload: &[u8]) -> Result<(), Error> {
        let mut packet = Vec::new();
        packet.put_uint_le(payload.len() as u64, 3);
        packet.put_u8(self.next_sequence());
        packet.put_slice(payload);
        self.connection.write(&packet).await.map_err(Error::Connection)
    }

    /// The next payload. An error packet becomes [`Error::Server`].
    pub(super) async fn receive(&mut self) -> Result<Bytes, Error> {
        let mut header = self.connection.read_exact(4).await.map_err(Error::Connection)?;
        let length = header.get_uint_le(3) as usize;
        // No packet for a check is that long. The text of another protocol looks like one.
        if length > usize::from(u16::MAX) {
            return Err(Error::Malformed);
        }
        self.sequence = header.get_u8().wrapping_add(1);
        let payload = self.connection.read_exact(length).await.map_err(Error::Connection)?;
        match &payload[..] {
            // `#` and five bytes of SQLSTATE are optional.
            [ERR, low, high, b'#', _, _, _, _, _, message @ ..] | [ERR, low, high, message @ ..] => {
                Err(Error::Server {
                    code: u16::from_le_bytes([*low, *high]),
                    message: String::from_utf8_lossy(message).into_owned(),
                })
            }
            _ => Ok(payload),
        }
    }

    async fn receive_list(&mut self) -> Result<Vec<Bytes>, Error> {
        let mut list = Vec::new();
        loop {
            match self.receive().await? {
                payload if payload.starts_with(&[EOF]) => return Ok(list),
                payload => list.push(payload),
            }
        }
    }

    async fn command(&mut self, command: u8, argument: &str) -> Result<(), Error> {
        self.sequence = 0;
        self.send(&[&[command], argument.as_bytes()].concat()).await
    }

    fn next_sequence(&mut self) -> u8 {
        let sequence = self.sequence;
        self.sequence = sequence.wrapping_add(1);
        sequence
    }
}

fn short_text(row: &mut &[u8]) -> Option<String> {
    let length = row.try_get_u8().ok().filter(|length| *length <= SHORT_TEXT_BYTES_MAX)?;
    Some(String::from_utf8_lossy(row.split_off(..usize::from(length))?).into_owned())
}
