use clap::Args;
use regrow_api::wire::members::MemberLine;
use regrow_client::exit::{Failure, plain, print, print_json};
use regrow_client::target::Target;

/// List the members of the cluster as this node sees them
///
/// Examples:
///   regrow serf members
///   regrow serf members --status alive --tag role=web
///   regrow serf members --json | jq -r '.[].address'
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Members {
    /// Only members in this state: alive, suspect, leaving, left or failed
    #[arg(long, value_name = "STATE")]
    status: Option<String>,
    /// Only members with this tag; can be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    tag: Vec<String>,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl Members {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let wanted = self.tag.iter().map(|tag| {
            tag.split_once('=').ok_or_else(|| Failure::usage(format!("--tag: write `{tag}` as NAME=VALUE")))
        });
        let wanted = wanted.collect::<Result<Vec<_>, _>>()?;
        let mut members: Vec<MemberLine> = target.client()?.get("/api/members").await?;
        members.retain(|member| {
            self.status.as_ref().is_none_or(|status| member.status == *status)
                && wanted.iter().all(|(name, value)| member.tags.get(*name).is_some_and(|has| has == value))
        });
        if self.json { print_json(&members) } else { print(&table(&members)) }
    }
}

fn table(members: &[MemberLine]) -> String {
    let width = |of: fn(&MemberLine) -> &str| members.iter().map(|one| of(one).chars().count()).max().unwrap_or(0);
    let (names, addresses) = (width(|member| &member.name), width(|member| &member.address));
    let mut text = String::new();
    for member in members {
        let tags: Vec<String> = member.tags.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let quarantined = if member.quarantined { "  (quarantined: it fails and returns repeatedly)" } else { "" };
        let line = format!(
            "{:<names$}  {:<addresses$}  {:<8}{}{}",
            plain(&member.name),
            plain(&member.address),
            member.status,
            plain(&tags.join(",")),
            quarantined
        );
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows the columns, tags, and the remark on one that flaps.
    #[test]
    fn columns() {
        let member = |name: &str, status: &str, tags: &[(&str, &str)], quarantined| MemberLine {
            name: name.to_owned(),
            address: "10.0.0.1:7946".to_owned(),
            status: status.to_owned(),
            tags: tags.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
            incarnation: 1,
            quarantined,
        };
        let all = [member("a", "alive", &[("role", "web"), ("zone", "1")], false), member("long", "failed", &[], true)];
        assert_eq!(
            table(&all),
            "a     10.0.0.1:7946  alive   role=web,zone=1\n\
             long  10.0.0.1:7946  failed    (quarantined: it fails and returns repeatedly)\n"
        );
        // Neither a name nor a tag makes a line of its own.
        let forged =
            member("a\nb  10.0.0.2:7946  alive", "alive", &[("x", "y\r\nc  10.0.0.3:7946  alive\x1b[2J")], false);
        let text = table(&[forged]);
        assert_eq!(text.chars().filter(|c| c.is_control()).collect::<String>(), "\n", "{text:?}");
    }
}
