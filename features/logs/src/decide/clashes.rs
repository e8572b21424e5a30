//! Fields whose values do not fit the type that an index has given them.
//!
//! An index takes a field's type from its first value. If one program logs `"level":30`, the `"level":"ERROR"` of another is
//! refused. It is then sent as `level_text`, and if that does not help, the line is sent without its fields.

use super::json;

/// Most clashes that are remembered. Further ones cost a second request for each line.
const CLASHES_MAX: usize = 64;

/// The paths that the server has refused, each with the type of the refused value.
#[derive(Clone, Debug, Default)]
pub struct Clashes(Vec<(String, ValueType)>);

/// An index takes or refuses nearly all values of one of these types alike.
#[derive(Clone, Copy, Debug, PartialEq)]
enum ValueType {
    Number,
    Boolean,
    Date,
    Text,
    Object,
}

impl Clashes {
    /// Appends a line as the value of `fields`, with new names for those that clash. `false`: it is not a JSON object.
    pub(crate) fn write_fields(&self, line: &str, out: &mut String) -> bool {
        let mut found = Vec::new();
        let Some(mut rest) = json::object(line, |key, value| self.find_in_member("fields.", key, value, &mut found))
        else {
            return false;
        };
        for (value, kind) in found {
            let (before, after) = rest.split_at(key_end(rest, value));
            out.extend([before, kind.suffix()]);
            rest = after;
        }
        out.push_str(rest);
        true
    }

    /// Renames the labels of a document that are known to clash.
    pub(crate) fn avoid_in_labels(&self, document: String) -> String {
        if self.0.iter().all(|(path, _)| path.starts_with("fields.")) { document } else { self.avoid(document) }
    }

    /// Renames all members of a document that are known to clash.
    fn avoid(&self, mut document: String) -> String {
        let mut found = Vec::new();
        self.find(&document, "", &mut found);
        let places = Vec::from_iter(found.into_iter().map(|(value, kind)| (key_end(&document, value), kind)));
        places.into_iter().rev().for_each(|(at, kind)| document.insert_str(at, kind.suffix()));
        document
    }

    /// The document with the field renamed that the server's reason names, if there is one.
    pub(crate) fn rename(&mut self, document: &str, reason: &str) -> Option<String> {
        let mut paths = reason.split('[').skip(1).filter_map(|rest| Some(rest.split_once(']')?.0));
        // Elasticsearch 8 begins with a position, as `[1:90]`. Later brackets have parts of the path, types and values.
        let path = paths.find(|path| !path.starts_with(|c: char| c.is_ascii_digit()))?;
        let value = json::fields(document, [Some(path)])[0]?;
        let kind = ValueType::of(value).filter(|kind| !path.ends_with(kind.suffix()))?;
        if matches!(path, "@timestamp" | "message" | "fields") || !is_about_type(reason) {
            return None;
        }
        // These refuse single values, not their type.
        let is_of_value = ["type [ip]", "out of range", "type [date"].iter().any(|it| reason.contains(it));
        let clash = (path.to_owned(), kind);
        if !is_of_value && self.0.len() < CLASHES_MAX && !self.0.contains(&clash) {
            self.0.push(clash);
        }
        let (before, after) = document.split_at(key_end(document, value));
        Some(self.avoid([before, kind.suffix(), after].concat()))
    }

    /// The values that clash in an object, in order. `prefix`: the object's path with a dot.
    fn find<'a>(&self, object: &'a str, prefix: &str, found: &mut Vec<(&'a str, ValueType)>) {
        json::for_each_member(object, |key, value| self.find_in_member(prefix, key, value, found));
    }

    #[inline(always)]
    fn find_in_member<'a>(&self, prefix: &str, key: &str, value: &'a str, found: &mut Vec<(&'a str, ValueType)>) {
        let (mut below, length) = (None, prefix.len() + key.len());
        // The length alone rules out most paths.
        for (path, kind) in
            self.0.iter().filter(|(path, _)| path.len() == length || path.as_bytes().get(length) == Some(&b'.'))
        {
            match path.strip_prefix(prefix).and_then(|path| path.strip_prefix(key)) {
                Some("") if ValueType::of(value) == Some(*kind) => return found.push((value, *kind)),
                Some(rest) if rest.starts_with('.') => below = Some(&path[..=length]),
                Some(_) | None => {}
            }
        }
        below.into_iter().for_each(|prefix| self.find(value, prefix, found));
    }
}

