//! The databases of an app, and the backups of its data.

use super::AppSources;
use crate::api::app_change::Verb;
use crate::api::layout::Content;
use crate::api::widgets::{Tone, age, badge, card, clock, note, rows_under, sentence};
use maud::{Html, html};
use regrow_api::wire::Refusal;
use regrow_backup_planner::BackupListing;
use regrow_database_planner::DatabaseStatus;
use regrow_model::backup::{Integrity, ListedBackup, Restore, RestorePhase, short_id};
use regrow_model::spec::Engine;
use regrow_text::{counted, size};

const BACKUPS_MAX: usize = 50;

pub(super) async fn view(from: AppSources<'_>) -> Result<Content, Refusal> {
    let AppSources { viewer, app, .. } = from;
    let listing = viewer.api.get(&viewer.context, &format!("/api/backups?app={}", app.status.name)).await?;
    Ok(Content::new("Data", vec![databases(from), backups(from, &listing)]))
}

fn databases(from @ AppSources { app, buttons, .. }: AppSources<'_>) -> Html {
    let lacks = |engine| !app.managed_databases.iter().any(|database| database.engine == engine);
    let additions = html! {
        @if lacks(Engine::Postgres) { (buttons.link(Verb::AddPostgres, &[])) }
        @if lacks(Engine::Valkey) { (buttons.link(Verb::AddValkey, &[])) }
    };
    let body = html! {
        @for status in &app.managed_databases { (database(from, status)) }
        @if app.managed_databases.is_empty() { (note("Regrow runs no database for this app.")) }
    };
    card("Databases", additions, body)
}

fn database(AppSources { buttons, .. }: AppSources<'_>, database: &DatabaseStatus) -> Html {
    let report = &database.report;
    let tone = if database.primary.is_some() && !report.is_degraded() { Tone::Good } else { Tone::Bad };
    let fields = [("database", database.name.as_str())];
    let button = |verb| buttons.link(verb, &fields);
    let is_postgres = database.engine == Engine::Postgres;
    let moment = html! { label { "Return to the data of" input name="at" placeholder="10m, or 2027-01-05T07:00:00Z" size="28" required; } };
    html! { article class={ "problem " (tone.class()) } {
        h3 { span.sign { (tone.sign()) } (database.name) }
        ul.facts {
            li { (database.summary()) }
            li { (counted(database.size as usize, "instance")) @if let Some(variable) = &database.variable { "; its variable is " code { (variable) } } }
            @if let Some(newest) = report.newest_backup { li { "last backup " (age(newest)) " ago" } }
            @for span in &report.restorable {
                @match span.until {
                    Some(until) => li { "restorable from " (clock(span.from)) " to " (clock(until)) },
                    None => li { "restorable since " (clock(span.from)) },
                }
            }
            @for line in report.problems.values().chain(&database.notes) { li { (sentence(line)) } }
        }
        div.buttons {
            (button(Verb::DatabaseShell)) (button(Verb::Export)) (button(Verb::Import))
            @if database.size > 1 { (button(Verb::Switchover)) }
            (button(Verb::Rotate)) (button(Verb::Update))
            @if is_postgres { @for version in newer_versions(database) {
                (buttons.labelled(Verb::Upgrade, &format!("Upgrade to {version}"), &[fields[0], ("version", &version.to_string())]))
            } }
            @if report.former_generations > 0 { (button(Verb::Undo)) (button(Verb::Prune)) }
            (button(Verb::RemoveDatabase))
        }
        @if is_postgres { div.fields { (buttons.form(Verb::RestoreDatabase, &fields, moment)) } }
    } }
}

fn newer_versions(database: &DatabaseStatus) -> impl Iterator<Item = u32> {
    let is_newer = |version: &u32| database.version.is_some_and(|has| *version > has);
    database.engine.versions().filter(is_newer)
}

fn backups(from @ AppSources { buttons, .. }: AppSources<'_>, listing: &BackupListing) -> Html {
    if listing.instances.is_empty() && listing.backups.is_empty() {
        return card(
            "Backups of folders and volumes",
            html! {},
            note("No instance of this app has folders or volumes with data."),
        );
    }
    let mut newest_first = Vec::from_iter(&listing.backups);
    newest_first.sort_by_key(|listed| std::cmp::Reverse(listed.backup.at));
    let rows = html! { @for listed in newest_first.iter().take(BACKUPS_MAX) { (backup_row(from, listed)) } };
    let body = html! {
        @for restore in listing.restores.values() { (restore_row(restore)) }
        @for slot in &listing.instances {
            @if !slot.state.requested.is_empty() { div.row { span { (badge(Tone::Changing, "requested")) " a backup or a test of " (slot.instance) } } }
            @for problem in slot.state.problems.values() { div.row { p.notice.bad { "✕ " (slot.instance) " " (sentence(problem)) } } }
            @for line in &slot.state.notes { div.row.soft { span { (slot.instance) ": " (sentence(line)) } } }
        }
        @if newest_first.is_empty() { (note("No folder or volume has a backup yet.")) }
        @else { (rows_under(&["Backup", "Instance", "Time", "Size", "Place", "State", ""], rows)) }
        @if newest_first.len() > BACKUPS_MAX { (note("`regrow backup ls` also lists the older ones.")) }
    };
    card(
        "Backups of folders and volumes",
        html! { (buttons.link(Verb::BackUp, &[])) (buttons.link(Verb::Verify, &[])) },
        body,
    )
}

fn restore_row(restore: &Restore) -> Html {
    let state = match restore.phase {
        RestorePhase::Done => badge(Tone::Good, "restored"),
        RestorePhase::Failed => badge(Tone::Bad, "failed"),
        RestorePhase::Fetching | RestorePhase::Stopping | RestorePhase::Replacing => badge(Tone::Changing, "running"),
    };
    html! { div.row { span {
        (state) " the " (restore.noun()) " of " (clock(restore.at))
        @if let Some(problem) = &restore.problem { ": " (sentence(problem)) }
    } } }
}

fn backup_row(AppSources { buttons, .. }: AppSources<'_>, listed: &ListedBackup) -> Html {
    let ListedBackup { instance, repository, backup } = listed;
    html! { tr {
        th { code { (short_id(&backup.id)) } }
        td { (instance) }
        td { (clock(backup.at)) @if backup.is_manual { small { "manual" } } }
        td { (size(backup.bytes())) }
        td { (repository.place) }
        td { @match backup.integrity() {
            Some(Integrity::Intact) => (badge(Tone::Good, "verified")),
            Some(Integrity::CorruptDatabase) => (badge(Tone::Bad, "corrupt database")),
            Some(Integrity::Damaged) => (badge(Tone::Bad, "damaged")),
            None => span.soft { "not verified" },
        } }
        td { (buttons.link(Verb::RestoreBackup, &[("backup", short_id(&backup.id))])) }
    } }
}
