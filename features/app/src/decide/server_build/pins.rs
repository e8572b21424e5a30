//! The versions that a build asks for. A package keeps its version until the app declares another, or `--pull` is given.

use regrow_detect::{BuildPlan, Package};
use regrow_model::Digest;
use regrow_model::app::PinnedPackage;
use std::collections::BTreeMap;

pub(crate) struct Pins {
    previous: BTreeMap<String, PinnedPackage>,
    /// Those that this build has used so far.
    current: BTreeMap<String, PinnedPackage>,
    pulls: bool,
}

/// Some packages as `NAME VERSIONS`, in conda's syntax.
#[derive(Debug, PartialEq)]
pub(crate) struct PackageRequest {
    pub(crate) preferred: Vec<String>,
    pub(crate) accepted: Vec<String>,
    /// An earlier installation of `preferred` will do.
    pub(crate) may_reuse: bool,
}

impl Pins {
    pub(crate) fn new(previous: BTreeMap<String, PinnedPackage>, pulls: bool) -> Pins {
        Pins { previous, current: BTreeMap::new(), pulls }
    }

    pub(crate) fn request(&self, packages: &[Package]) -> PackageRequest {
        let with_name = |package: &Package| {
            let [preferred, accepted] = self.versions(package).map(|versions| format!("{} {versions}", package.name));
            (preferred, accepted)
        };
        let (preferred, accepted) = packages.iter().map(with_name).unzip();
        PackageRequest { preferred, accepted, may_reuse: packages.iter().all(|package| !self.is_pulled(package)) }
    }

    /// Whether the app has so far used the nodes' own programs in place of these packages.
    pub(crate) fn stays_with_nodes(&self, packages: &[Package]) -> bool {
        packages
            .iter()
            .all(|package| !self.is_pulled(package) && self.pin(package).is_some_and(|pin| pin.version.is_none()))
    }

    pub(crate) fn version(&self, package: &Package) -> Option<&str> {
        self.pin(package)?.version.as_deref()
    }

    /// `None`: the nodes' own program is used.
    pub(crate) fn set(&mut self, package: &Package, version: Option<String>) {
        let declared = package.declared.as_ref().map(|declared| declared.text.clone());
        self.current.insert(package.name.clone(), PinnedPackage { declared, version });
    }

    /// The pins of the release. They include the tools of an installation that was not repeated.
    pub(crate) fn of_plan(&self, plan: &BuildPlan) -> BTreeMap<String, PinnedPackage> {
        plan.packages().filter_map(|package| Some((package.name.clone(), self.pin(package)?.clone()))).collect()
    }

    fn versions(&self, package: &Package) -> [String; 2] {
        let Some(version) = self.version(package) else { return [package.preferred.clone(), package.accepted.clone()] };
        // The default series moves on with Regrow's releases, and the app stays in its own.
        let numbers = package
            .preferred
            .split(',')
            .next()
            .filter(|series| series.ends_with('*'))
            .map(|series| series.matches('.').count());
        let own_series =
            numbers.map(|numbers| version.split('.').take(numbers).chain(["*"]).collect::<Vec<_>>().join("."));
        let [newest, accepted] = match own_series.filter(|_| package.declared.is_none()) {
            Some(series) => [series.clone(), series],
            None => [package.preferred.clone(), package.accepted.clone()],
        };
        [if self.is_pulled(package) { newest } else { format!("=={version}") }, accepted]
    }

    fn is_pulled(&self, package: &Package) -> bool {
        self.pulls && !self.current.contains_key(&package.name)
    }

    fn pin(&self, package: &Package) -> Option<&PinnedPackage> {
        let pin = self.current.get(&package.name).or(self.previous.get(&package.name))?;
        (pin.declared.as_ref() == package.declared.as_ref().map(|declared| &declared.text)).then_some(pin)
    }
}

/// The key of a layer in a release. The node that has built a layer cannot choose it, and so cannot replace that of another architecture.
pub(crate) fn recorded_key(architecture: &str, key: Digest) -> Digest {
    Digest::of_json(&(architecture, key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use regrow_detect::Declared;

    #[test]
    fn an_app_keeps_its_first_version_when_the_default_moves_on() {
        for (declared, pulls, expected) in
            [(None, false, "python ==3.10.4"), (None, true, "python 3.10.*"), (Some("3.14"), false, "python 3.14.*")]
        {
            let first = PinnedPackage { declared: None, version: Some("3.10.4".to_owned()) };
            let package = Package {
                name: "python".to_owned(),
                declared: declared.map(|text| Declared { text: text.to_owned(), file: ".python-version".to_owned() }),
                preferred: "3.14.*".to_owned(),
                accepted: "3.14.*".to_owned(),
                program: None,
            };
            assert_eq!(
                Pins::new([("python".to_owned(), first)].into(), pulls).request(&[package]).preferred,
                [expected]
            );
        }
    }
}
