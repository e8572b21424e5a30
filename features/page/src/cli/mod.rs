//! `regrow ui`.

mod admission;
mod local_user;
mod tunnel;

use admission::Admission;
use clap::Args;
use regrow_app::cli::AppChoice;
use regrow_client::exit::{Failure, print, say};
use regrow_client::target::Target;
use std::net::Ipv4Addr;
use std::sync::Arc;
use tokio::net::TcpListener;

/// Open the web page in your browser, logged in
///
/// It serves the cluster's page on this machine until you press Ctrl-C, by the same way and
/// with the same permissions as your other commands. That also works where only ssh is open.
/// Only your own user can connect, and only with the printed link.
/// In an app's folder, it opens the page of that app.
///
/// Examples:
///   regrow ui
///   regrow ui --app shop
///   regrow --context staging ui --port 8700
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Ui {
    /// The port on 127.0.0.1. Default: any free one
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Only print the link
    #[arg(long)]
    no_browser: bool,
    #[command(flatten)]
    app: AppChoice,
}

impl Ui {
    /// Serves until Ctrl-C.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        tunnel::check(&client).await?;
        let first_page = match self.app.find_if_any(target).await? {
            Some(app) => format!("/ui/app/{}", app.status.shown_name()),
            None => "/".to_owned(),
        };
        let port = self.port.unwrap_or(0);
        let cannot_listen = |error| {
            Failure::failed(format!("cannot listen on 127.0.0.1:{port}: {error}")).with_hint("choose another --port")
        };
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(cannot_listen)?;
        let admission = Arc::new(Admission::new(listener.local_addr().map_err(cannot_listen)?, first_page));
        print(&format!("{}\n", admission.link()))?;
        say("The page is served at this link until you press Ctrl-C.");
        if !self.no_browser {
            regrow_client::browser::open(&admission.link_for_one_use());
        }
        tokio::select! {
            () = tunnel::serve(listener, client, admission) => {}
            _ = tokio::signal::ctrl_c() => {}
        }
        Ok(())
    }
}
