use clap::{Args, Subcommand};
use regrow_api::wire::members::{KeysRequest, KeysResponse};
use regrow_client::exit::{Code, Failure, print, print_json};
use regrow_client::target::Target;

/// List and rotate the keys that encrypt gossip
#[derive(Args)]
pub(super) struct Gossip {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    Keys(Keys),
}

/// List, install, use or remove the keys that encrypt gossip
///
/// To rotate the key, install the new one, use it, and remove the old one. Each
/// command runs on every member. The exit code is 1 if a member failed or did not
/// answer.
///
/// Examples:
///   regrow serf gossip keys list
///   regrow serf gossip keys install "$(serf keygen)"
#[derive(Args)]
#[command(verbatim_doc_comment)]
struct Keys {
    #[command(subcommand)]
    verb: KeysVerb,
}

#[derive(Subcommand)]
enum KeysVerb {
    /// List the keys, and how many members have each
    List {
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
    /// Add a key on every member, to decrypt messages with
    Install {
        /// The key: 16, 24 or 32 bytes in base64
        key: String,
    },
    /// Encrypt messages with an installed key from now on
    Use {
        /// The key in base64
        key: String,
    },
    /// Remove a key that is no longer used to encrypt
    Remove {
        /// The key in base64
        key: String,
    },
}

impl Gossip {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let Verb::Keys(Keys { verb }) = self.verb;
        let (op, key, json) = match verb {
            KeysVerb::List { json } => ("list", String::new(), json),
            KeysVerb::Install { key } => ("install", key, false),
            KeysVerb::Use { key } => ("use", key, false),
            KeysVerb::Remove { key } => ("remove", key, false),
        };
        let told: KeysResponse =
            target.client()?.post("/api/gossip/keys", &KeysRequest { op: op.to_owned(), key }).await?;
        if json {
            print_json(&told)?;
        } else if op == "list" {
            for (key, count) in &told.keys {
                let primary = told.primary.get(key).map(|count| format!(", primary on {count}")).unwrap_or_default();
                print(&format!("{key}  on {count} of {} members{primary}\n", told.nodes))?;
            }
        }
        if told.errors == 0 && told.answers == told.nodes {
            return if op == "list" { Ok(()) } else { print(&format!("done on all {} members\n", told.nodes)) };
        }
        let mut text = format!("{} of {} members answered, {} with an error", told.answers, told.nodes, told.errors);
        told.messages.iter().for_each(|(member, message)| text.push_str(&format!("\n  {member}: {message}")));
        Err(Failure::new(Code::Failed, text))
    }
}
