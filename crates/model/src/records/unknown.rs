//! Records that an agent does not understand, because a newer release wrote them or because they are damaged.
//!
//! Unknown fields are skipped, and the rest of the record is read. A record that does not fit its type otherwise is not
//! read at all. Neither is ever taken for a removed one.

use crate::key::{BadRecord, Key, Record};
use crate::{Kind, Name, Ref, Revision, View};
use serde::de::IgnoredAny;
use serde_json::Value;

/// Most unknown fields of one record. Each costs one more reading of it.
const FIELDS_MAX: usize = 32;

/// What an agent does not understand of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unknown {
    /// The revision of the record.
    pub revision: Revision,
    /// The fields that were skipped. Empty: the record cannot be read at all.
    pub fields: Vec<String>,
}

impl Unknown {
    /// For people. It quotes no value, because a record can have secrets.
    pub fn why(&self) -> String {
        match self.fields.is_empty() {
            true => "it is damaged, or of a newer release".to_owned(),
            false => format!("this release does not know `{}`", self.fields.join("`, `")),
        }
    }
}

impl Record {
    /// Reads the value of `key` without its unknown fields, and names those.
    ///
    /// The types of the spec refuse unknown fields, as users' files need it. serde_json reports such an error at the end of the
    /// field's name, so the field is cut out there and the record is read again.
    pub fn from_newer_json(key: &Key, value: &[u8]) -> Result<(Record, Vec<String>), BadRecord> {
        let first_error = match Record::from_json(key, value) {
            Ok(record) => return Ok((record, Vec::new())),
            Err(error) => error,
        };
        // One line without spaces, in which a column is an offset.
        let Ok(mut text) = serde_json::from_slice::<Value>(value).map(|value| value.to_string()) else {
            return Err(first_error);
        };
        let mut fields = Vec::new();
        loop {
            let error = match Record::from_json(key, text.as_bytes()) {
                Ok(record) => return Ok((record, fields)),
                Err(error) => error,
            };
            match cut_field(&mut text, error.source.column()).filter(|_| fields.len() < FIELDS_MAX) {
                Some(field) => fields.push(field),
                None => return Err(first_error),
            }
        }
    }
}

/// Removes the member of an object whose name ends before `offset`, and returns that name.
fn cut_field(text: &mut String, offset: usize) -> Option<String> {
    let (before, rest) = text.split_at_checked(offset)?;
    let (before, name) = before.strip_suffix('"')?.rsplit_once('"')?;
    let rest = rest.strip_prefix(':')?;
    if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
        return None;
    }
    let mut values = serde_json::Deserializer::from_str(rest).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    let rest = &rest[values.byte_offset()..];
    let (name, shorter) = match before.strip_suffix(',') {
        Some(before) => (name.to_owned(), [before, rest].concat()),
        None => (name.to_owned(), [before, rest.trim_prefix(',')].concat()),
    };
    *text = shorter;
    Some(name)
}

impl Key {
    /// Whether the record says what a spec says. A field that is skipped there can change its meaning, and would be lost if
    /// the record were written again.
    pub fn is_of_spec(&self) -> bool {
        matches!(
            self,
            Key::Cluster
                | Key::DesiredService(_)
                | Key::DesiredGroup(_)
                | Key::DesiredMachines(_)
                | Key::DesiredTemplate(_)
                | Key::DesiredRoute(_)
                | Key::DesiredJob(_)
                | Key::DesiredSchedule(_)
                | Key::DesiredApp(_)
        )
    }
}

impl View {
    /// The record because of which this agent must not change or remove an object.
    ///
    /// Services, templates and the cluster go on without their unknown fields: traffic depends on them.
    pub fn left_alone(&self, object: &Ref) -> Option<(&Key, &Unknown)> {
        if self.unknown.is_empty() {
            return None;
        }
        let group = object.instance_id().map(|id| Ref::new(Kind::Group, &id.group));
        let object = group.as_ref().unwrap_or(object);
        let is = |kind, name: &Name| object.kind == kind && object.name == *name;
        let service = self.groups.get(&object.name).and_then(|group| group.spec.service.as_ref());
        self.unknown.iter().find(|(key, unknown)| {
            let is_unread = unknown.fields.is_empty();
            match key {
                Key::DesiredGroup(name) | Key::DesiredMachines(name) | Key::Group(name) => is(Kind::Group, name),
                // The claims of a pool follow the machines.
                Key::Machines(name) => is(Kind::Group, name) || object.kind == Kind::Pool,
                Key::Assignment(id) | Key::Instance(id) | Key::Data(id) | Key::Endpoint(_, id) => {
                    is(Kind::Group, &id.group)
                }
                Key::DesiredService(name) => is_unread && object.kind == Kind::Group && service == Some(name),
                Key::DesiredTemplate(name) => is_unread && is(Kind::Template, name),
                Key::DesiredRoute(name) => is(Kind::Route, name),
                Key::DesiredJob(name) => is(Kind::Job, name),
                Key::DesiredApp(name) | Key::App(name) | Key::Release(name, _) | Key::Commit(name, _) => {
                    is(Kind::Deploy, name)
                }
                Key::Pool(name) => is(Kind::Pool, name),
                Key::Cluster => is_unread && object.kind == Kind::Pool,
                _ => false,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(spec: &str) -> Option<Vec<String>> {
        let value =
            format!(r#"{{"spec": {spec}, "root": "/srv", "cause": "{}"}}"#, crate::CauseId::new(crate::Time(1), 1));
        let key = Key::DesiredGroup(Name::new("web").expect("a name"));
        let (Record::DesiredGroup(_, group), fields) = Record::from_newer_json(&key, value.as_bytes()).ok()? else {
            panic!("a group")
        };
        assert_eq!(group.spec.size, 3, "{spec}");
        Some(fields)
    }

    #[test]
    fn unknown_fields_are_skipped_wherever_they_are() {
        for (spec, fields) in [
            (r#"{"size": 3}"#, Some("")),
            (r#"{"a": 1, "size": 3}"#, Some("a")),
            ("{\"size\": 3,\n \"a\": {\"size\": [\"}\", \"é\"]}}", Some("a")),
            (r#"{"user": "é", "a": null, "size": 3, "update": {"b": "x"}, "c": 2.5}"#, Some("a b c")),
            (r#"{"size": 3, "provider": "firecracker"}"#, None),
            (r#"{"size": "3"}"#, None),
            (r#"{"size": 3"#, None),
        ] {
            assert_eq!(read(spec).map(|fields| fields.join(" ")).as_deref(), fields, "{spec}");
        }
        let many: String = (0..=FIELDS_MAX).map(|number| format!(r#""a{number}": 1, "#)).collect();
        assert_eq!(read(&format!(r#"{{{many}"size": 3}}"#)), None);
    }
}
