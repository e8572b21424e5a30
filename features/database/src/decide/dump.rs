//! Reads a dump of PostgreSQL before it is loaded.

use super::locale;
use super::source_settings::SourceSetting;
use std::collections::{BTreeMap, BTreeSet};

/// The variable with the URL of the server that `import` reads, so that its password is in no list of processes.
pub const SOURCE_VARIABLE: &str = "REGROW_IMPORT_URL";

/// The words after which a statement names roles, with the statements that have them.
const ROLE_MARKS: [(&str, &str); 6] = [
    ("ALTER ", " OWNER TO "),
    ("ALTER DEFAULT PRIVILEGES ", " FOR ROLE "),
    ("ALTER DEFAULT PRIVILEGES ", " TO "),
    ("GRANT ", " TO "),
    ("REVOKE ", " FROM "),
    ("CREATE POLICY ", " TO "),
];
/// Words at the place of a role that are none.
const NO_ROLES: [&str; 4] = ["PUBLIC", "CURRENT_USER", "CURRENT_ROLE", "SESSION_USER"];
/// The first bytes of files that no import reads, and the programs that unpack them.
const COMPRESSIONS: [(&[u8], &str); 4] =
    [(b"\x28\xb5\x2f\xfd", "unzstd"), (b"\xfd7zXZ\0", "unxz"), (b"BZh", "bunzip2"), (b"PK\x03\x04", "unzip")];
const UTF_16_MARKS: [&[u8]; 2] = [b"\xff\xfe", b"\xfe\xff"];
/// Names by which a dump of one schema shows that it needs an extension, which it does not create.
const EXTENSION_MARKS: [(&str, &str); 10] = [
    (".citext", "citext"),
    (".hstore", "hstore"),
    (".ltree", "ltree"),
    (".vector", "vector"),
    (".geometry", "postgis"),
    (".geography", "postgis"),
    (".gin_trgm_ops", "pg_trgm"),
    (".gist_trgm_ops", "pg_trgm"),
    (".uuid_generate_v4", "uuid-ossp"),
    (".gen_random_bytes", "pgcrypto"),
];
const SETTINGS_MAX: usize = 1_000;
const ROLES_MAX: usize = 1_000;
const EXTENSIONS_MAX: usize = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DumpFormat {
    /// One of `pg_dump -Fc` or `-Ft`, for pg_restore.
    Archive,
    Gzip,
    Sql,
}

/// The findings in the SQL of a dump.
#[derive(Debug, Default)]
pub(crate) struct DumpScan {
    /// The roles of the other server, as they are written in SQL.
    pub(crate) roles: BTreeSet<String>,
    /// The extensions that it creates, without quotes.
    pub(crate) extensions: BTreeSet<String>,
    /// The extensions whose names it uses, each with its schema as SQL.
    used_extensions: BTreeMap<&'static str, String>,
    /// The extensions for whose names it has objects of its own, such as a table `vector`.
    shadowed_extensions: BTreeSet<&'static str>,
    /// The schemas that it creates, as SQL.
    pub(crate) schemas: BTreeSet<String>,
    /// Its `CREATE DATABASE`.
    pub(crate) database: Option<String>,
    /// The owner of that database, as SQL.
    pub(crate) owner: Option<String>,
    pub(crate) settings: Vec<SourceSetting>,
    /// The first collation in it that depends on the C library.
    pub(crate) system_collation: Option<String>,
    /// It has dropped the schema `public` after some of its own statements.
    lacks_public: bool,
    /// It has created something other than its database.
    has_objects: bool,
    /// The first lines of pg_dump without its last line. Several dumps can follow each other.
    unfinished_dumps: usize,
    has_statement: bool,
    changes_database: bool,
    is_in_rows: bool,
    is_in_comment: bool,
}

/// What an import does with one line of SQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LineUse {
    Run,
    /// It is about the other server's database, or clears one that is not empty.
    Skip,
}

