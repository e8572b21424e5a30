//! The agent's flags for DNS and the service registry.

use super::dns::DnsConfig;
use super::listen::ListenAddress;
use super::value::{comma_list, paths, span};
use clap::Args;
use regrow_client::exit::Failure;
use regrow_model::Name;
use regrow_model::duration::Span;
use serde::Deserialize;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

/// Default of `--dns`: Consul's port.
pub const DNS_DEFAULT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8600);

/// Longest `--dns-ttl`, in seconds.
const TTL_MAX: u32 = 24 * 3600;

/// See the module.
// Not `deny_unknown_fields`: these are keys among those of `Flags`.
#[derive(Args, Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct RegistryFlags {
    /// Folder of Consul's service files and settings in JSON or HCL, such as /etc/consul.d; can be repeated. Changes take effect within two seconds. Default: none
    #[arg(long, env = "REGROW_SERVICES", value_name = "FOLDER")]
    #[serde(deserialize_with = "paths")]
    services: Vec<PathBuf>,
    /// Name of the datacenter in DNS and in Consul's API. Default: dc1, unless a file of --services has `datacenter`
    #[arg(long, env = "REGROW_DATACENTER", value_name = "NAME")]
    datacenter: Option<Name>,
    /// Address of DNS as IP:PORT, UDP and TCP, or `off`. DNS has no credentials. Default: 127.0.0.1:8600 if it is free and --http has port 8500; off with --local-users none
    #[arg(long, env = "REGROW_DNS", value_name = "IP:PORT")]
    dns: Option<ListenAddress>,
    /// Time for which resolvers may cache answers, negative ones too. Default: 0s
    #[arg(long, env = "REGROW_DNS_TTL", value_name = "DURATION", value_parser = span)]
    dns_ttl: Option<Span>,
    /// Resolvers for names outside the zones consul and regrow, as IP[:PORT], separated by commas. Default: `recursors` in the folder of --services, or such names are refused
    #[arg(long, env = "REGROW_DNS_FORWARD", value_name = "ADDR", value_delimiter = ',')]
    #[serde(deserialize_with = "comma_list")]
    dns_forward: Vec<String>,
    /// Networks besides loopback that get large answers over UDP and may use --dns-forward, as 10.0.0.0/8, separated by commas
    #[arg(long, env = "REGROW_DNS_TRUST", value_name = "NETWORK", value_delimiter = ',')]
    #[serde(deserialize_with = "comma_list")]
    dns_trust: Vec<String>,
}

/// The settings that result from the flags.
#[derive(Clone, Debug)]
pub struct RegistrySettings {
    /// The folders of service files. The settings of a later one count.
    pub folders: Vec<PathBuf>,
    /// `None`: [`DNS_DEFAULT`] if it is free.
    pub dns_address: Option<ListenAddress>,
    /// The DNS settings.
    pub dns: DnsConfig,
    /// `--datacenter` is not set.
    pub has_default_datacenter: bool,
}

impl RegistrySettings {
    /// Whether a query to this address would come back to the agent.
    pub fn is_own_dns(&self, address: SocketAddr) -> bool {
        self.dns_address.unwrap_or(ListenAddress::At(DNS_DEFAULT)) == ListenAddress::At(address)
    }
}

impl RegistryFlags {
    /// Resolves these flags, then those of the settings `file`, then the defaults.
    pub fn settle(self, file: RegistryFlags, is_dns_default: bool) -> Result<RegistrySettings, Failure> {
        let either = |flags: Vec<String>, file| if flags.is_empty() { file } else { flags }.into_iter();
        let folders = if self.services.is_empty() { file.services } else { self.services };
        for folder in &folders {
            let wrong =
                |error| Failure::usage(format!("--services: cannot read the folder {}: {error}", folder.display()));
            std::fs::read_dir(folder).map_err(wrong)?;
        }
        let dns_address = self.dns.or(file.dns).or((!is_dns_default).then_some(ListenAddress::Off));
        let forwarder = |text: String| {
            DnsConfig::forwarder(&text)
                .ok_or_else(|| Failure::usage(format!("--dns-forward: `{text}` is not IP or IP:PORT")))
        };
        let network = |text: String| {
            let read = text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(Into::into));
            read.ok_or_else(|| Failure::usage(format!("--dns-trust: `{text}` is not a network such as 10.0.0.0/8")))
        };
        let ttl = u32::try_from(self.dns_ttl.or(file.dns_ttl).map_or(0, |ttl| ttl.0.as_secs()));
        let datacenter = self.datacenter.or(file.datacenter);
        let dns = DnsConfig {
            datacenter: datacenter.as_ref().map_or("dc1".to_owned(), |name| name.to_string()),
            ttl: ttl
                .ok()
                .filter(|ttl| *ttl <= TTL_MAX)
                .ok_or_else(|| Failure::usage("--dns-ttl: the longest is 24h"))?,
            forwarders: either(self.dns_forward, file.dns_forward).map(forwarder).collect::<Result<_, _>>()?,
            trusted: either(self.dns_trust, file.dns_trust).map(network).collect::<Result<_, _>>()?,
            ..DnsConfig::default()
        };
        if DnsConfig::is_reserved(&dns.datacenter) {
            return Err(Failure::usage(format!("--datacenter: `{}` has another meaning in DNS", dns.datacenter)));
        }
        let settings = RegistrySettings { folders, dns_address, dns, has_default_datacenter: datacenter.is_none() };
        match settings.dns.forwarders.iter().find(|address| settings.is_own_dns(**address)) {
            Some(address) => Err(Failure::usage(format!("--dns-forward: {address} is this agent's own address"))),
            None => Ok(settings),
        }
    }
}
