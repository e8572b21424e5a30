//! Reads a dump of PostgreSQL before it is loaded.

use std::collections::BTreeSet;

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
    is_of_pg_dump: bool,
    has_trailer: bool,
    has_statement: bool,
    changes_database: bool,
    is_in_rows: bool,
}

/// Why a dump is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DumpError {
    #[error("the dump is empty")]
    Empty,
    #[error("the dump is cut off: it lacks pg_dump's last line")]
    CutOff,
    #[error("the dump creates databases of its own: make one with `pg_dump -Fc NAME`, without --create")]
    OtherDatabases,
    #[error("the dump is compressed: unpack it with `{0}` first")]
    Compressed(&'static str),
    #[error("the dump is in UTF-16: PowerShell's `>` converts and damages it, so make it with `pg_dump --file`")]
    Utf16,
}

impl DumpFormat {
    /// The bytes that [`DumpFormat::of`] needs.
    pub(crate) const HEAD_BYTES: u64 = 512;

    /// Sources: pg_backup_archiver.c, `_discoverArchiveFormat`; RFC 1952, 2.3.1.
    pub(crate) fn of(head: &[u8]) -> Result<DumpFormat, DumpError> {
        const TAR_MARK_AT: usize = 257;
        let is_tar = head.get(TAR_MARK_AT..).is_some_and(|rest| rest.starts_with(b"ustar"));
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
        } else {
            Ok(DumpFormat::Sql)
        }
    }
}

impl DumpScan {
    pub(crate) fn read_line(&mut self, line: &str) {
        let line = line.trim_end();
        if self.is_in_rows {
            self.is_in_rows = line != "\\.";
            return;
        }
        self.is_in_rows = line.starts_with("COPY ") && line.ends_with(" FROM stdin;");
        self.is_of_pg_dump |= line == "-- PostgreSQL database dump";
        self.has_trailer |= line == "-- PostgreSQL database dump complete";
        self.has_statement |= !line.is_empty() && !line.starts_with("--");
        self.changes_database |= line.starts_with("\\connect ") || line.starts_with("\\c ");
        for (_, mark) in ROLE_MARKS.iter().filter(|(start, _)| line.starts_with(start)) {
            let named = line.split_once(mark).map(|(_, rest)| roles_at_start(rest)).unwrap_or_default();
            self.roles.extend(named.into_iter().take(ROLES_MAX.saturating_sub(self.roles.len())));
        }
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
        text.lines().for_each(|line| scan.read_line(line));
        scan
    }

    #[test]
    fn the_first_bytes_show_the_format_or_why_there_is_none() {
        for (head, expected) in [
            (&b"PGDMP\x01"[..], Ok(DumpFormat::Archive)),
            (b"\x1f\x8b\x08", Ok(DumpFormat::Gzip)),
            (b"\xef\xbb\xbf--\r\n", Ok(DumpFormat::Sql)),
            (b"\xff\xfeP\0G\0", Err(DumpError::Utf16)),
            (b"PK\x03\x04", Err(DumpError::Compressed("unzip"))),
            (b"", Err(DumpError::Empty)),
        ] {
            assert_eq!(DumpFormat::of(head), expected, "{head:?}");
        }
    }

    #[test]
    fn roles_are_found_in_statements_and_not_in_rows() {
        let found = scan(
            "ALTER TABLE public.orders OWNER TO postgres;\r\n\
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
        assert_eq!(scan("CREATE DATABASE shop;\n\\connect shop\n").check(), Err(DumpError::OtherDatabases));
    }
}
