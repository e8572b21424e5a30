//! The way from the names in an app's spec to those in the cluster, and back.

use crate::Name;

/// The start of an app's names in the cluster.
#[derive(Clone, Copy, Debug)]
pub struct Prefix<'a> {
    copy: Option<&'a Name>,
    app: &'a str,
}

impl<'a> Prefix<'a> {
    /// `id`: the name of the app's records, such as `staging-shop`.
    pub fn new(id: &'a Name, copy: Option<&'a Name>) -> Prefix<'a> {
        Prefix { copy, app: copy.map_or(id.as_str(), |copy| without(id.as_str(), copy.as_str())) }
    }

    /// The app's first name, without that of the copy.
    pub fn app(self) -> &'a str {
        self.app
    }

    /// `web`, or `staging-web` for a copy.
    pub fn global(self, name: &str) -> String {
        self.copy.map_or_else(|| name.to_owned(), |copy| format!("{copy}-{name}"))
    }

    /// `shop-web`, or `staging-shop-web` for a copy. A name that begins with the app's does not get that again.
    pub fn local(self, name: &str) -> String {
        let has_prefix =
            name.strip_prefix(self.app).is_some_and(|rest| rest.is_empty() || rest.starts_with(['-', '_']));
        if has_prefix { self.global(name) } else { self.global(&format!("{}-{name}", self.app)) }
    }

    /// The one of an app's full `names` that a user means by a word.
    pub fn find<'n>(self, names: impl Iterator<Item = &'n Name>, word: &str) -> Option<&'n Name> {
        let forms = [word.to_owned(), self.global(word), self.local(word)];
        let ranked = names.filter_map(|name| Some((forms.iter().position(|form| form == name.as_str())?, name)));
        ranked.min().map(|(_, name)| name)
    }

    /// `web` for each of these forms.
    pub fn short(self, name: &Name) -> &str {
        let name = self.copy.map_or(name.as_str(), |copy| without(name.as_str(), copy.as_str()));
        without(name, self.app)
    }
}

fn without<'a>(name: &'a str, start: &str) -> &'a str {
    name.strip_prefix(start).and_then(|rest| rest.strip_prefix('-')).unwrap_or(name)
}
