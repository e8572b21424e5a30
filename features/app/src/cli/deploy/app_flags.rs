//! The flags that say which app is built, and where.

use clap::Args;
use regrow_client::exit::Failure;
use regrow_model::spec::BuildPlace;
use regrow_model::{Domain, Name};
use std::path::PathBuf;
use std::str::FromStr;

#[derive(Args, Default, PartialEq)]
pub(super) struct AppFlags {
    /// The app's folder. Default: this one
    #[arg(long, short = 'C', value_name = "DIR")]
    pub(super) folder: Option<PathBuf>,
    /// The file in it that describes the app: a spec, Procfile, Dockerfile, or a Compose file with `compose` in its name. Further Compose files override the first
    #[arg(long, short, value_name = "FILE")]
    pub(super) file: Vec<String>,
    /// Without regrow.yaml, the app's name. Default: that of its folder
    #[arg(long, visible_alias = "app", value_name = "NAME")]
    pub(super) name: Option<Name>,
    /// Deploy a copy with its own names, data and secrets, which all begin with NAME
    #[arg(long = "as", value_name = "NAME")]
    pub(super) copy: Option<Name>,
    /// The domain of a copy, or of an app without regrow.yaml; can be repeated. For a Compose file also SERVICE=DOMAIN. Default: the ones that it has
    #[arg(long, value_name = "DOMAIN")]
    pub(super) domain: Vec<DomainFlag>,
    /// For a Compose file: whether its services run on any node, or all on one. A service that moves loses the data that is in none of its `volumes`. Default: as it is; a new app is spread if the cluster has a private network
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    pub(super) spread: Option<bool>,
    /// For a Compose file: also run the services of this profile; can be repeated. Default: COMPOSE_PROFILES, and those that run
    #[arg(long, value_name = "NAME")]
    pub(super) profile: Vec<String>,
    /// Where the app is built: `server` or `local`. Default: `server`, unless a process has no sandbox
    #[arg(long, value_name = "PLACE")]
    pub(super) build: Option<BuildPlace>,
    /// Do not install dependencies
    #[arg(long)]
    pub(super) no_install: bool,
    /// Ship this folder with a bin/, such as a pinned Python, and use it instead of the nodes' interpreter
    #[arg(long, value_name = "DIR")]
    pub(super) runtime: Option<PathBuf>,
}

/// `DOMAIN`, or `SERVICE=DOMAIN`.
#[derive(Clone, PartialEq)]
pub(super) struct DomainFlag {
    pub(super) service: Option<String>,
    pub(super) domain: Domain,
}

impl AppFlags {
    /// Those of all services.
    pub(super) fn domains(&self) -> Vec<Domain> {
        self.domain.iter().map(|flag| flag.domain.clone()).collect()
    }

    /// The first of the given flags that needs a Compose file.
    pub(super) fn only_for_compose(&self) -> Option<&'static str> {
        let flags = [
            (self.spread.is_some(), "`--spread` is for Compose files; a spec has `placement`"),
            (!self.profile.is_empty(), "`--profile` is for Compose files"),
            (self.file.len() > 1, "several `--file` are for Compose files"),
            (self.domain.iter().any(|flag| flag.service.is_some()), "`--domain SERVICE=DOMAIN` is for Compose files"),
        ];
        flags.into_iter().find_map(|(is_given, message)| is_given.then_some(message))
    }

    /// A name of the app as its copy has it.
    pub(super) fn prefixed(&self, name: &Name) -> Result<Name, Failure> {
        let prefix = self.copy.as_ref().map(|copy| format!("{copy}-")).unwrap_or_default();
        Name::shortened(&format!("{prefix}{name}")).map_err(Failure::usage)
    }
}

impl FromStr for DomainFlag {
    type Err = <Domain as FromStr>::Err;

    fn from_str(text: &str) -> Result<DomainFlag, Self::Err> {
        let (service, domain) = text.split_once('=').map_or((None, text), |(service, domain)| (Some(service), domain));
        Ok(DomainFlag { service: service.map(str::to_owned), domain: domain.parse()? })
    }
}