/// Why a dump is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DumpError {
    #[error("the dump is empty")]
    Empty,
    #[error("the dump is cut off: it ends among its rows, or lacks pg_dump's last line")]
    CutOff,
    #[error("the dump has a role or a setting that is not in UTF-8: make it with `pg_dump --encoding UTF8`")]
    Encoding,
    #[error("the dump has several databases, or a whole server: make one with `pg_dump -Fc NAME`")]
    OtherDatabases,
    #[error(
        "the dump needs extensions that Regrow does not have: {0}; if the app does not use them, dump only its schema with \
         `pg_dump -Fc --schema public`"
    )]
    Extensions(String),
    #[error(
        "the dump needs PostGIS: add `postgis` to the database's `extensions`, or run `regrow db add postgres --extension postgis`"
    )]
    Postgis,
    #[error("the dump is compressed: unpack it with `{0}` first")]
    Compressed(&'static str),
    #[error("the dump is in UTF-16: PowerShell's `>` converts and damages it, so make it with `pg_dump --file`")]
    Utf16,
    #[error("the dump's lines end with carriage returns alone: convert it with `tr '\\r' '\\n'` first")]
    CarriageReturns,
}

impl DumpFormat {
    /// The bytes that [`DumpFormat::of`] needs.
    pub(crate) const HEAD_BYTES: u64 = 512;

    /// Sources: pg_backup_archiver.c, `_discoverArchiveFormat`; RFC 1952, 2.3.1.
    pub(crate) fn of(head: &[u8]) -> Result<DumpFormat, DumpError> {
        const TAR_MARK_AT: usize = 257;
        let is_tar = head.get(TAR_MARK_AT..).is_some_and(|rest| rest.starts_with(b"ustar"));
        // A line feed can follow the head's last byte.
        let has_only_carriage_returns = head.trim_ascii_end().contains(&b'\r') && !head.contains(&b'\n');
        if head.is_empty() {
            Err(DumpError::Empty)
        } else if head.starts_with(b"PGDMP") || is_tar {
            Ok(DumpFormat::Archive)
        } else if head.starts_with(&[0x1f, 0x8b]) {
            Ok(DumpFormat::Gzip)
        } else if let Some((_, program)) = COMPRESSIONS.iter().find(|(mark, _)| head.starts_with(mark)) {
            Err(DumpError::Compressed(program))
        } else if UTF_16_MARKS.iter().any(|mark| head.starts_with(mark)) {
            Err(DumpError::Utf16)
        } else if has_only_carriage_returns {
            Err(DumpError::CarriageReturns)
        } else {
            Ok(DumpFormat::Sql)
        }
    }
}

impl DumpScan {
    pub(crate) fn read_line(&mut self, line: &str) -> LineUse {
        let line = line.trim_end();
        if self.is_in_rows {
            self.is_in_rows = line != "\\.";
            return LineUse::Run;
        }
        // A word in a comment must not count as the first object.
        if self.is_in_comment || !self.has_objects && line.starts_with("/*") && !line.contains("*/") {
            self.is_in_comment = !line.contains("*/");
            return LineUse::Run;
        }
        if self.is_for_other_server(line) {
            self.note_database(line);
            return LineUse::Skip;
        }
        if self.repeats_public(line) || is_unknown_to_older_servers(line) || allows_any_bytes(line) {
            return LineUse::Skip;
        }
        self.note_names(line);
        self.is_in_rows = line.starts_with("COPY ") && line.ends_with(" FROM stdin;");
        match line {
            "-- PostgreSQL database dump" => self.unfinished_dumps += 1,
            "-- PostgreSQL database dump complete" => self.unfinished_dumps = self.unfinished_dumps.saturating_sub(1),
            _ => {}
        }
        self.has_statement |= !line.is_empty() && !line.starts_with("--");
        self.has_objects |= starts_with(line.trim_start(), "CREATE");
        self.changes_database |= is_connect(line);
        for (_, mark) in ROLE_MARKS.iter().filter(|(start, _)| line.starts_with(start)) {
            let named = line.split_once(mark).map(|(_, rest)| roles_at_start(rest)).unwrap_or_default();
            self.roles.extend(named.into_iter().take(ROLES_MAX.saturating_sub(self.roles.len())));
        }
        if let Some(name) = created_extension(line).filter(|_| self.extensions.len() < EXTENSIONS_MAX) {
            self.extensions.insert(name.to_owned());
        }
        LineUse::Run
    }

