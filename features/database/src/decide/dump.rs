//! Reads a dump of PostgreSQL before it is loaded.

use std::collections::BTreeSet;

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
    /// It has created something other than its database.
    has_objects: bool,
    is_of_pg_dump: bool,
    has_trailer: bool,
    has_statement: bool,
    changes_database: bool,
    is_in_rows: bool,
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
    #[error("the dump is cut off: it lacks pg_dump's last line")]
    CutOff,
    #[error("the dump has several databases, or a whole server: make one with `pg_dump -Fc NAME`")]
    OtherDatabases,
    #[error(
        "the dump needs extensions that Regrow does not have: {0}; if the app does not use them, dump only its schema with \
         `pg_dump -Fc --schema public`"
    )]
    Extensions(String),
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
        if self.is_for_other_server(line) {
            return LineUse::Skip;
        }
        self.is_in_rows = line.starts_with("COPY ") && line.ends_with(" FROM stdin;");
        self.is_of_pg_dump |= line == "-- PostgreSQL database dump";
        self.has_trailer |= line == "-- PostgreSQL database dump complete";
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

    /// The lines that `pg_dump --create` and `--clean` add. Nearly all come before the first object.
    fn is_for_other_server(&self, line: &str) -> bool {
        let starts_with_any = |starts: &[&str]| starts.iter().any(|start| starts_with(line, start));
        let is_whole = line.ends_with(';');
        let is_grant = starts_with_any(&["GRANT ", "REVOKE "]) && line.contains(" ON DATABASE ");
        if self.has_objects {
            return is_whole && is_grant;
        }
        // The one schema that an empty database has.
        let drops = starts_with(line, "DROP ") && !line.ends_with(" public;") && !line.ends_with(" public CASCADE;");
        let creates = starts_with_any(&["CREATE DATABASE ", "COMMENT ON DATABASE "]);
        let alters = starts_with_any(&["ALTER DATABASE ", "ALTER TABLE "]);
        is_connect(line) || is_whole && (is_grant || drops || creates || alters)
    }

    /// `available`: the extensions of the server.
    pub(crate) fn check_extensions(&self, available: &BTreeSet<&str>) -> Result<(), DumpError> {
        let missing =
            Vec::from_iter(self.extensions.iter().map(String::as_str).filter(|name| !available.contains(name)));
        if missing.is_empty() { Ok(()) } else { Err(DumpError::Extensions(missing.join(", "))) }
    }

    pub(crate) fn check(&self) -> Result<(), DumpError> {
        if self.changes_database {
            Err(DumpError::OtherDatabases)
        } else if self.is_of_pg_dump && !self.has_trailer {
            Err(DumpError::CutOff)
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
        None => text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len()),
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
        assert_eq!(scan(&format!("{head}-- PostgreSQL database dump complete\n")).check(), Ok(()));
        assert_eq!(scan(head).check(), Err(DumpError::CutOff));
        assert_eq!(scan("-- nothing\n\n").check(), Err(DumpError::Empty));
        assert_eq!(
            scan("\\connect shop\nCREATE TABLE a ();\n\\connect blog\n").check(),
            Err(DumpError::OtherDatabases)
        );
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
            ("DROP SCHEMA public;", LineUse::Run),
            ("create table orders ();", LineUse::Run),
            ("ALTER TABLE orders ADD id integer;", LineUse::Run),
            ("DROP TABLE orders;", LineUse::Run),
            ("GRANT ALL ON DATABASE shop TO owner;", LineUse::Skip),
        ] {
            assert_eq!(scan.read_line(line), expected, "{line}");
        }
        assert_eq!(scan.check(), Ok(()));
    }

    #[test]
    fn all_missing_extensions_are_named() {
        let found = scan(
            "CREATE EXTENSION IF NOT EXISTS \"uuid-ossp\" WITH SCHEMA public;\n\
             CREATE EXTENSION IF NOT EXISTS postgis;\nCREATE EXTENSION IF NOT EXISTS pgsodium;\n",
        );
        let missing = DumpError::Extensions("pgsodium, postgis".to_owned());
        assert_eq!(found.check_extensions(&["uuid-ossp"].into()), Err(missing));
    }
}
