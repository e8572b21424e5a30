//! The units, settings and scripts that both formats have.

use crate::app::{App, Staged};
use crate::error::Result;
use crate::tree;
use regrow_text::shell::quoted;
use std::path::Path;

pub(super) const UNITS: &str = "usr/lib/systemd/system";

/// `APP.service` starts and stops an `APP-TYPE.service` for each type of process.
pub(super) fn add_files(app: &App, root: &Path) -> Result<()> {
    let App { name, user, .. } = app;
    let mut wanted = String::new();
    for process in app.processes.iter().filter(|process| process.is_service()).map(|process| &process.name) {
        let unit = format!(
            "[Unit]\nDescription={name}: {process}\nPartOf={name}.service\nAfter=network.target\nStartLimitIntervalSec=0\n\n\
             [Service]\nUser={user}\nExecStart=/usr/bin/{name} run {process}\nSyslogIdentifier={name}-{process}\n\
             Restart=always\nRestartSec=2\nNoNewPrivileges=yes\n\n[Install]\nWantedBy=multi-user.target\n"
        );
        tree::write(root, &format!("{UNITS}/{name}-{process}.service"), &unit, false)?;
        wanted += &format!("Wants={name}-{process}.service\n");
    }
    let unit = format!(
        "[Unit]\nDescription={name}\n{wanted}\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n\n\
         [Install]\nWantedBy=multi-user.target\n"
    );
    tree::write(root, &format!("{UNITS}/{name}.service"), &unit, false)?;
    let settings = format!(
        "# Environment variables of {name}, in the syntax of a shell. The files in /etc/{name}/conf.d take precedence.\n\n\
         # The port of the first process type. Each further type gets 100 more.\n#PORT=6000\n"
    );
    tree::write(root, &format!("etc/default/{name}"), &settings, false)
}

/// The functions `prepare`, `set_up`, `restart` and `stop` for the scripts of a package. `checks_user`: it must be a new one.
pub(super) fn functions(app: &App, staged: &Staged, checks_user: bool) -> String {
    let folders = String::from_iter(staged.writable.iter().map(|it| format!(" {}", quoted(&it.to_string_lossy()))));
    let prepare = if checks_user { "check_user" } else { ":" };
    let own = format!("prepare() {{ {prepare}; }}\nset_up() {{ configure; open_folders{folders}; }}\n");
    let services = app.processes.iter().filter(|process| process.is_service());
    let units: String = services.map(|process| format!(" {}-{}.service", app.name, process.name)).collect();
    let (_, functions) = include_str!("functions.sh").split_once("\n\n").unwrap_or_default();
    format!("app={0}\nuser={1}\nunits='{0}.service{units}'\n\n{functions}\n{own}\n", app.name, app.user)
}
