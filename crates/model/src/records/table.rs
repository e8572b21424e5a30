//! What follows from a row of a table.

/// Makes [`Kind`](crate::Kind): one variant and its word for each row.
macro_rules! objects {
    ($($(#[$doc:meta])* $kind:ident = $word:literal,)*) => {
        /// The kinds of objects: a section of the spec, a folder of the planners, a part of the key and a word of the
        /// command line each.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "lowercase")]
        pub enum Kind {
            $($(#[$doc])* $kind,)*
        }

        impl Kind {
            /// Every kind, in the order of the declaration.
            pub const ALL: [Kind; [$($word),*].len()] = [$(Kind::$kind),*];

            /// The word in keys and on the command line.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Kind::$kind => $word,)*
                }
            }
        }
    };
}

/// Makes [`Key`](crate::Key), [`Record`](crate::key::Record) and [`View`](crate::View) from rows of the form
/// `Variant(part: Type, …) = "path", RecordType, field: FieldType;`. The parts of a key stand behind its path, with
/// slashes between them.
macro_rules! records {
    ($(
        $(#[$doc:meta])*
        $kind:ident $(($($part:ident: $type:ty),+))? = $path:literal, $record:ty, $field:ident: $kept:ty;
    )*) => {
        /// The key of a record.
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Key {
            $($(#[$doc])* $kind $(($($type),+))?,)*
            /// [`observed::Listing`], by its whole key: it is outside [`ROOT`], at a prefix that users choose.
            Listing(String),
        }

        /// A record with its key.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Record {
            $($(#[$doc])* $kind($($($type,)+)? $record),)*
            /// See [`Key::Listing`].
            Listing(String, observed::Listing),
        }

        /// The whole cluster at one revision. Cloning shares the records.
        #[derive(Clone, Debug, Default)]
        pub struct View {
            /// Everything up to this revision is in it.
            pub revision: Revision,
            $($(#[$doc])* pub $field: $kept,)*
            /// The users' own keys that templates read. Shared, so that a rendering takes them without copying.
            pub keys: Arc<BTreeMap<String, UserKey>>,
            /// The records that this agent does not understand.
            pub unknown: BTreeMap<Key, Unknown>,
            /// The app of each object.
            pub owners: Arc<Owners>,
            /// What this node alone knows.
            pub local: Local,
            /// For readers that would otherwise compare a whole table at each change of the view.
            pub versions: Box<TableVersions>,
        }

        /// The [`TableVersion`] of each table of a [`View`].
        #[derive(Clone, Debug, Default)]
        pub struct TableVersions {
            $($(#[$doc])* pub $field: TableVersion,)*
        }

        impl Key {
            /// Reads a key; `None` for one that is not Regrow's own.
            pub fn parse(text: &str) -> Option<Key> {
                let text = text.strip_prefix(ROOT)?;
                $(
                    if let Some(rest) = text.strip_prefix($path).filter(|rest| rest.is_empty() || rest.starts_with('/')) {
                        let mut parts = rest.split('/').skip(1);
                        let key = Key::$kind $(($(<$type as KeyPart>::read(parts.next()?)?),+))?;
                        return parts.next().is_none().then_some(key);
                    }
                )*
                None
            }

            /// A key of each kind within [`ROOT`].
            #[cfg(test)]
            fn examples() -> Vec<Key> {
                vec![$(Key::$kind $(($(<$type as KeyPart>::example()),+))?),*]
            }
        }

        impl fmt::Display for Key {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Key::$kind $(($($part),+))? => {
                        f.write_str(ROOT)?;
                        f.write_str($path)?;
                        $($(KeyPart::write($part, f)?;)+)?
                        Ok(())
                    })*
                    Key::Listing(key) => f.write_str(key),
                }
            }
        }

        impl Record {
            /// Where it is in the store.
            pub fn key(&self) -> Key {
                match self {
                    $(Record::$kind($($($part,)+)? _) => Key::$kind $(($($part.clone()),+))?,)*
                    Record::Listing(key, _) => Key::Listing(key.clone()),
                }
            }

            /// Its value: JSON.
            pub fn to_json(&self) -> Vec<u8> {
                match self {
                    $(Record::$kind($($(ignored!($part),)+)? record) => serde_json::to_vec(record),)*
                    Record::Listing(_, record) => serde_json::to_vec(record),
                }
                .expect("model types always serialise")
            }

            /// Reads the value of `key`.
            pub fn from_json(key: &Key, value: &[u8]) -> Result<Record, BadRecord> {
                let read = || -> Result<Record, serde_json::Error> {
                    Ok(match key {
                        $(Key::$kind $(($($part),+))? => {
                            Record::$kind($($($part.clone(),)+)? serde_json::from_slice(value)?)
                        })*
                        Key::Listing(key) => Record::Listing(key.clone(), serde_json::from_slice(value)?),
                    })
                };
                read().map_err(|source| BadRecord { key: key.to_string(), source })
            }
        }

        impl View {
            /// Takes in a record.
            pub fn put(&mut self, record: Record, revision: Revision) {
                self.revision = self.revision.max(revision);
                let app = Owners::concerned_by_put(&record);
                match record {
                    $(Record::$kind($($($part,)+)? record) => {
                        Keep::put(&mut self.$field, ($($($part,)+)?), Entry { revision, value: record.into() });
                        self.versions.$field.advance(self.revision);
                    })*
                    Record::Listing(..) => {}
                }
                if let Some(app) = app {
                    Owners::update(self, &app);
                }
            }

            /// Forgets a record.
            pub fn delete(&mut self, key: &Key) {
                match key {
                    $(Key::$kind $(($($part),+))? => {
                        Keep::remove(&mut self.$field, &($($($part.clone(),)+)?));
                        self.versions.$field.advance(self.revision);
                    })*
                    Key::Listing(_) => {}
                }
                if let Some(app) = Owners::concerned_by_delete(key) {
                    Owners::update(self, app);
                }
            }

            /// Revision of the last change of a record; [`Revision::ZERO`] when there is none. What a transaction
            /// compares. Always zero for events and listings.
            pub fn revision_of(&self, key: &Key) -> Revision {
                match key {
                    $(Key::$kind $(($($part),+))? => Keep::revision(&self.$field, &($($($part.clone(),)+)?)),)*
                    Key::Listing(_) => None,
                }
                .unwrap_or(Revision::ZERO)
            }
        }
    };
}

/// A pattern for a part that is not looked at.
macro_rules! ignored {
    ($part:ident) => {
        _
    };
}
