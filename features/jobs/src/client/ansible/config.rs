//! Where Ansible looks for callback plugins, as its user has it: a variable of ours would take the place of that.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The variable that says it; it goes before the configuration.
pub(super) const CALLBACKS: &str = "ANSIBLE_CALLBACK_PLUGINS";

/// Folders with a colon between them: those of the variable, else of the configuration, else Ansible's own.
///
/// `directory`: where Ansible starts. Source: Ansible, "Configuration settings", `DEFAULT_CALLBACK_PLUGIN_PATH`.
pub(super) fn callbacks(environment: &BTreeMap<String, String>, directory: &Path) -> String {
    if let Some(set) = environment.get(CALLBACKS) {
        return set.clone();
    }
    let configured = file(environment, directory).and_then(|file| {
        let set = value(&regrow_text::read(&file).ok()?, "defaults", "callback_plugins")?;
        let folder = file.parent()?.to_owned();
        Some(set.split(':').map(|path| absolute(path.trim(), &folder)).collect::<Vec<_>>().join(":"))
    });
    configured.unwrap_or_else(|| {
        let home = environment.get("ANSIBLE_HOME").map_or("~/.ansible", String::as_str);
        format!("{home}/plugins/callback:/usr/share/ansible/plugins/callback")
    })
}

/// Ansible itself reads `~`, variables and `{{CWD}}` in the variable too; only what a path is relative to differs.
fn absolute(path: &str, folder: &Path) -> String {
    if path.starts_with(['/', '~', '$']) || path.contains("{{") {
        return path.to_owned();
    }
    folder.join(path).display().to_string()
}

/// The configuration that Ansible finds first.
fn file(environment: &BTreeMap<String, String>, directory: &Path) -> Option<PathBuf> {
    let home = environment.get("HOME").map(PathBuf::from);
    let named = environment.get("ANSIBLE_CONFIG").map(|path| {
        let path = match (path.strip_prefix("~/"), &home) {
            (Some(rest), Some(home)) => home.join(rest),
            _ => directory.join(path),
        };
        if path.is_dir() { path.join("ansible.cfg") } else { path }
    });
    // A folder that everybody may write to is passed over.
    let is_private = |folder: &Path| folder.metadata().is_ok_and(|found| found.permissions().mode() & 0o002 == 0);
    let own = is_private(directory).then(|| directory.join("ansible.cfg"));
    let users = home.map(|home| home.join(".ansible.cfg"));
    let all = [named, own, users, Some("/etc/ansible/ansible.cfg".into())];
    all.into_iter().flatten().find(|path| std::fs::File::open(path).is_ok())
}

/// A value of an INI file, as Python's `configparser` reads it: with lines that go on by their indent.
fn value(text: &str, section: &str, key: &str) -> Option<String> {
    let mut inside = false;
    let mut found: Option<String> = None;
    let mut goes_on = false;
    for line in text.lines() {
        if line.trim_start().starts_with(['#', ';']) {
            continue;
        }
        let line = line.split(" ;").next().unwrap_or_default().trim_end();
        if goes_on && line.starts_with(char::is_whitespace) && !line.trim().is_empty() {
            found.get_or_insert_default().push_str(line.trim());
            continue;
        }
        goes_on = false;
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.split(']').next()) {
            inside = name == section;
        } else if inside
            && let Some((name, value)) = line.split_once(['=', ':'])
            && name.trim().eq_ignore_ascii_case(key)
        {
            found = Some(value.trim().to_owned());
            goes_on = true;
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows which folders count: those of the variable, of the first configuration that there is, or Ansible's own.
    #[test]
    fn folders() {
        let place = tempfile::tempdir().expect("a folder");
        let (root, home) = (place.path().join("root"), place.path().join("home"));
        std::fs::create_dir_all(&root).expect("a folder");
        std::fs::create_dir_all(&home).expect("a folder");
        let mut environment = BTreeMap::from([("HOME".to_owned(), home.display().to_string())]);
        std::fs::write(home.join(".ansible.cfg"), "[defaults]\nforks = 3\n").expect("written");
        let own = "~/.ansible/plugins/callback:/usr/share/ansible/plugins/callback";
        assert_eq!(callbacks(&environment, &root), own);
        let config = "# callback_plugins = /no\r\n[ssh_connection]\r\ncallback_plugins = /no\r\n[defaults]\r\nCallback_Plugins: plugins/out:~/mine: ; ours\r\n  /srv/all\r\nforks = 5\r\n";
        std::fs::write(root.join("ansible.cfg"), config).expect("written");
        assert_eq!(callbacks(&environment, &root), format!("{}/plugins/out:~/mine:/srv/all", root.display()));
        std::fs::write(place.path().join("other.cfg"), "[defaults]\ncallback_plugins=/other\n").expect("written");
        environment.insert("ANSIBLE_CONFIG".to_owned(), "../other.cfg".to_owned());
        assert_eq!(callbacks(&environment, &root), "/other");
        environment.insert(CALLBACKS.to_owned(), "/variable".to_owned());
        assert_eq!(callbacks(&environment, &root), "/variable");
    }
}
