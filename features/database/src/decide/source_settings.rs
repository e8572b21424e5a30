//! The settings of an imported database that decide the results of the app's queries.

use postgres_protocol::escape::escape_literal;
use regrow_model::database::APP_ROLE;
use std::collections::BTreeMap;

pub(crate) const SEARCH_PATH: &str = "search_path";
pub(crate) const TIME_ZONE: &str = "timezone";
/// All others tune the old server, or restrict it, as `default_transaction_read_only` does during a move.
pub(crate) const KEPT: [&str; 11] = [
    SEARCH_PATH,
    TIME_ZONE,
    "bytea_output",
    "datestyle",
    "default_text_search_config",
    "default_transaction_isolation",
    "extra_float_digits",
    "intervalstyle",
    "standard_conforming_strings",
    "transform_null_equals",
    "xmloption",
];

/// One line of a dump, or one value of a running source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SourceSetting {
    /// It applies only to this role, as that is written in SQL.
    pub(crate) role: Option<String>,
    /// In lower case.
    pub(crate) name: String,
    /// As SQL.
    pub(crate) value: String,
}

/// By name, each value as SQL.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct KeptSettings(BTreeMap<String, String>);

impl SourceSetting {
    /// From pg_dump's `ALTER DATABASE … SET` or `ALTER ROLE … IN DATABASE … SET`.
    pub(crate) fn of(line: &str) -> Option<SourceSetting> {
        let (subject, assignment) = line.strip_suffix(';')?.split_once(" SET ")?;
        let role = match subject.strip_prefix("ALTER ROLE ") {
            Some(rest) => Some(rest.split_once(" IN DATABASE ")?.0.to_owned()),
            None => subject.strip_prefix("ALTER DATABASE ").map(|_| None)?,
        };
        let (name, value) = assignment.split_once(" TO ")?;
        Some(SourceSetting { role, name: name.replace('"', "").to_lowercase(), value: value.to_owned() })
    }

    /// A name with a dot is the app's own, or an extension's.
    fn is_kept(&self) -> bool {
        KEPT.contains(&self.name.as_str()) || self.name.contains('.')
    }
}

impl KeptSettings {
    /// Each of these three overrides what was added before.
    pub(crate) fn add_of_database(&mut self, all: &[SourceSetting]) -> &mut KeptSettings {
        self.add(all.iter().filter(|setting| setting.role.is_none()))
    }

    pub(crate) fn add_of_role(&mut self, all: &[SourceSetting], role: &str) -> &mut KeptSettings {
        self.add(all.iter().filter(|setting| setting.role.as_deref().is_some_and(|own| own.trim_matches('"') == role)))
    }

    pub(crate) fn add_of_session(&mut self, values: BTreeMap<String, String>) -> &mut KeptSettings {
        self.0.extend(values);
        self
    }

    /// For a dump without a `search_path`. Hosted servers keep extensions in a schema that they put on each path.
    pub(crate) fn reach_extensions(&mut self, quoted_schemas: &[String]) {
        if !quoted_schemas.is_empty() {
            let path = format!("\"$user\", public, {}", quoted_schemas.join(", "));
            self.0.entry(SEARCH_PATH.to_owned()).or_insert(path);
        }
    }

    /// For a dump with a schema that has the name of the app's old role. `"$user"` means another schema here.
    pub(crate) fn reach_own_schema(&mut self, role: &str) {
        let path = self.0.entry(SEARCH_PATH.to_owned()).or_insert_with(|| "'$user', public".to_owned());
        let schema = escape_literal(role);
        *path = path.replace("'$user'", &schema).replace("\"$user\"", &schema);
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub(crate) fn statements(&self) -> String {
        let set = |(name, value): (&String, &String)| format!("alter database {APP_ROLE} set \"{name}\" to {value};\n");
        self.0.iter().map(set).collect()
    }

    fn add<'a>(&mut self, settings: impl Iterator<Item = &'a SourceSetting>) -> &mut KeptSettings {
        let kept = settings.filter(|setting| setting.is_kept());
        self.0.extend(kept.map(|setting| (setting.name.clone(), setting.value.clone())));
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_schema_of_the_old_role_stays_on_the_path() {
        for (extensions, path) in [(&[][..], "'web', public"), (&["ext".to_owned()], "'web', public, ext")] {
            let mut kept = KeptSettings::default();
            kept.reach_extensions(extensions);
            kept.reach_own_schema("web");
            assert_eq!(kept.0[SEARCH_PATH], path);
        }
    }

    #[test]
    fn the_app_keeps_the_settings_of_its_database_and_of_its_role() {
        let lines = [
            "ALTER DATABASE shop OWNER TO owner;",
            r#"ALTER DATABASE shop SET "TimeZone" TO 'Europe/Berlin';"#,
            "ALTER DATABASE shop SET default_transaction_read_only TO 'on';",
            "ALTER ROLE web IN DATABASE shop SET search_path TO 'sales', 'public';",
            "ALTER ROLE other IN DATABASE shop SET \"TimeZone\" TO 'UTC';",
            "ALTER DATABASE shop SET search_path TO 'public';",
            r#"ALTER DATABASE shop SET "app.tenant" TO '0';"#,
        ];
        let all = Vec::from_iter(lines.into_iter().filter_map(SourceSetting::of));
        let mut kept = KeptSettings::default();
        kept.add_of_database(&all).add_of_role(&all, "web");
        kept.reach_extensions(&["heroku_ext".to_owned()]);
        let expected = r#"alter database app set "app.tenant" to '0';
alter database app set "search_path" to 'sales', 'public';
alter database app set "timezone" to 'Europe/Berlin';
"#;
        assert_eq!(kept.statements(), expected);
    }
}
