//! The buttons of an app's page. A viewer gets only those that the API would let them use.

use crate::api::viewer::Viewer;
use crate::api::views::app::{PATH, Tab};
use crate::api::widgets::url;
use axum::http::Method;
use maud::{Html, html};
use regrow_app_planner::DeployDetails;
use regrow_model::Name;
use regrow_shell::frame::SHELLS;

/// The action of a button.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::api) enum Verb {
    Scale,
    Restart,
    RollBack,
    Retry,
    Promote,
    Abort,
    Pause,
    Resume,
    SetVariable,
    UnsetVariable,
    ShowVariables,
    AddDomain,
    RemoveDomain,
    Rename,
    Remove,
    Shell,
    AddPostgres,
    AddValkey,
    RemoveDatabase,
    Rotate,
    Update,
    Upgrade,
    DatabaseShell,
    Export,
    Import,
    Switchover,
    RestoreDatabase,
    Undo,
    Prune,
    BackUp,
    Verify,
    RestoreBackup,
}

/// The buttons for one viewer of one app.
#[derive(Clone, Copy)]
pub(in crate::api) struct Buttons<'a> {
    pub(in crate::api) viewer: &'a Viewer,
    pub(in crate::api) app: &'a DeployDetails,
}

/// The names and values of the fields in a button's URL.
type Given<'a> = &'a [(&'a str, &'a str)];

struct Button {
    verb: Verb,
    /// In the URL.
    key: &'static str,
    label: &'static str,
    route: Route,
    /// The tab that shows its result.
    tab: Tab,
}