/// The document without the fields of its line, which `message` has too. `None`: there is nothing to leave out.
pub(crate) fn without_fields(document: &str, reason: &str) -> Option<String> {
    let [sequence, fields] = json::fields(document, [Some("sequence"), Some("fields")]);
    // A strict mapping may be from before there was `sequence`.
    let refuses_sequence = reason.contains("[sequence]") || fields.is_none() && reason.contains("total fields");
    let value = sequence.filter(|_| refuses_sequence).or(fields)?;
    let start = document[..key_end(document, value)].rfind(',')?;
    Some([&document[..start], &document[offset(document, value) + value.len()..]].concat())
}

/// Whether the reason is a type in the index. Others can name a key without its path.
fn is_about_type(reason: &str) -> bool {
    ["failed to parse field [", "object mapping", "cannot be changed from type"].iter().any(|it| reason.contains(it))
}

/// The offset of the quote that ends the key of a value.
fn key_end(document: &str, value: &str) -> usize {
    document[..offset(document, value)].rfind('"').expect("a member has a key")
}

fn offset(document: &str, part: &str) -> usize {
    part.as_ptr().addr() - document.as_ptr().addr()
}

impl ValueType {
    /// A list has the type of its first item. `None`: it is empty, and fits any type.
    fn of(value: &str) -> Option<ValueType> {
        let value = value.trim_start_matches(['[', ' ']);
        let text = value.strip_prefix('"').and_then(|rest| rest.split('"').next());
        Some(match (value.bytes().next()?, text) {
            (b'n' | b']', _) => return None,
            (b'{', _) => ValueType::Object,
            (b't' | b'f', _) => ValueType::Boolean,
            (_, Some(text)) if text.get(..10).is_some_and(|day| day.parse::<jiff::civil::Date>().is_ok()) => {
                ValueType::Date
            }
            (_, Some(text)) if json::number(text).is_none() => ValueType::Text,
            _ => ValueType::Number,
        })
    }

    fn suffix(self) -> &'static str {
        match self {
            ValueType::Number => "_number",
            ValueType::Boolean => "_boolean",
            ValueType::Date => "_date",
            ValueType::Text => "_text",
            ValueType::Object => "_object",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(fields: &str) -> String {
        format!(r#"{{"message":"m","sequence":7,"fields":{fields}}}"#)
    }

    #[test]
    fn only_values_of_the_refused_type_are_renamed() {
        let (mut clashes, reason) =
            (Clashes::default(), "[1:90] failed to parse field [fields.user.id] of type [long]");
        let renamed = clashes.rename(&document(r#"{"id":"a","user":{"id" : "ann"}}"#), reason);
        assert_eq!(renamed, Some(document(r#"{"id":"a","user":{"id_text" : "ann"}}"#)));
        assert_eq!(clashes.avoid(document(r#"{"user.id":["bo"]}"#)), document(r#"{"user.id_text":["bo"]}"#));
        for fitting in [r#"{"user":{"id":7}}"#, r#"{"user":{"id":"7","idle":"x"}}"#, r#"{"user":null}"#] {
            assert_eq!(clashes.avoid(document(fitting)), document(fitting));
        }
    }

    #[test]
    fn a_clash_inside_a_list_renames_no_label() {
        let document = r#"{"node":"n1","fields":{"edges":[{"node":"a"}]}}"#;
        let reason = "object mapping for [fields.edges.node] tried to parse field [node] as object";
        assert_eq!(Clashes::default().rename(document, reason), None);
    }

    #[test]
    fn what_no_name_can_mend_is_left_out() {
        let (whole, strict) = (document(r#"{"a":1}"#), "strict_dynamic_mapping_exception: introduction of [sequence]");
        assert_eq!(Clashes::default().rename(&whole, strict), None);
        assert_eq!(without_fields(&whole, strict).as_deref(), Some(r#"{"message":"m","fields":{"a":1}}"#));
        let plain = without_fields(&whole, "Duplicate field 'a'").expect("it has fields");
        assert_eq!((plain.as_str(), without_fields(&plain, "no")), (r#"{"message":"m","sequence":7}"#, None));
    }
}