    /// The extensions that a dump of single schemas needs, each with its schema.
    pub(crate) fn implied_extensions(&self) -> BTreeMap<&'static str, &str> {
        let is_implied = |name: &&str| self.extensions.is_empty() && !self.shadowed_extensions.contains(name);
        let implied = self.used_extensions.iter().filter(|(name, _)| is_implied(name));
        implied.map(|(name, schema)| (*name, schema.as_str())).collect()
    }

    pub(crate) fn database_is_called(&self, name: &str) -> bool {
        self.database.as_ref().is_some_and(|statement| statement.starts_with(&format!("CREATE DATABASE {name} ")))
    }

    fn note_database(&mut self, line: &str) {
        if line.starts_with("CREATE DATABASE ") {
            self.database = Some(line.to_owned());
        } else if let Some(setting) = SourceSetting::of(line) {
            if self.settings.len() < SETTINGS_MAX {
                self.settings.push(setting);
            }
        } else if line.starts_with("ALTER DATABASE ")
            && let Some((_, owner)) = line.rsplit_once(" OWNER TO ")
        {
            self.owner = identifier_at_start(owner).map(str::to_owned);
        }
    }

    fn note_names(&mut self, line: &str) {
        if line.starts_with("--") || line.starts_with("INSERT ") {
            return;
        }
        if self.system_collation.is_none() {
            self.system_collation = locale::system_collation(line);
        }
        if self.schemas.len() < EXTENSIONS_MAX {
            self.schemas.extend(line.strip_prefix("CREATE SCHEMA ").and_then(identifier_at_start).map(str::to_owned));
        }
        for (mark, extension) in EXTENSION_MARKS {
            let Some((before, after)) = line.split_once(mark) else { continue };
            if after.starts_with(is_in_identifier) {
                continue;
            }
            let (statement, schema) = before.rsplit_once(|c| !is_in_identifier(c)).unwrap_or(("", before));
            let defines = ["TABLE", "VIEW", "TYPE", "DOMAIN", "FUNCTION"].iter().any(|kind| statement.ends_with(kind));
            if defines {
                self.shadowed_extensions.insert(extension);
            } else if schema == "public" || schema.contains("ext") {
                self.used_extensions.entry(extension).or_insert_with(|| schema.to_owned());
            }
        }
    }

    /// An empty database has the schema `public`, and a dump of that schema alone creates it.
    fn repeats_public(&mut self, line: &str) -> bool {
        if starts_with(line, "DROP SCHEMA ") && (line.ends_with(" public;") || line.ends_with(" public CASCADE;")) {
            self.lacks_public = true;
        }
        line == "CREATE SCHEMA public;" && !std::mem::take(&mut self.lacks_public)
    }

    /// The lines that `pg_dump --create` and `--clean` add. Nearly all come before the first object.
    fn is_for_other_server(&self, line: &str) -> bool {
        let starts_with_any = |starts: &[&str]| starts.iter().any(|start| starts_with(line, start));
        let is_whole = line.ends_with(';');
        let is_grant = starts_with_any(&["GRANT ", "REVOKE "]) && line.contains(" ON DATABASE ");
        if self.has_objects {
            return is_whole && is_grant;
        }
        let drops = starts_with(line, "DROP ");
        let creates = starts_with_any(&["CREATE DATABASE ", "COMMENT ON DATABASE "]);
        let alters = starts_with_any(&["ALTER DATABASE ", "ALTER TABLE "])
            || starts_with(line, "ALTER ROLE ") && line.contains(" IN DATABASE ");
        is_connect(line) || is_whole && (is_grant || drops || creates || alters)
    }

    /// `available`: the extensions of the server.
    pub(crate) fn check_extensions(&self, available: &BTreeSet<&str>) -> Result<(), DumpError> {
        let needed = self.extensions.iter().map(String::as_str).chain(self.implied_extensions().into_keys());
        let missing = Vec::from_iter(needed.filter(|name| !available.contains(name)));
        match missing[..] {
            [] => Ok(()),
            _ if missing.contains(&"postgis") => Err(DumpError::Postgis),
            _ => Err(DumpError::Extensions(missing.join(", "))),
        }
    }

    /// Whether a name that Regrow repeats in its own statements was not in UTF-8.
    fn has_unreadable_name(&self) -> bool {
        let mut names = self.roles.iter().chain(self.settings.iter().map(|setting| &setting.value));
        names.any(|name| name.contains(char::REPLACEMENT_CHARACTER))
    }

    pub(crate) fn check(&self) -> Result<(), DumpError> {
        if self.changes_database {
            Err(DumpError::OtherDatabases)
        } else if self.unfinished_dumps > 0 || self.is_in_rows {
            Err(DumpError::CutOff)
        } else if self.has_unreadable_name() {
            Err(DumpError::Encoding)
        } else if !self.has_statement {
            Err(DumpError::Empty)
        } else {
            Ok(())
        }
    }
}

