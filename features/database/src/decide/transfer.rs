//! A program with which Patroni brings a member's data up to date from the primary.

use regrow_model::InstanceId;
use std::collections::BTreeMap;

const PROGRAMS: [&str; 2] = ["pg_rewind", "pg_basebackup"];

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Transfer {
    pub(crate) program: &'static str,
    /// The address of the server that it reads from.
    source: String,
}

impl Transfer {
    /// `command_line`: the arguments of a process, each ended by a zero byte. One of them is a connection string of libpq.
    pub(crate) fn of(command_line: &str) -> Option<Transfer> {
        let (path, arguments) = command_line.split_once('\0')?;
        let program = PROGRAMS.into_iter().find(|program| path.rsplit('/').next() == Some(program))?;
        let source = arguments.split(['\0', ' ']).find_map(|word| word.strip_prefix("host="))?;
        Some(Transfer { program, source: source.to_owned() })
    }

    /// The member that it reads from, if another one has become the primary. `members` has the address of each.
    pub(crate) fn former_primary<'a>(
        &self,
        members: &'a BTreeMap<InstanceId, String>,
        primary: &InstanceId,
    ) -> Option<&'a InstanceId> {
        if members.get(primary) == Some(&self.source) {
            return None;
        }
        members.iter().find(|(_, address)| **address == self.source).map(|(member, _)| member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_line_shows_the_program_and_its_source() {
        let rewind = "/runtime/bin/pg_rewind\0-D\0/data\0--source-server\0dbname=postgres host=fd00::2 port=15432\0";
        let copy = "/runtime/bin/pg_basebackup\0--pgdata=/data\0--dbname=user=regrow host=10.0.0.2 port=15432\0";
        assert_eq!(Transfer::of(rewind), Some(Transfer { program: "pg_rewind", source: "fd00::2".to_owned() }));
        assert_eq!(Transfer::of(copy), Some(Transfer { program: "pg_basebackup", source: "10.0.0.2".to_owned() }));
        for other in ["/runtime/bin/psql\0host=10.0.0.2\0", "/runtime/bin/pg_rewind\0--help\0", ""] {
            assert_eq!(Transfer::of(other), None, "{other:?}");
        }
    }

    #[test]
    fn only_a_known_member_other_than_the_primary_is_a_former_one() {
        let [old, new]: [InstanceId; 2] = ["db-0", "db-1"].map(|name| name.parse().expect("an instance"));
        let members = BTreeMap::from([(old.clone(), "10.0.0.2".to_owned()), (new.clone(), "10.0.0.3".to_owned())]);
        let former_primary =
            |source: &str| Transfer { program: "pg_rewind", source: source.to_owned() }.former_primary(&members, &new);
        assert_eq!(["10.0.0.2", "10.0.0.3", "10.0.0.9"].map(former_primary), [Some(&old), None, None]);
    }
}
