use clap::{Args, Subcommand};
use regrow_client::connection::escaped;
use regrow_client::exit::{Code, Failure, plain, print, print_json};
use regrow_client::format::columns;
use regrow_client::target::Target;
use regrow_control::access::{Membership, Person};
use regrow_model::access::Role;

/// Show which role people with company accounts have, and why
///
/// It asks the directory of the spec's `access.ldap`. Of OpenID Connect, it knows
/// those who are logged in.
///
/// Examples:
///   regrow access who "$USER"
///   regrow access ls
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Access {
    #[command(subcommand)]
    verb: Verb,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Subcommand)]
enum Verb {
    /// Show the groups and the role of one person
    ///
    /// Example:
    ///   regrow access who "$USER"
    #[command(verbatim_doc_comment)]
    Who {
        /// The name that the person logs in with
        name: String,
    },
    /// List everybody who has a role. It takes one search for each account
    ///
    /// Example:
    ///   regrow access ls --all --json
    #[command(verbatim_doc_comment)]
    Ls {
        /// Also those without a role
        #[arg(long)]
        all: bool,
    },
}

impl Access {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        match self.verb {
            Verb::Who { name } => {
                let people: Vec<Person> = client.get(&format!("/api/people?name={}", escaped(&name))).await?;
                if people.is_empty() {
                    let text =
                        format!("`{name}` has no account in the directory, and is not logged in by OpenID Connect");
                    return Err(Failure::new(Code::NotFound, text));
                }
                if self.json {
                    print_json(&people)
                } else {
                    print(&people.iter().map(explained).collect::<Vec<_>>().join("\n"))
                }
            }
            Verb::Ls { all } => {
                let mut people: Vec<Person> = client.get_slow("/api/people").await?;
                people.retain(|person| all || person.grant().is_some());
                let row = |person: &Person| vec![plain(&person.name), permissions(person, "-"), reason(person)];
                let rows: Vec<_> = people.iter().map(row).collect();
                if self.json { print_json(&people) } else { print(&columns(&["NAME", "ROLE", "WHY"], &rows)) }
            }
        }
    }
}

fn explained(person: &Person) -> String {
    let row = |group: &Membership| {
        let how = group.through.as_ref().map_or("directly".to_owned(), |other| format!("through {}", plain(other)));
        vec![plain(&group.name), word(group.role), how, plain(group.dn.as_deref().unwrap_or("-"))]
    };
    let groups = columns(&["GROUP", "ROLE", "MEMBER", "DN"], &person.groups.iter().map(row).collect::<Vec<_>>());
    let source = plain(person.dn.as_deref().unwrap_or("OpenID Connect, at the last login"));
    let role = permissions(person, "no role");
    format!("{}: {role}, {}\n{source}\n\n{groups}", plain(&person.name), reason(person))
}

fn reason(person: &Person) -> String {
    match person.groups.iter().find(|group| group.role.is_some() && group.role == person.role) {
        Some(group) => format!("as a member of {}", plain(&group.name)),
        None if person.disabled => "the account is disabled".to_owned(),
        None if person.grant().is_some() => "by `apps` in the spec's `access`".to_owned(),
        None => "in no group that has one".to_owned(),
    }
}

fn permissions(person: &Person, without: &str) -> String {
    person.grant().map_or(without.to_owned(), |grant| grant.to_string())
}

fn word(role: Option<Role>) -> String {
    role.map_or("-", Role::as_str).to_owned()
}