/// In any case of the letters.
fn starts_with(line: &str, start: &str) -> bool {
    line.get(..start.len()).is_some_and(|head| head.eq_ignore_ascii_case(start))
}

/// pg_dump writes it from version 17 on. It only turns a limit off.
fn is_unknown_to_older_servers(line: &str) -> bool {
    line == "SET transaction_timeout = 0;"
}

/// After it, `COPY` would store bytes that are not UTF-8, and no later export could be imported.
fn allows_any_bytes(line: &str) -> bool {
    line == "SET client_encoding = 'SQL_ASCII';" || line == "\\encoding SQL_ASCII"
}

fn is_in_identifier(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

fn is_connect(line: &str) -> bool {
    line.starts_with("\\connect ") || line.starts_with("\\c ")
}

/// From the statement that pg_dump writes.
fn created_extension(line: &str) -> Option<&str> {
    let name = identifier_at_start(line.strip_prefix("CREATE EXTENSION IF NOT EXISTS ")?)?;
    Some(name.trim_matches('"'))
}

/// The list of identifiers that a text begins with. Each is safe to put into SQL.
fn roles_at_start(mut text: &str) -> Vec<String> {
    let mut roles = Vec::new();
    while let Some(role) = identifier_at_start(text) {
        if !NO_ROLES.contains(&role) && !role.starts_with("pg_") {
            roles.push(role.to_owned());
        }
        let Some(rest) = text[role.len()..].strip_prefix(", ") else { break };
        text = rest;
    }
    roles
}

fn identifier_at_start(text: &str) -> Option<&str> {
    let length = match text.strip_prefix('"') {
        Some(quoted) => quoted.find('"').filter(|length| *length > 0)? + 2,
        None => text.find(|c| !is_in_identifier(c)).unwrap_or(text.len()),
    };
    Some(&text[..length]).filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scan(text: &str) -> DumpScan {
        let mut scan = DumpScan::default();
        text.lines().for_each(|line| _ = scan.read_line(line));
        scan
    }

    #[test]
    fn the_first_bytes_show_the_format_or_why_there_is_none() {
        for (head, expected) in [
            (&b"PGDMP\x01"[..], Ok(DumpFormat::Archive)),
            (b"\x1f\x8b\x08", Ok(DumpFormat::Gzip)),
            (b"\xef\xbb\xbf--\r\n", Ok(DumpFormat::Sql)),
            (b"\xff\xfeP\0G\0", Err(DumpError::Utf16)),
            (b"--\r-- PostgreSQL database dump\r", Err(DumpError::CarriageReturns)),
            (b"-- the first line fills the head\r", Ok(DumpFormat::Sql)),
            (b"PK\x03\x04", Err(DumpError::Compressed("unzip"))),
            (b"", Err(DumpError::Empty)),
        ] {
            assert_eq!(DumpFormat::of(head), expected, "{head:?}");
        }
    }

    #[test]
    fn roles_are_found_in_statements_and_not_in_rows() {
        let found = scan(
            "CREATE TABLE public.orders ();\n\
             ALTER TABLE public.orders OWNER TO postgres;\r\n\
             GRANT SELECT ON TABLE public.orders TO \"read; only\";\n\
             REVOKE ALL ON SCHEMA public FROM PUBLIC;\n\
             ALTER SCHEMA public OWNER TO pg_database_owner;\n\
             CREATE POLICY own ON public.orders TO anon, signed_in USING (true);\n\
             COPY public.notes (text) FROM stdin;\n\
             GRANT nothing TO nobody;\n\\connect other\n\\.\n",
        );
        assert_eq!(Vec::from_iter(&found.roles), ["\"read; only\"", "anon", "postgres", "signed_in"]);
        assert_eq!(found.check(), Ok(()));
    }

    #[test]
    fn a_dump_that_would_leave_tables_out_is_refused() {
        let head = "--\n-- PostgreSQL database dump\n--\nCREATE TABLE a ();\n";
        let whole = format!("{head}-- PostgreSQL database dump complete\n");
        assert_eq!(scan(&whole.repeat(2)).check(), Ok(()));
        for cut_off in [head, &format!("{whole}{head}"), &format!("{head}{whole}"), "COPY a FROM stdin;\n1\n"] {
            assert_eq!(scan(cut_off).check(), Err(DumpError::CutOff), "{cut_off}");
        }
        assert_eq!(scan("-- nothing\n\n").check(), Err(DumpError::Empty));
        assert_eq!(
            scan("\\connect shop\nCREATE TABLE a ();\n\\connect blog\n").check(),
            Err(DumpError::OtherDatabases)
        );
        let by_hand = "/***\n   Create database\n***/\nCREATE DATABASE shop;\n\\c shop;\nCREATE TABLE a ();\n";
        assert_eq!(scan(by_hand).check(), Ok(()));
    }

    #[test]
    fn names_in_another_encoding_are_refused() {
        let of_latin_1 = |bytes: &[u8]| scan(&String::from_utf8_lossy(bytes)).check();
        assert_eq!(of_latin_1(b"CREATE TABLE a ();\nCOPY a FROM stdin;\nM\xfcller\n\\.\n"), Ok(()));
        assert_eq!(of_latin_1(b"ALTER SCHEMA a OWNER TO \"j\xf6rg\";\n"), Err(DumpError::Encoding));
        let setting = b"ALTER DATABASE a SET search_path TO 'b\xfcro';\nCREATE TABLE a ();\n";
        assert_eq!(of_latin_1(setting), Err(DumpError::Encoding));
    }

    #[test]
    fn the_lines_of_create_and_clean_are_skipped() {
        let mut scan = DumpScan::default();
        for (line, expected) in [
            ("drop database if exists shop;", LineUse::Skip),
            ("CREATE DATABASE shop WITH TEMPLATE = template0;", LineUse::Skip),
            ("ALTER DATABASE shop OWNER TO owner;", LineUse::Skip),
            ("\\connect shop", LineUse::Skip),
            ("SET row_security = off;", LineUse::Run),
            ("ALTER TABLE ONLY public.orders DROP CONSTRAINT orders_pkey;", LineUse::Skip),
            ("DROP TABLE public.orders;", LineUse::Skip),
            ("DROP SCHEMA public;", LineUse::Skip),
            ("CREATE SCHEMA public;", LineUse::Skip),
            ("create table orders ();", LineUse::Run),
            ("ALTER TABLE orders ADD id integer;", LineUse::Run),
            ("DROP TABLE orders;", LineUse::Run),
            ("GRANT ALL ON DATABASE shop TO owner;", LineUse::Skip),
            ("DROP SCHEMA public CASCADE;", LineUse::Run),
            ("CREATE SCHEMA public;", LineUse::Run),
        ] {
            assert_eq!(scan.read_line(line), expected, "{line}");
        }
        assert_eq!(scan.check(), Ok(()));
    }

    #[test]
    fn all_missing_extensions_are_named() {
        let found = scan(
            "CREATE EXTENSION IF NOT EXISTS \"uuid-ossp\" WITH SCHEMA public;\n\
             CREATE EXTENSION IF NOT EXISTS pg_net;\nCREATE EXTENSION IF NOT EXISTS pgsodium;\n",
        );
        let missing = DumpError::Extensions("pg_net, pgsodium".to_owned());
        assert_eq!(found.check_extensions(&["uuid-ossp"].into()), Err(missing));
    }

    #[test]
    fn a_dump_of_one_schema_shows_its_extensions_by_their_names() {
        let found = scan(
            "CREATE TABLE public.vector (\n    email heroku_ext.citext,\n    tags public.hstore_like\n);\n\
             CREATE VIEW public.v AS SELECT shapes.geometry FROM public.vector;\n",
        );
        assert_eq!(found.implied_extensions(), [("citext", "heroku_ext")].into());
    }
}
