//! The files of an app that have the secrets of production, going by their names. A copy does not get them.

/// A file with such a word in its path is made to be read by others.
const PUBLIC_WORDS: [&str; 7] = ["defaults", "dist", "example", "fixtures", "sample", "template", "test"];
const SECRET_STEMS: [&str; 5] = ["credentials", "secrets", "service-account", "service_account", "serviceAccountKey"];
const SETTINGS_ENDINGS: [&str; 5] = ["ini", "json", "toml", "yaml", "yml"];

/// A copy of an app, with its exceptions.
#[derive(Clone, Debug, Default)]
pub struct CopyFiles {
    /// Its name in `copies`.
    pub stage: String,
    /// Its `inherited_files`.
    pub inherited: Vec<String>,
}

impl CopyFiles {
    /// Whether a file of the app stays out of the copy.
    pub fn withholds(&self, path: &str) -> bool {
        has_secrets(path) && !self.may_have(path)
    }

    /// Whether a file is the copy's own, or is named for it.
    pub fn may_have(&self, path: &str) -> bool {
        let path = path.trim_start_matches("./");
        let is_inherited = |named: &String| std::path::Path::new(path).starts_with(named.trim_start_matches("./"));
        has_word(path, &self.stage) || self.inherited.iter().any(is_inherited)
    }
}

fn has_secrets(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    let (stem, ending) = name.rsplit_once('.').unwrap_or((name, ""));
    let has_variables = name.starts_with(".env") || ["env", "flaskenv"].contains(&ending);
    let has_settings = SECRET_STEMS.contains(&stem) && SETTINGS_ENDINGS.contains(&ending);
    let is_public = || PUBLIC_WORDS.iter().any(|word| has_word(path, word));
    let is_dependency = || ["node_modules", "vendor", "site-packages"].iter().any(|word| has_word(path, word));
    let is_key =
        ["key", "p12", "pfx"].contains(&ending) || ending == "pem" && (stem.contains("priv") || stem.ends_with("key"));
    (has_variables || has_settings || is_key || path.starts_with("secrets/")) && !is_public() && !is_dependency()
}

fn has_word(path: &str, word: &str) -> bool {
    let words = |text: &str| format!("-{}-", text.replace(['.', '/', '_'], "-"));
    words(path).contains(&words(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_gets_only_its_own_files_with_secrets() {
        let copy = CopyFiles { stage: "staging".to_owned(), inherited: vec!["./secrets/maps".to_owned()] };
        let withheld = ".env.production api/prod.env config/master.key config/secrets.yml secrets/db credentials.json .envrc tls/privkey.pem";
        withheld.split(' ').for_each(|path| assert!(copy.withholds(path), "{path}"));
        let given =
            ".env.staging .env.example config/credentials/staging.key secrets/maps/id src/env.js app/secrets.py ca.pem";
        given.split(' ').for_each(|path| assert!(!copy.withholds(path), "{path}"));
    }
}
