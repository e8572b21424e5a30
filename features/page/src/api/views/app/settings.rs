//! The variables and the domains of an app, and the buttons that rename and remove it.

use super::{AppSources, summary};
use crate::api::app_change::Verb;
use crate::api::layout::Content;
use crate::api::views::routes;
use crate::api::widgets::{card, is_blank, note, rows_under, sentence};
use maud::{Html, html};
use regrow_api::wire::Refusal;
use regrow_app_planner::Deploy;
use regrow_proxy_planner::{CertificateStatus, RouteStatus};

pub(super) async fn view(from: AppSources<'_>) -> Result<Content, Refusal> {
    Ok(Content::new("Settings", vec![variables(from).await?, domains(from), whole_app(from)]))
}

/// Only their names. The values are on a page of their own, for those who may deploy the app.
async fn variables(AppSources { pages, app, buttons, .. }: AppSources<'_>) -> Result<Html, Refusal> {
    let id = app.status.name.clone();
    let variables = pages.agent.report(move |state| Deploy::of(&state.view, &id).map(Deploy::current_variables));
    let names = Vec::from_iter(variables.await?.unwrap_or_default().into_keys());
    let field = html! { label { "Name" input name="name" placeholder="LOG_LEVEL" autocapitalize="characters" spellcheck="false" required; } };
    let body = html! {
        @for name in &names {
            div.row {
                code { (name) }
                (buttons.link(Verb::SetVariable, &[("name", name)]))
                (buttons.link(Verb::UnsetVariable, &[("name", name)]))
            }
        }
        @if names.is_empty() { (note("The app has no variables beside those of its spec.")) }
        (footer(buttons.form(Verb::SetVariable, &[], field)))
    };
    Ok(card("Variables", html! { @if !names.is_empty() { (buttons.link(Verb::ShowVariables, &[])) } }, body))
}

fn domains(from @ AppSources { status, buttons, .. }: AppSources<'_>) -> Html {
    let rows = html! { @for route in &status.routes { @for url in &route.urls { (domain_row(from, route, url)) } } };
    let field = html! { label { "Domain" input name="domain" placeholder="www.example.com" autocapitalize="none" spellcheck="false" required; } };
    let body = html! {
        @if is_blank(&rows) { (note("The app has no domain.")) }
        @else { (rows_under(&["Domain", "State", "Certificate", ""], rows)) }
        @for problem in status.routes.iter().flat_map(|route| &route.problems) { div.row { p.notice.bad { "✕ " (sentence(problem)) } } }
        (footer(buttons.form(Verb::AddDomain, &[], field)))
    };
    card("Domains", html! {}, body)
}

fn domain_row(AppSources { app, buttons, .. }: AppSources<'_>, route: &RouteStatus, url: &str) -> Html {
    let host = url.split_once("://").and_then(|(_, rest)| rest.split([':', '/']).next());
    let domain = app.domains.iter().find(|domain| Some(domain.as_str()) == host);
    html! { tr {
        th { (summary::url_link(url)) }
        td { (routes::state(route)) }
        td.wrap { (route.certificate_of(url).map_or("none".to_owned(), CertificateStatus::summary)) }
        td { @if let Some(domain) = domain { (buttons.link(Verb::RemoveDomain, &[("domain", domain.as_str())])) } }
    } }
}

fn whole_app(AppSources { app, buttons, .. }: AppSources<'_>) -> Html {
    // The cluster's spec names an app from git.
    if app.status.source.is_git() || !buttons.allows(Verb::Remove) {
        return html! {};
    }
    let field = html! { label { "New name" input name="to" autocapitalize="none" spellcheck="false" required; } };
    card("The app", buttons.link(Verb::Remove, &[]), footer(buttons.form(Verb::Rename, &[], field)))
}

fn footer(form: Html) -> Html {
    html! { @if !is_blank(&form) { div.padded.fields.footer { (form) } } }
}
