//! Checks the pieces of a value against a server. Pure: for each piece a command, and the answer that it must get.

use bytes::Bytes;
use regrow_redis_client::resp::{Command, Value};

use crate::migrate::deferred_expiry::actual_field_expiry;
use crate::rdb::{Piece, StreamPiece};

/// The answer that a command must get.
#[derive(Debug, PartialEq)]
pub(crate) enum Expected {
    /// A text or a number.
    Bytes(Bytes),
    /// Texts in this order.
    List(Vec<Bytes>),
    /// So many times 1.
    Ones(usize),
    /// Scores in this order.
    Scores(Vec<f64>),
    /// One entry of a stream: its name, its fields and values.
    Entry(String, Vec<Bytes>),
    /// A number.
    Count(u64),
    /// These pairs of a name and a value somewhere in the answer, together, on its first or second level.
    Pairs(Vec<(&'static str, Bytes)>),
    /// One pending entry: its consumer, how often it was given.
    Pending(Bytes, u64),
    /// When fields expire, in their order, in milliseconds since 1970; `None`: never. The form that a migration gives them on its target
    /// counts as the expiry that it stands for.
    Expiries(Vec<Option<u64>>),
}

/// Asks when fields of a hash expire.
pub(crate) fn expiries_command<'a>(key: &Bytes, fields: impl ExactSizeIterator<Item = &'a Bytes>) -> Command {
    Command::new("HPEXPIRETIME").arg(key).arg("FIELDS").number(fields.len() as u64).args(fields)
}

/// Parses the reply to [`expiries_command`].
pub(crate) fn expiries(answer: &Value) -> Vec<Option<u64>> {
    let expiry = |value: &Value| u64::try_from(value.int()?).ok().map(actual_field_expiry);
    answer.array().unwrap_or_default().iter().map(expiry).collect()
}

/// The checks of one value, whose pieces come in their order.
#[derive(Debug)]
pub(crate) struct Checks {
    key: Bytes,
    count: u64,
    length: &'static str,
}

impl Checks {
    /// For a key.
    pub(crate) fn new(key: Bytes) -> Self {
        Self { key, count: 0, length: "EXISTS" }
    }

    /// Elements of the pieces so far; bytes for a string.
    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    /// The check of the length, after the last piece: the value may have more than the pieces.
    pub(crate) fn length(&self) -> (Command, Expected) {
        (Command::new(self.length).arg(&self.key), Expected::Count(self.count))
    }

    /// The check of the next piece.
    pub(crate) fn piece(&mut self, piece: &Piece) -> (Command, Expected) {
        let on = |name| Command::new(name).arg(&self.key);
        let at = self.count;
        let until = |length: usize| i128::from(at) + length as i128 - 1;
        let (length, count, command, expected) = match piece {
            Piece::Text(text) => {
                let ask = on("GETRANGE").number(at).number(until(text.len()));
                ("STRLEN", text.len(), ask, Expected::Bytes(text.clone()))
            }
            Piece::Items(items) => {
                let ask = on("LRANGE").number(at).number(until(items.len()));
                ("LLEN", items.len(), ask, Expected::List(items.clone()))
            }
            Piece::Members(members) => {
                ("SCARD", members.len(), on("SMISMEMBER").args(members), Expected::Ones(members.len()))
            }
            Piece::Scores(scores) => {
                let ask = on("ZMSCORE").args(scores.iter().map(|(member, _)| member));
                ("ZCARD", scores.len(), ask, Expected::Scores(scores.iter().map(|(_, score)| *score).collect()))
            }
            Piece::Fields(fields) => {
                let ask = on("HMGET").args(fields.iter().map(|(name, _)| name));
                ("HLEN", fields.len(), ask, Expected::List(fields.iter().map(|(_, value)| value.clone()).collect()))
            }
            Piece::Expiries(fields) => {
                let ask = expiries_command(&self.key, fields.iter().map(|(name, _)| name));
                ("HLEN", 0, ask, Expected::Expiries(fields.iter().map(|(_, at)| Some(*at)).collect()))
            }
            Piece::Stream(piece) => {
                let (count, command, expected) = self.stream(piece);
                ("XLEN", count, command, expected)
            }
        };
        self.length = length;
        self.count += count as u64;
        (command, expected)
    }

