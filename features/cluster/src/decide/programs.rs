//! Chooses where a machine gets etcd and HAProxy from: its system, or the release of Regrow.
//!
//! The system comes first, because it brings security updates by itself.

use regrow_model::programs::{OLDEST_ETCD, OLDEST_HAPROXY, ProgramVersion};
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Program {
    Etcd,
    Haproxy,
}

/// The version of a program that a machine has, or that its package manager would install.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum SystemVersion {
    Known(ProgramVersion),
    /// There is no such package.
    Absent,
    /// The package manager cannot tell, as when its mirror is down.
    Unknown,
}

/// The versions of one program that one machine can get.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AvailableVersions {
    pub(crate) system: SystemVersion,
    pub(crate) release: Option<ProgramVersion>,
}

/// The versions that will do.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Requirement {
    AtLeast(ProgramVersion),
    /// The oldest version works, but has a fault that all later ones lack.
    BetterThan(ProgramVersion),
    /// For a member that joins a store whose members run this version.
    Joins(ProgramVersion),
    /// For one of the first members of a store, the newest of which has this version.
    Founds(ProgramVersion),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Source {
    System,
    Release,
}

/// A machine can get no suitable version of a program.
#[derive(Debug, PartialEq)]
pub(crate) struct Unsuitable {
    program: Program,
    system: SystemVersion,
    requirement: Requirement,
}

impl Program {
    pub(crate) const ALL: [Program; 2] = [Program::Etcd, Program::Haproxy];

    /// The name of its file.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Program::Etcd => "etcd",
            Program::Haproxy => "haproxy",
        }
    }

    pub(crate) fn oldest(self) -> Requirement {
        match self {
            Program::Etcd => Requirement::AtLeast(OLDEST_ETCD),
            // With it, a response that its server cuts off looks complete over HTTP/2.
            Program::Haproxy => Requirement::BetterThan(OLDEST_HAPROXY),
        }
    }
}

impl Requirement {
    /// The requirement for the first members of a store. `existing`: the etcd of a node that the cluster has already.
    pub(crate) fn of_founders(founders: &[AvailableVersions], existing: Option<ProgramVersion>) -> Requirement {
        let on_its_own =
            |offers: &AvailableVersions| match choose(Program::Etcd, *offers, Program::Etcd.oldest()).ok()? {
                Source::System => offers.system.known(),
                Source::Release => offers.release,
            };
        let newest = founders.iter().filter_map(on_its_own).chain(existing).max();
        newest.filter(|newest| *newest >= OLDEST_ETCD).map_or(Program::Etcd.oldest(), Requirement::Founds)
    }

    fn allows(self, version: ProgramVersion) -> bool {
        match self {
            Requirement::AtLeast(oldest) | Requirement::BetterThan(oldest) => version >= oldest,
            Requirement::Joins(store) => version.can_follow_etcd(store),
            // The store then runs as the older version, until its last member with that is replaced.
            Requirement::Founds(newest) => version >= OLDEST_ETCD && newest.can_follow_etcd(version),
        }
    }

    pub(crate) fn is_best(self, version: ProgramVersion) -> bool {
        match self {
            Requirement::AtLeast(_) => self.allows(version),
            Requirement::BetterThan(oldest) => version > oldest,
            Requirement::Joins(same) | Requirement::Founds(same) => version == same,
        }
    }
}

impl SystemVersion {
    pub(crate) fn known(self) -> Option<ProgramVersion> {
        match self {
            SystemVersion::Known(version) => Some(version),
            SystemVersion::Absent | SystemVersion::Unknown => None,
        }
    }
}

