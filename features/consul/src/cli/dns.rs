use clap::{Args, Subcommand, ValueEnum};
use regrow_agent::config::dns::ZONES;
use regrow_agent::config::registry::DNS_DEFAULT;
use regrow_client::credentials::data_folder;
use regrow_client::exit::{Code, Failure, print, say};
use regrow_client::target::Target;
use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The first line of a file that may be replaced.
const MARK: &str = "# Written by `regrow dns setup`.\n";

/// Connect this machine's resolver to Regrow's DNS
///
/// Examples:
///   regrow dns setup systemd-resolved
///   regrow dns setup unbound --write
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Dns {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Print or write the lines that forward the zones consul and regrow to the agent
    Setup {
        /// The resolver
        resolver: Resolver,
        /// Address of an agent's DNS; can be repeated. Default: that of the agent on this machine
        #[arg(long, value_name = "IP:PORT")]
        address: Vec<SocketAddr>,
        /// Forward this zone too: the `domain` of Consul's settings. Can be repeated
        #[arg(long, value_name = "NAME", value_parser = crate::settings::domain)]
        domain: Vec<String>,
        /// Write the lines to the resolver's folder, or with --write=FILE to that file. The resolver is not restarted
        #[arg(long, value_name = "FILE", require_equals = true)]
        write: Option<Option<PathBuf>>,
    },
}

#[derive(Clone, Copy, ValueEnum)]
enum Resolver {
    SystemdResolved,
    Bind,
    Dnsmasq,
    Unbound,
}

impl Dns {
    /// Runs the command.
    pub fn run(self, target: &Target) -> Result<(), Failure> {
        let Verb::Setup { resolver, mut address, domain, write } = self.verb;
        let zones =
            Vec::from_iter(std::collections::BTreeSet::from_iter(domain.iter().map(String::as_str).chain(ZONES)));
        if address.is_empty() {
            address.push(own_address(&data_folder(target.data.as_deref(), false))?);
        }
        let text = format!("{MARK}{}", resolver.lines(&address, &zones));
        let path = write.clone().flatten().unwrap_or_else(|| resolver.file().into());
        if write.is_none() {
            print(&text)?;
            say(format!("Save this as {}, or add --write.", path.display()));
        } else if fs::read(&path).is_ok_and(|old| !old.starts_with(MARK.as_bytes())) {
            let text = format!("{} has other content: remove it, or choose another with --write=FILE", path.display());
            return Err(Failure::new(Code::Refused, text));
        } else {
            save(&path, &text).map_err(|error| Failure::failed(format!("cannot write {}: {error}", path.display())))?;
            say(format!("Wrote {}.", path.display()));
        }
        say(resolver.next_steps(&path, &zones));
        Ok(())
    }
}

impl Resolver {
    fn lines(self, agents: &[SocketAddr], names: &[&str]) -> String {
        let each = |line: &dyn Fn(&SocketAddr) -> String| agents.iter().map(line).collect::<String>();
        let zones = |lines: &dyn Fn(&str) -> String| names.iter().copied().map(lines).collect::<String>();
        match self {
            Resolver::SystemdResolved => {
                format!("[Resolve]\n{}Domains=~{}\n", each(&|it| format!("DNS={it}\n")), names.join(" ~"))
            }
            Resolver::Bind => {
                let agents = each(&|it| format!(" {} port {};", it.ip(), it.port()));
                zones(&|zone| format!("zone \"{zone}\" {{ type forward; forward only; forwarders {{{agents} }}; }};\n"))
            }
            Resolver::Dnsmasq => zones(&|zone| {
                each(&|it| format!("server=/{zone}/{}#{}\n", it.ip(), it.port()))
                    + &format!("rebind-domain-ok=/{zone}/\n")
            }),
            Resolver::Unbound => {
                let agents = each(&|it| format!("  forward-addr: {}@{}\n", it.ip(), it.port()));
                "server:\n  do-not-query-localhost: no\n".to_owned()
                    + &zones(&|zone| format!("  domain-insecure: \"{zone}\"\n  private-domain: \"{zone}\"\n"))
                    + &zones(&|zone| format!("forward-zone:\n  name: \"{zone}\"\n{agents}"))
            }
        }
    }

    /// Where Debian has it.
    fn file(self) -> &'static str {
        match self {
            Resolver::SystemdResolved => "/etc/systemd/resolved.conf.d/regrow.conf",
            Resolver::Bind => "/etc/bind/regrow.conf",
            Resolver::Dnsmasq => "/etc/dnsmasq.d/regrow.conf",
            Resolver::Unbound => "/etc/unbound/unbound.conf.d/regrow.conf",
        }
    }

    fn next_steps(self, file: &Path, zones: &[&str]) -> String {
        match self {
            Resolver::SystemdResolved => "Then run: systemctl restart systemd-resolved".to_owned(),
            Resolver::Bind => format!(
                "Add to named.conf:    include \"{}\";\nAdd to its options:   validate-except {{ \"{}\"; }};\nThen run: rndc reconfig",
                file.display(),
                zones.join("\"; \"")
            ),
            Resolver::Dnsmasq => "Then run: systemctl restart dnsmasq".to_owned(),
            Resolver::Unbound => "Then run: systemctl reload unbound".to_owned(),
        }
    }
}

/// Where the agent of a data folder listened last; the default if none has run yet.
fn own_address(data: &Path) -> Result<SocketAddr, Failure> {
    let Ok(text) = fs::read(data.join("doors.json")) else { return Ok(DNS_DEFAULT) };
    let listeners: serde_json::Value = serde_json::from_slice(&text).unwrap_or_default();
    match listeners["dns"].as_str().and_then(|address| address.parse::<SocketAddr>().ok()) {
        Some(address) if address.ip().is_unspecified() => Ok(SocketAddr::new(DNS_DEFAULT.ip(), address.port())),
        Some(address) => Ok(address),
        None => Err(Failure::usage("the agent does not serve DNS: start it with --dns IP:PORT, or give --address")),
    }
}

fn save(path: &Path, text: &str) -> io::Result<()> {
    fs::create_dir_all(regrow_sys::file::folder_of(path))?;
    regrow_sys::file::replace_with(path, |file| {
        file.write_all(text.as_bytes())?;
        file.set_permissions(Permissions::from_mode(0o644))
    })
}