    fn stream(&self, piece: &StreamPiece) -> (usize, Command, Expected) {
        let on = |name| Command::new(name).arg(&self.key);
        match piece {
            StreamPiece::Entry { id, fields } => {
                let fields = fields.iter().flat_map(|(name, value)| [name.clone(), value.clone()]).collect();
                (1, on("XRANGE").arg(id.to_string()).arg(id.to_string()), Expected::Entry(id.to_string(), fields))
            }
            StreamPiece::Tail { last, .. } => {
                (0, on("XINFO STREAM"), Expected::Pairs(vec![("last-generated-id", last.to_string().into())]))
            }
            StreamPiece::Group { name, last, .. } => {
                let pairs = vec![("name", name.clone()), ("last-delivered-id", last.to_string().into())];
                (0, on("XINFO GROUPS"), Expected::Pairs(pairs))
            }
            StreamPiece::Consumer { group, name } => {
                (0, on("XINFO CONSUMERS").arg(group), Expected::Pairs(vec![("name", name.clone())]))
            }
            StreamPiece::Pending { group, consumer, id, count, .. } => {
                let ask = on("XPENDING").arg(group).arg(id.to_string()).arg(id.to_string()).arg("1").arg(consumer);
                (0, ask, Expected::Pending(consumer.clone(), *count))
            }
        }
    }
}

impl Expected {
    /// The place of the first element of an answer that is not as expected, 0 where the answer is no list. `None`: it is as expected.
    pub(crate) fn mismatch(&self, answer: &Value) -> Option<usize> {
        let list = answer.array().unwrap_or_default();
        let same = |value: &Value, bytes: &Bytes| value.bytes() == Some(bytes);
        let each = |count: usize, good: &dyn Fn(usize, &Value) -> bool| {
            let bad = (0..count).find(|index| !list.get(*index).is_some_and(|value| good(*index, value)));
            bad.or((list.len() > count).then_some(count))
        };
        let good = match self {
            Self::List(all) => return each(all.len(), &|index, value| same(value, &all[index])),
            Self::Ones(count) => return each(*count, &|_, value| value.int() == Some(1)),
            Self::Scores(scores) => {
                let score = |value: &Value| match value {
                    Value::Double(score) => Some(*score),
                    value => value.text()?.parse::<f64>().ok(),
                };
                return each(scores.len(), &|index, value| score(value) == Some(scores[index]));
            }
            Self::Expiries(times) => {
                let found = expiries(answer);
                return each(times.len(), &|index, _| found[index] == times[index].map(actual_field_expiry));
            }
            Self::Bytes(bytes) => {
                same(answer, bytes) || answer.int().is_some_and(|number| number.to_string() == *bytes)
            }
            Self::Entry(id, fields) => match list {
                [entry] => match entry.array() {
                    Some([name, values]) => {
                        let values = values.array().unwrap_or_default();
                        name.text() == Some(id)
                            && values.len() == fields.len()
                            && values.iter().zip(fields).all(|(value, bytes)| same(value, bytes))
                    }
                    _ => false,
                },
                _ => false,
            },
            Self::Count(count) => answer.int().and_then(|number| u64::try_from(number).ok()) == Some(*count),
            Self::Pairs(pairs) => {
                let holds = |values: &[Value]| {
                    pairs.iter().all(|(name, value)| {
                        values.chunks(2).any(|pair| match pair {
                            [first, second] => first.text() == Some(name) && same(second, value),
                            _ => false,
                        })
                    })
                };
                holds(list) || list.iter().filter_map(Value::array).any(holds)
            }
            Self::Pending(consumer, count) => match list {
                [entry] => match entry.array() {
                    Some([_, name, _, given]) => {
                        same(name, consumer) && given.int().and_then(|given| u64::try_from(given).ok()) == Some(*count)
                    }
                    _ => false,
                },
                _ => false,
            },
        };
        (!good).then_some(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bulk(text: &str) -> Value {
        Value::Bulk(Bytes::copy_from_slice(text.as_bytes()))
    }

    fn array(values: &[Value]) -> Value {
        Value::Array(values.to_vec())
    }

    /// Each kind of expectation: the right answer, and one that is not, with the place of what is wrong.
    #[test]
    fn answers() {
        let bytes = |text: &'static str| Bytes::from_static(text.as_bytes());
        let group = |name, last| array(&[bulk("name"), bulk(name), bulk("last-delivered-id"), bulk(last)]);
        let entry = |id, value| array(&[array(&[bulk(id), array(&[bulk("f"), bulk(value)])])]);
        let pending = |name, given| array(&[array(&[bulk("1-1"), bulk(name), Value::Int(5), Value::Int(given)])]);
        for (expected, right, wrong, place) in [
            (Expected::Bytes(bytes("ab")), bulk("ab"), bulk("ac"), 0),
            (Expected::Bytes(bytes("-1")), Value::Int(-1), Value::Int(5), 0),
            (Expected::List(vec![bytes("a"), bytes("b")]), array(&[bulk("a"), bulk("b")]), array(&[bulk("a")]), 1),
            (Expected::List(vec![bytes("a")]), array(&[bulk("a")]), array(&[bulk("a"), bulk("b")]), 1),
            (Expected::List(vec![bytes("a")]), array(&[bulk("a")]), array(&[Value::Null]), 0),
            (Expected::Ones(2), array(&[Value::Int(1), Value::Int(1)]), array(&[Value::Int(1), Value::Int(0)]), 1),
            (
                Expected::Scores(vec![1.5, f64::INFINITY]),
                array(&[bulk("1.5"), bulk("inf")]),
                array(&[bulk("1.5"), Value::Null]),
                1,
            ),
            (Expected::Entry("5-1".to_owned(), vec![bytes("f"), bytes("v")]), entry("5-1", "v"), entry("5-1", "w"), 0),
            (Expected::Count(3), Value::Int(3), Value::Int(2), 0),
            (
                Expected::Pairs(vec![("name", bytes("g")), ("last-delivered-id", bytes("1-1"))]),
                array(&[group("f", "1-1"), group("g", "1-1")]),
                array(&[group("f", "1-1"), group("g", "2-1")]),
                0,
            ),
            (Expected::Pending(bytes("c"), 2), pending("c", 2), pending("d", 2), 0),
            (
                Expected::Expiries(vec![Some(5), None]),
                array(&[Value::Int(5), Value::Int(-1)]),
                array(&[Value::Int(5), Value::Int(7)]),
                1,
            ),
        ] {
            assert_eq!(expected.mismatch(&right), None, "{expected:?}");
            assert_eq!(expected.mismatch(&wrong), Some(place), "{expected:?}");
            for none in [Value::Null, Value::Error("ERR".into())] {
                assert!(expected.mismatch(&none).is_some(), "{expected:?}");
            }
        }
    }
}
