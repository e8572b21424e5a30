//! Encoded answers to recent queries over UDP. With a time to live of 0 the same queries come all the time, and building
//! their answers is two fifths of the work.
//!
//! A hit gets a random rotation of the shuffled records, so each endpoint is still first equally often.

use super::responder::Response;
use crate::registrations::Catalogs;
use std::collections::HashMap;

/// Most queries that are kept, and most records of a kept answer.
const QUERIES_MAX: usize = 512;
const ANSWERS_MAX: usize = 16;

/// The id at the start of a message.
const ID_BYTES: usize = 2;

/// Answers from the newest catalog, for clients that are trusted alike.
pub(super) struct Cache {
    catalogs: Catalogs,
    /// By the bytes of the query after its id.
    entries: HashMap<Box<[u8]>, Entry>,
}

struct Entry {
    response: Response,
    /// Each is encoded when it is first needed.
    rotations: Vec<Option<Vec<u8>>>,
}

impl Cache {
    pub(super) fn new(catalogs: Catalogs) -> Cache {
        Cache { catalogs, entries: HashMap::new() }
    }

    /// The answer to a query that was answered since the catalog last changed.
    pub(super) fn get(&mut self, query: &[u8]) -> Option<&[u8]> {
        if self.catalogs.borrow_and_update().has_changed() || self.entries.len() >= QUERIES_MAX {
            self.entries.clear();
        }
        let (id, key) = query.split_at_checked(ID_BYTES)?;
        let Entry { response, rotations } = self.entries.get_mut(key)?;
        let by = fastrand::usize(..rotations.len());
        if rotations[by].is_none() {
            let mut rotated = response.clone();
            rotated.message.answers.rotate_left(by);
            rotations[by] = rotated.encode().filter(|bytes| !is_truncated(bytes));
        }
        let bytes = rotations[by].as_mut()?;
        bytes[..ID_BYTES].copy_from_slice(id);
        Some(bytes)
    }

    /// Encodes a response after a miss. It is kept unless it is a random part of a service: truncated, or one CNAME.
    pub(super) fn encode(&mut self, query: &[u8], response: Response) -> Option<Vec<u8>> {
        let answers = &response.message.answers;
        if answers.len() > ANSWERS_MAX || answers.iter().any(|record| record.record_type().is_cname()) {
            return response.encode();
        }
        let bytes = response.clone().encode()?;
        if !is_truncated(&bytes) {
            let rotations = vec![None; answers.len().max(1)];
            self.entries.insert(query.get(ID_BYTES..)?.into(), Entry { response, rotations });
        }
        Some(bytes)
    }
}

/// The flag TC (RFC 1035, 4.1.1).
fn is_truncated(message: &[u8]) -> bool {
    message[ID_BYTES] & 0b10 != 0
}
