//! The programs of each engine. `manager::runtime` names the same folders.

use regrow_app::tasks::server_build::programs::{CondaEnvironment, Recipe};
use regrow_model::spec::Engine;
use std::collections::BTreeSet;

/// Patroni's libraries, and those that pgBackRest is compiled against.
const PATRONI_PACKAGES: [&str; 16] = [
    "python 3.13.*",
    "pip *",
    "setuptools *",
    "psycopg2 2.*",
    "psutil *",
    "pyyaml *",
    "urllib3 2.*",
    "dnspython *",
    "python-dateutil *",
    "bzip2 *",
    "libxml2-devel *",
    "lz4-c *",
    "openssl 3.*",
    "yaml *",
    "zlib *",
    "zstd *",
];
const COMPILER_PACKAGES: [&str; 4] = ["gcc 13.*", "meson *", "ninja *", "pkg-config *"];

pub(super) fn of(engine: Engine, versions: &BTreeSet<u32>) -> Recipe {
    let listed = Vec::from_iter(versions.iter().map(u32::to_string)).join(" and ");
    let servers = versions.iter().map(|version| server(engine, *version));
    match engine {
        Engine::Postgres => {
            let others =
                [environment("/runtime/patroni", &PATRONI_PACKAGES), environment("/tmp/tools", &COMPILER_PACKAGES)];
            Recipe {
                title: format!("PostgreSQL {listed} with Patroni and pgBackRest"),
                environments: servers.chain(others).collect(),
                script: include_str!("postgres.sh"),
            }
        }
        Engine::Valkey => Recipe { title: format!("Valkey {listed}"), environments: servers.collect(), script: "" },
    }
}

fn server(engine: Engine, version: u32) -> CondaEnvironment {
    let packages = match engine {
        Engine::Postgres => vec![format!("postgresql {version}.*"), "pgvector *".to_owned()],
        Engine::Valkey => vec![format!("valkey-server {version}.*")],
    };
    CondaEnvironment { prefix: format!("/runtime/{engine}-{version}"), packages }
}

fn environment(prefix: &str, packages: &[&str]) -> CondaEnvironment {
    CondaEnvironment { prefix: prefix.to_owned(), packages: packages.iter().map(ToString::to_string).collect() }
}
