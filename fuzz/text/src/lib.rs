//! The parsers of text that users and readers send. What parses is also used: planned, rendered or matched.

extern crate self as regrow_agent;

#[path = "../../../crates/agent/src/config"]
#[allow(dead_code, reason = "here no settings are read")]
mod config {
    pub mod dns;
}
pub mod dns;
#[path = "../../../features/consul/src/api/filter.rs"]
mod filter;
#[path = "../../../features/consul/src/registrations/hcl.rs"]
mod hcl;
#[path = "../../../features/logs/src/decide"]
#[allow(dead_code, reason = "here only queries are matched")]
mod decide {
    pub mod counts;
    pub mod fields;
    pub mod index;
    pub mod json;
    pub mod line;
    pub mod logfmt;
    pub mod query;
}

use decide::line::Line;
use decide::query::Query;
use regrow_control::apply::{SizeLimit, resolve_within};
use regrow_control::reconcile::Snapshot;
use regrow_model::{Name, Time, View};
use std::collections::BTreeMap;

/// What the files of DNS expect of their crate.
mod registrations {
    pub type Catalogs = tokio::sync::watch::Receiver<std::sync::Arc<regrow_scheduler::registry::Catalog>>;
}

/// Plans a spec, as for a reader.
pub fn spec(text: &str) {
    plan(text, [("t.j2", "{{ vars }}"), ("haproxy.cfg.j2", "")]);
}

/// Renders a Jinja source.
pub fn jinja(source: &str) {
    template("t.j2", source);
}

/// Renders a Go source.
pub fn go(source: &str) {
    template("t.tmpl", source);
}

/// Translates a Compose file.
pub fn compose(text: &str) {
    let environment = [("A".to_owned(), "${B:-x} y".to_owned())].into_iter().collect();
    let input = regrow_compose::Input {
        text,
        folder: "/srv/shop",
        is_same_folder: true,
        project_name: None,
        node: None,
        profiles: &[],
        env_files: &[],
        environment: &environment,
        read: &|name| Ok(name.ends_with(".env").then(|| "B=\"1 ${A}\"\nexport C='2'\n".to_owned())),
    };
    drop(regrow_compose::translate(&input).map_err(|error| error.to_string()));
}

/// Selects by a filter of Consul's API.
pub fn filter(text: &str) {
    let item = serde_json::json!({
        "Service": {"ID": "wëb-0", "Tags": ["a", "b"], "Meta": {"v": "1"}, "Port": 80, "Weights": null},
        "Checks": [{"Status": "passing"}],
    });
    drop(filter::Filter::parse(text).and_then(|filter| filter.select([item].into_iter())));
}

/// Reads a service file of Consul.
pub fn hcl(text: &str) {
    drop(hcl::to_json(text));
}

/// Matches a query of logs. What follows its first line is a line of output.
pub fn log_query(text: &str) {
    let (query, text) = text.split_once('\n').unwrap_or((text, r#"{"status":500,"path":"/ä","a":{"b":[1.5]}}"#));
    drop(
        Query::parse(query, None)
            .map(|query| query.matches(&Line { text, ..Line::default() }))
            .map_err(|it| it.to_string()),
    );
}

fn template(name: &str, source: &str) {
    let entry =
        format!("{{source: {name}, destination: out, keys: [/a], vars: {{n: 3, list: [a, é], map: {{k: v}}}}}}");
    plan(&format!("cluster: shop\nservices: {{web: {{}}}}\ntemplates: {{t: {entry}}}\n"), [(name, source)]);
}

fn plan<const N: usize>(spec: &str, sources: [(&str, &str); N]) {
    let files = [("regrow.yaml".to_owned(), spec.to_owned())];
    let sources: BTreeMap<String, String> = sources.map(|(name, text)| (name.to_owned(), text.to_owned())).into();
    let resolved = match resolve_within("/srv", &files, &sources, SizeLimit::READER) {
        Ok(resolved) => resolved,
        Err(errors) => return drop(errors.render(&files, false)),
    };
    let node = Name::new("n1").expect("a name");
    let snapshot = Snapshot { view: View::default(), node, leads: true, held: Vec::new() };
    drop(snapshot.of_spec(&resolved, Time(1)));
    let mut view = snapshot.view;
    view.local.previews_after = Some(view.revision);
    let applied = regrow_control::apply::apply(&view, &resolved, &regrow_model::CauseId::new(Time(1), 0), Time(1));
    for change in applied.recorded.changes {
        if let regrow_model::key::Change::Put(record) = change {
            view.put(record, regrow_model::Revision(1));
        }
    }
    // A plan does not render a template whose keys have not been read.
    for name in view.templates.keys() {
        drop(regrow_control::template::render(&view, &snapshot.node, name).map_err(|it| it.to_string()));
    }
}
