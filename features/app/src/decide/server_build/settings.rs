//! The part of an app's spec and settings that its build gets.

use super::OutputRules;
use crate::decide::{ReadText, SourceError, SpecCache, built, files, sandbox, spec_files};
use regrow_app_planner::ReleaseInputs;
use regrow_model::Name;
use regrow_model::app::{BuildRecord, Privilege, Privileges, Tree, Variables};
use regrow_model::spec::Encoding;
use regrow_model::spec::command::expand;
use regrow_model::spec::{Builder, Engine, EnvironmentValue, Firewall, LinkVariable, Provider, Spec, inline_secret};
use std::collections::{BTreeMap, BTreeSet};

/// Stands for each service in a variable. A build must not depend on a database, but settings must still parse its URL.
const NO_SERVICE: &str = "unavailable.invalid:1";
/// The beginnings of the variables that package managers and compilers read.
const INSTALLER_PREFIXES: [&str; 12] =
    ["PIP_", "UV_", "POETRY_", "PDM_", "NPM_", "YARN_", "PNPM_", "BUN_", "BUNDLE_", "COMPOSER_", "CFLAGS", "LDFLAGS"];

pub(crate) struct BuildSettings {
    /// The app's variables, and those that all its processes have in the spec.
    pub(crate) variables: Variables,
    pub(crate) firewall: Firewall,
    pub(crate) limits: Builder,
    pub(crate) output: OutputRules,
    pub(crate) previous: BuildRecord,
}

impl BuildSettings {
    /// `allowed`: the privileges of a caller with limits.
    ///
    /// Errors: the release would be refused, so nothing is built.
    pub(crate) fn read(
        mut inputs: ReleaseInputs,
        allowed: Option<&Privileges>,
        cache: &SpecCache,
        mut tree: Tree,
        read: ReadText<'_>,
    ) -> Result<BuildSettings, SourceError> {
        files::keep_own_encrypted(&inputs.wanted, &mut tree)?;
        files::check_links(&tree)?;
        let mut resolved = spec_files::take(&mut inputs, cache, &mut tree, read)?;
        sandbox::resolve(&inputs, &mut resolved.spec, &mut tree)?;
        built::check_sandboxed(&resolved.spec)?;
        files::check_secrets(&inputs.wanted, &resolved.definitions(), &tree)?;
        let spec = resolved.spec;
        let mut engines = BTreeMap::new();
        engines.extend(inputs.settings.databases.iter().map(|(name, database)| (name, database.engine())));
        engines.extend(spec.databases.iter().map(|(name, database)| (name, database.engine)));
        let mut variables = variables_of(&inputs);
        variables.extend(common_variables(&spec));
        add_database_urls(&mut variables, &engines);
        let has = |privilege| allowed.is_none_or(|allowed| allowed.contains(&privilege));
        let firewall = Firewall {
            node_ports: spec.firewall.node_ports.iter().copied().filter(|_| has(Privilege::NodePorts)).collect(),
            metadata: spec.firewall.metadata && has(Privilege::Metadata),
            ..Firewall::default()
        };
        let output = OutputRules::of(&spec);
        Ok(BuildSettings {
            variables,
            firewall,
            limits: spec.builder,
            output,
            previous: inputs.settings.build.unwrap_or_default(),
        })
    }
}

/// The variables of an app that are not in its spec.
pub(crate) fn variables_of(inputs: &ReleaseInputs) -> Variables {
    let mut variables = inputs.settings.variables.clone().unwrap_or_default();
    variables.extend(inputs.wanted.environment().clone());
    variables
}

pub(crate) fn secrets_in(variables: &Variables) -> BTreeSet<Name> {
    let of_value = |value: &EnvironmentValue| match value {
        EnvironmentValue::Text(text) => inline_secret::all(text).into_iter().map(|(name, _)| name).collect(),
        EnvironmentValue::Secret(whole) => vec![whole.secret.clone()],
    };
    variables.values().flat_map(of_value).collect()
}

/// The value that a build gets. `None`: only an instance has one, as for `${PORT}` or a secret in a file.
pub(crate) fn filled_in(value: &EnvironmentValue, secret: impl Fn(&Name, Encoding) -> String) -> Option<String> {
    match value {
        EnvironmentValue::Secret(whole) => (!whole.as_file).then(|| secret(&whole.secret, Encoding::Plain)),
        EnvironmentValue::Text(text) => {
            let text = LinkVariable::replace(text, |_| Some(NO_SERVICE.to_owned()));
            let text = inline_secret::replace(&text, |name, encoding| secret(&name, encoding).replace('$', "$$"));
            expand(&text, |_| None).ok()
        }
    }
}

/// Whether another value of a variable installs the dependencies again.
pub(crate) fn affects_installation(variable: &str) -> bool {
    INSTALLER_PREFIXES.iter().any(|prefix| variable.to_ascii_uppercase().starts_with(prefix))
}

/// Gives each database a URL that settings can parse, and that leads nowhere.
fn add_database_urls(variables: &mut Variables, engines: &BTreeMap<&Name, Engine>) {
    for (name, engine) in engines {
        let url = match engine {
            Engine::Postgres => format!("postgresql://build:build@{NO_SERVICE}/build"),
            Engine::Valkey => format!("redis://{NO_SERVICE}"),
        };
        for value in variables.values_mut() {
            if let EnvironmentValue::Text(text) = value {
                *text = text.replace(&format!("${{database.{name}}}"), &url);
            }
        }
        variables.entry(engine.variable().to_owned()).or_insert(EnvironmentValue::Text(url));
    }
}

fn common_variables(spec: &Spec) -> Variables {
    let processes = spec.groups.values().filter(|group| group.provider == Provider::Process);
    let mut with_code = processes.filter(|group| !group.app_sandbox.as_ref().is_some_and(|app| app.is_database));
    let mut common = with_code.next().map(|group| group.environment.clone()).unwrap_or_default();
    with_code.for_each(|group| common.retain(|name, value| group.environment.get(name) == Some(value)));
    common
}
