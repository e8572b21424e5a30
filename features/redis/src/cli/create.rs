//! `regrow redis create`.

use regrow_text::columns;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;

use regrow_redis_client::address::{Address, BadAddress};

use crate::admin;
use crate::plan::{self, CreatePlan};

use super::access::{Access, Confirmation};
use super::failure::{Exit, Failure};
use super::io::Io;

/// Arguments of `create`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Servers for the cluster: empty, running, with cluster mode on
    #[arg(value_name = "HOST:PORT", required_unless_present = "launch", conflicts_with = "launch")]
    pub(super) servers: Vec<AddressList>,
    #[command(flatten)]
    pub(super) launch: Launch,
    /// Number of replicas of each master
    #[arg(long, value_name = "N", default_value_t = 0)]
    replicas: usize,
    #[command(flatten)]
    pub(super) consent: Confirmation,
    #[command(flatten)]
    pub(super) access: Access,
}

/// Addresses separated by commas; extra commas and spaces are ignored, as in `a:1, b:1,`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct AddressList(pub(super) Vec<Address>);

impl FromStr for AddressList {
    type Err = BadAddress;

    fn from_str(text: &str) -> Result<Self, BadAddress> {
        let each = text.split(',').map(str::trim).filter(|one| !one.is_empty());
        let all: Vec<Address> = each.map(str::parse).collect::<Result<_, _>>()?;
        // An empty list is refused with the error for an empty address.
        if all.is_empty() { text.replace(',', "").parse().map(|one| Self(vec![one])) } else { Ok(Self(all)) }
    }
}

const EXAMPLES: &str = "\
Examples:
  From servers that are already running:
    regrow redis create --replicas 1 10.0.0.1:7001 10.0.0.2:7001 10.0.0.3:7001 10.0.0.1:7002 10.0.0.2:7002 10.0.0.3:7002
  From new servers that the agent on this machine starts and supervises:
    regrow redis create --replicas 1 --launch 6 --spec shop/";

/// Servers to start before the cluster is created. The caller runs them as a group of the agent.
#[derive(Debug, Clone, clap::Args)]
pub struct Launch {
    /// First start N servers as a group of the agent on this machine. The group is added to the spec in --spec and applied
    #[arg(id = "launch", long = "launch", value_name = "N", requires = "spec", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub count: Option<u16>,
    /// Folder of the agent's spec; the group is written to NAME.yaml in it
    #[arg(long, value_name = "FOLDER", requires = "launch")]
    pub spec: Option<PathBuf>,
    /// Name of the group and of its service
    #[arg(long, value_name = "NAME", default_value = "redis", requires = "launch")]
    pub group: String,
    /// Range of ports for the servers. Each server also uses the port 10,000 above its own
    #[arg(long, value_name = "FIRST-LAST", default_value = "7000-7999", value_parser = ports, requires = "launch")]
    pub ports: RangeInclusive<u16>,
    /// Path of the server program
    #[arg(long, value_name = "PATH", default_value = "redis-server", requires = "launch")]
    pub program: PathBuf,
    /// Configuration file for the servers, which must exist on every node. If other machines can reach the servers, it must set requirepass and masterauth
    #[arg(long, value_name = "PATH", requires = "launch")]
    pub config: Option<PathBuf>,
}

/// Distance between a server's port and its cluster bus port.
const BUS: u16 = 10_000;

fn ports(text: &str) -> Result<RangeInclusive<u16>, String> {
    let range = text.split_once('-').and_then(|(first, last)| Some((first.parse().ok()?, last.parse().ok()?)));
    match range {
        Some((first, last)) if (1..=last).contains(&first) && last <= u16::MAX - BUS => Ok(first..=last),
        _ => Err(format!("write FIRST-LAST, two ports from 1 to {}", u16::MAX - BUS)),
    }
}

#[derive(serde::Serialize)]
struct Outcome<'a> {
    created: bool,
    plan: &'a CreatePlan,
}

pub(super) async fn run(args: Args, io: &mut Io) -> Result<Exit, Failure> {
    if args.launch.count.is_some() {
        return Err(Failure::Refused {
            why: "this program cannot start servers".to_owned(),
            hint: "use `regrow redis create --launch` while an agent is running".to_owned(),
        });
    }
    let servers: Vec<Address> = args.servers.into_iter().flat_map(|several| several.0).collect();
    let plan = plan::create(&servers, args.replicas)?;
    let dialer = args.access.dialer(false)?;
    admin::examine(&dialer, &servers).await?;
    let text = shown(&plan);
    if args.consent.dry_run {
        io.data(args.access.json, &Outcome { created: false, plan: &plan }, || text)?;
        return Ok(Exit::Done);
    }
    io.say(text.trim_end());
    if !args.consent.yes {
        io.confirm("Create this cluster?")?;
    }
    admin::create(&dialer, &plan, args.access.settle(), &mut |step| io.say(step)).await?;
    io.data(args.access.json, &Outcome { created: true, plan: &plan }, || {
        "created the cluster: all nodes agree, and all slots are served".to_owned()
    })?;
    Ok(Exit::Done)
}

fn shown(plan: &CreatePlan) -> String {
    let mut rows = vec![["MASTER", "SLOTS", "REPLICAS"].map(str::to_owned).to_vec()];
    for master in &plan.masters {
        let replicas: Vec<_> = master.replicas.iter().map(Address::to_string).collect();
        rows.push(vec![
            master.address.to_string(),
            format!("{}-{}", master.slots.0, master.slots.1),
            if replicas.is_empty() { "-".to_owned() } else { replicas.join(", ") },
        ]);
    }
    let mut text = columns(&rows);
    if !plan.exposed.is_empty() {
        let exposed: Vec<_> = plan.exposed.iter().map(Address::to_string).collect();
        text += &format!(
            "warning: these replicas are on the same host as their master, because there are too few hosts: {}\n",
            exposed.join(", ")
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All ways to write several servers.
    #[test]
    fn servers() {
        let all = |words: &[&str]| -> Result<Vec<String>, String> {
            let each = words.iter().map(|word| word.parse::<AddressList>().map_err(|error| error.to_string()));
            Ok(each.collect::<Result<Vec<_>, _>>()?.iter().flat_map(|one| &one.0).map(Address::to_string).collect())
        };
        for words in [&["a:1,b:2"][..], &["a:1", "b:2"], &["a:1,", "b:2"], &["a:1", ",b:2"], &["a:1, b:2"]] {
            assert_eq!(all(words), Ok(vec!["a:1".to_owned(), "b:2".to_owned()]));
        }
        assert!(all(&[","]).unwrap_err().contains("host is empty"));
    }

    #[test]
    fn ranges_of_ports() {
        assert_eq!(ports("7000-7005"), Ok(7000..=7005));
        assert_eq!(ports("55535-55535"), Ok(55_535..=55_535));
        for bad in ["7000", "7005-7000", "0-5", "7000-55536", "a-b", "-"] {
            assert!(ports(bad).is_err(), "{bad}");
        }
    }
}
