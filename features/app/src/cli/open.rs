use super::choice::AppChoice;
use clap::Args;
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, print, print_json};
use regrow_control::status::Status;
use regrow_model::Kind;

/// Print the app's URL, and open it in the browser
///
/// The browser starts only if the output is a terminal.
///
/// Examples:
///   regrow open
///   curl "$(regrow open --app shop)"
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Open {
    #[command(flatten)]
    app: AppChoice,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl Open {
    pub(super) async fn run(self, client: &Client) -> Result<(), Failure> {
        let app = self.app.find(client).await?;
        let mut status: Status = client.get("/api/status").await?;
        status.limit_to(&app);
        let web = app.find(Kind::Route, "web");
        status.routes.sort_by_key(|route| (Some(&route.name) != web, route.redirect.is_some()));
        let mut urls = status.routes.iter().flat_map(|route| &route.urls);
        let Some(url) = urls.find(|url| url.starts_with("http") && !url.contains('*')) else {
            let name = app.status.shown_name();
            return Err(Failure::new(
                Code::NotFound,
                format!("{name} has no domain: add one with `regrow domain add`"),
            ));
        };
        if self.json {
            return print_json(&serde_json::json!({"url": url}));
        }
        regrow_client::browser::open(url);
        print(&format!("{url}\n"))
    }
}