/// The API that a button calls, with the last part of the path.
enum Route {
    App(&'static str),
    Deploy(&'static str),
    Backups(&'static str),
    Shell,
}

#[rustfmt::skip]
static BUTTONS: [Button; 32] = [
    Button { verb: Verb::Scale, key: "scale", label: "Scale", route: Route::App("scale"), tab: Tab::Overview },
    Button { verb: Verb::Restart, key: "restart", label: "Restart", route: Route::App("restart"), tab: Tab::Overview },
    Button { verb: Verb::RollBack, key: "rollback", label: "Roll back", route: Route::Deploy("back"), tab: Tab::Releases },
    Button { verb: Verb::Retry, key: "retry", label: "Retry", route: Route::Deploy("retry"), tab: Tab::Releases },
    Button { verb: Verb::Promote, key: "promote", label: "Promote", route: Route::Deploy("promote"), tab: Tab::Releases },
    Button { verb: Verb::Abort, key: "abort", label: "Abort", route: Route::Deploy("abort"), tab: Tab::Releases },
    Button { verb: Verb::Pause, key: "pause", label: "Pause", route: Route::Deploy("pause"), tab: Tab::Releases },
    Button { verb: Verb::Resume, key: "resume", label: "Resume", route: Route::Deploy("resume"), tab: Tab::Releases },
    Button { verb: Verb::SetVariable, key: "set", label: "Set", route: Route::App("changes"), tab: Tab::Settings },
    Button { verb: Verb::UnsetVariable, key: "unset", label: "Unset", route: Route::App("changes"), tab: Tab::Settings },
    Button { verb: Verb::ShowVariables, key: "show-variables", label: "Show values", route: Route::App("variables"), tab: Tab::Settings },
    Button { verb: Verb::AddDomain, key: "add-domain", label: "Add domain", route: Route::App("changes"), tab: Tab::Settings },
    Button { verb: Verb::RemoveDomain, key: "remove-domain", label: "Remove", route: Route::App("changes"), tab: Tab::Settings },
    Button { verb: Verb::Rename, key: "rename", label: "Rename", route: Route::App("rename"), tab: Tab::Settings },
    Button { verb: Verb::Remove, key: "remove", label: "Remove the app", route: Route::App("remove"), tab: Tab::Settings },
    Button { verb: Verb::Shell, key: "shell", label: "Open a shell", route: Route::Shell, tab: Tab::Terminal },
    Button { verb: Verb::AddPostgres, key: "add-postgres", label: "Add PostgreSQL", route: Route::App("changes"), tab: Tab::Data },
    Button { verb: Verb::AddValkey, key: "add-valkey", label: "Add Valkey", route: Route::App("changes"), tab: Tab::Data },
    Button { verb: Verb::RemoveDatabase, key: "remove-database", label: "Remove", route: Route::App("changes"), tab: Tab::Data },
    Button { verb: Verb::Rotate, key: "rotate", label: "Rotate password", route: Route::App("changes"), tab: Tab::Data },
    Button { verb: Verb::Update, key: "update", label: "Update", route: Route::App("changes"), tab: Tab::Data },
    Button { verb: Verb::Upgrade, key: "upgrade", label: "Upgrade", route: Route::App("changes"), tab: Tab::Data },
    Button { verb: Verb::DatabaseShell, key: "database-shell", label: "Shell", route: Route::Shell, tab: Tab::Data },
    Button { verb: Verb::Export, key: "export", label: "Export", route: Route::Shell, tab: Tab::Data },
    Button { verb: Verb::Import, key: "import", label: "Import", route: Route::Shell, tab: Tab::Data },
    Button { verb: Verb::Switchover, key: "switchover", label: "Switch over", route: Route::Shell, tab: Tab::Data },
    Button { verb: Verb::RestoreDatabase, key: "restore-database", label: "Restore", route: Route::Shell, tab: Tab::Data },
    Button { verb: Verb::Undo, key: "undo", label: "Undo the last switch", route: Route::Shell, tab: Tab::Data },
    Button { verb: Verb::Prune, key: "prune", label: "Delete earlier data", route: Route::Shell, tab: Tab::Data },
    Button { verb: Verb::BackUp, key: "backup", label: "Back up now", route: Route::Backups("take"), tab: Tab::Data },
    Button { verb: Verb::Verify, key: "verify", label: "Verify", route: Route::Backups("verify"), tab: Tab::Data },
    Button { verb: Verb::RestoreBackup, key: "restore", label: "Restore", route: Route::Backups("restore"), tab: Tab::Data },
];

impl Verb {
    pub(super) fn with_key(key: &str) -> Option<Verb> {
        BUTTONS.iter().find(|button| button.key == key).map(|button| button.verb)
    }

    pub(super) fn tab(self) -> Tab {
        self.button().tab
    }

    pub(super) fn route(self, app: &Name) -> String {
        match self.button().route {
            Route::App(verb) => format!("/api/apps/{app}/{verb}"),
            Route::Deploy(verb) => format!("/api/deploys/{app}/{verb}"),
            Route::Backups(verb) => format!("/api/backups/{verb}"),
            Route::Shell => SHELLS.to_owned(),
        }
    }

    fn button(self) -> &'static Button {
        BUTTONS.iter().find(|button| button.verb == self).expect("each verb has a button")
    }
}

impl Buttons<'_> {
    pub(in crate::api) fn allows(self, verb: Verb) -> bool {
        let caller = self.viewer.context.caller();
        let id = &self.app.status.name;
        // The routes of backups and shells admit the deployer of any app, and then check the app.
        let only_views = !caller.apps().is_empty() && caller.privileges_in(id).is_none();
        !only_views && self.viewer.api.admits(caller, &Method::POST, &verb.route(id))
    }

    /// A button that leads to the plan.
    pub(in crate::api) fn link(self, verb: Verb, given: Given<'_>) -> Html {
        self.labelled(verb, verb.button().label, given)
    }

    /// The same with a label of its own.
    pub(in crate::api) fn labelled(self, verb: Verb, label: &str, given: Given<'_>) -> Html {
        html! { @if self.allows(verb) { a.button href=(self.url(verb, given)) { (label) "…" } } }
    }

    /// The same with fields to fill in.
    pub(in crate::api) fn form(self, verb: Verb, given: Given<'_>, fields: Html) -> Html {
        html! { @if self.allows(verb) {
            form action=(self.path()) {
                input type="hidden" name="do" value=(verb.button().key);
                @for (name, value) in given { input type="hidden" name=(name) value=(value); }
                (fields)
                button { (verb.button().label) "…" }
            }
        } }
    }

    /// A button without a plan, for an action that changes nothing by itself. Its page must not be shared with other viewers.
    pub(in crate::api) fn submit(self, verb: Verb, given: Given<'_>) -> Html {
        html! { @if self.allows(verb) {
            form action=(self.url(verb, given)) method="post" {
                input type="hidden" name="csrf" value=(self.viewer.form_token());
                button.primary { (verb.button().label) }
            }
        } }
    }

    /// The address that confirms the plan which the viewer is looking at.
    pub(super) fn confirmation_url(self) -> String {
        format!("{}?{}", self.path(), self.viewer.uri.query().unwrap_or_default())
    }

    fn url(self, verb: Verb, given: Given<'_>) -> String {
        url(&self.path(), [("do", verb.button().key)].into_iter().chain(given.iter().copied()))
    }

    /// It has the app's first name, because the shown one may belong to another app by the time of the click.
    fn path(self) -> String {
        format!("{PATH}{}/change", self.app.status.name)
    }
}
