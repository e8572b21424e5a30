//! The output of an app, or the requests to it: the lines that match a query, as they arrive.

use super::{AppSources, Tab};
use crate::api::LogSource;
use crate::api::layout::Content;
use crate::api::widgets::{empty, url};
use maud::html;
use regrow_api::mount::name;
use regrow_api::wire::Refusal;
use regrow_control::access::{Access, Asked};
use regrow_logs::wire::SearchRequest;
use regrow_model::Kind;
use regrow_model::proxy::LOG_NAME;

const DEFAULT_SINCE: &str = "24h";

pub(super) fn view(AppSources { viewer, app, .. }: AppSources<'_>) -> Result<Content, Refusal> {
    viewer.require(Asked::viewer_or(&Asked::Objects(Access::Read, Kind::Group)))?;
    let query = viewer.query.get("q");
    let since = viewer.query.given("since").unwrap_or_else(|| DEFAULT_SINCE.to_owned());
    let shows_requests = viewer.query.get("of") == "requests";
    let path = Tab::Logs.url(app.status.shown_name());
    let example = if shows_requests { r#"status>=500 path~"^/api""# } else { "timeout level=error" };
    let form = html! { section.card.padded.fields {
        nav aria-label="Kind of log" {
            a href=(path) aria-current=[(!shows_requests).then_some("true")] { "Output" }
            a href=(url(&path, [("of", "requests")])) aria-current=[shows_requests.then_some("true")] { "Requests" }
        }
        form action=(path) {
            @if shows_requests { input type="hidden" name="of" value="requests"; }
            label.query { "Words or fields" input name="q" type="search" value=(query) placeholder=(example); }
            label { "Since" input name="since" value=(since) size="10"; }
            button.primary { "Search" }
        }
    } };

    let mut request =
        Box::new(SearchRequest { query: query.to_owned(), since: Some(since), ..SearchRequest::default() });
    // An empty list in a request would mean all.
    let (log, why_none) = if shows_requests {
        let routes = Vec::from_iter(app.names(Kind::Route).map(|route| route.as_str().replace('.', "[.]")));
        request.name = Some(name(LOG_NAME)?);
        // No query can widen this, and a client cannot forge the start of a line.
        let mut start = format!(r#"^\{{"route":"({})""#, routes.join("|"));
        if !viewer.context.caller().apps().is_empty() {
            start += &format!(r#","app":"{}""#, app.status.name);
        }
        request.grep = Some(start);
        ((!routes.is_empty()).then_some(LogSource::Requests(request)), "The app has no domain, so it gets no requests.")
    } else {
        request.owners = app.log_owners.iter().cloned().collect();
        ((!app.log_owners.is_empty()).then_some(LogSource::Search(request)), "Nothing of the app has run yet.")
    };
    let notice = html! { @if log.is_none() { (empty(why_none)) } };
    Ok(Content { log, ..Content::new("Logs", vec![form, notice]) })
}