pub(crate) fn choose(
    program: Program,
    offers: AvailableVersions,
    requirement: Requirement,
) -> Result<Source, Unsuitable> {
    let candidates = [(Source::System, offers.system.known()), (Source::Release, offers.release)];
    let first = |fits: fn(Requirement, ProgramVersion) -> bool| {
        candidates.iter().find(|(_, version)| version.is_some_and(|version| fits(requirement, version)))
    };
    match first(Requirement::is_best).or_else(|| first(Requirement::allows)) {
        Some((source, _)) => Ok(*source),
        // The installation will say what is wrong.
        None if offers.system == SystemVersion::Unknown => Ok(Source::System),
        None => Err(Unsuitable { program, system: offers.system, requirement }),
    }
}

impl fmt::Display for Unsuitable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.program.as_str();
        match self.system.known() {
            Some(version) => write!(f, "its system has {name} {version}")?,
            None => write!(f, "its system has no package of {name}")?,
        }
        match self.requirement {
            Requirement::AtLeast(oldest) | Requirement::BetterThan(oldest) => {
                write!(f, ", and a node needs {oldest} or later")
            }
            Requirement::Joins(store) => write!(f, ", and the store's members run {store}"),
            Requirement::Founds(newest) => write!(f, ", and another control node has {newest}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(text: &str) -> ProgramVersion {
        ProgramVersion::find(text).expect(text)
    }

    fn offers(system: &str, release: &str) -> AvailableVersions {
        let system = match system {
            "absent" => SystemVersion::Absent,
            "unknown" => SystemVersion::Unknown,
            known => SystemVersion::Known(version(known)),
        };
        AvailableVersions { system, release: ProgramVersion::find(release) }
    }

    #[test]
    fn sources() {
        let (joins, founds) = (Requirement::Joins(version("3.5")), Requirement::Founds(version("3.5")));
        for (system, release, requirement, expected) in [
            ("3.4", "3.5", Program::Etcd.oldest(), Ok(Source::System)),
            ("3.3", "3.5", Program::Etcd.oldest(), Ok(Source::Release)),
            ("2.6", "3.0", Program::Haproxy.oldest(), Ok(Source::Release)),
            ("2.6", "", Program::Haproxy.oldest(), Ok(Source::System)),
            ("2.8", "3.0", Program::Haproxy.oldest(), Ok(Source::System)),
            ("absent", "3.5", Program::Etcd.oldest(), Ok(Source::Release)),
            ("unknown", "3.5", Program::Etcd.oldest(), Ok(Source::Release)),
            ("unknown", "", joins, Ok(Source::System)),
            ("3.6", "", joins, Err("its system has etcd 3.6, and the store's members run 3.5")),
            ("3.5", "", Requirement::Joins(version("3.4")), Ok(Source::System)),
            ("3.6", "3.5", joins, Ok(Source::Release)),
            ("3.4", "3.5", founds, Ok(Source::Release)),
            ("3.4", "", founds, Ok(Source::System)),
            ("3.4", "", joins, Err("its system has etcd 3.4, and the store's members run 3.5")),
            (
                "3.3",
                "",
                Requirement::Founds(version("3.4")),
                Err("its system has etcd 3.3, and another control node has 3.4"),
            ),
            (
                "absent",
                "",
                Program::Etcd.oldest(),
                Err("its system has no package of etcd, and a node needs 3.4 or later"),
            ),
        ] {
            let chosen = choose(Program::Etcd, offers(system, release), requirement).map_err(|why| why.to_string());
            assert_eq!(chosen, expected.map_err(str::to_owned), "{system} {release} {requirement:?}");
        }
    }

    #[test]
    fn the_first_members_get_the_newest_version_that_one_of_them_needs() {
        let of = |systems: &[&str]| {
            Requirement::of_founders(&Vec::from_iter(systems.iter().map(|system| offers(system, "3.5"))), None)
        };
        assert_eq!(of(&["3.4", "3.4"]), Requirement::Founds(version("3.4")));
        assert_eq!(of(&["3.4", "absent"]), Requirement::Founds(version("3.5")));
        assert_eq!(Requirement::of_founders(&[offers("3.3", "")], None), Program::Etcd.oldest());
    }
}
