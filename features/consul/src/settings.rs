//! The settings of Consul's agent that stand beside the service files. Source: Consul, "Agent configuration file reference".

use crate::registrations::fields::{self, Fields};
use crate::watch::Watch;
use regrow_agent::config::dns::DnsConfig;
use regrow_agent::config::registry::RegistrySettings;
use std::collections::BTreeMap;
use std::net::SocketAddr;

/// The JSON of each file with its name, or why it cannot be read. They are in the order in which Consul reads them.
pub(crate) type Files = Vec<(String, Result<String, String>)>;

/// The settings of all files. As in Consul, the last value counts, and lists add up.
#[derive(Default)]
pub(crate) struct ConsulSettings {
    datacenter: Option<String>,
    domains: BTreeMap<&'static str, String>,
    recursors: Vec<SocketAddr>,
    /// By file. One that cannot be read has no entry.
    pub(crate) watches: BTreeMap<String, Vec<Watch>>,
    ignored: Vec<String>,
}

impl ConsulSettings {
    pub(crate) fn of(files: &Files) -> ConsulSettings {
        let mut all = ConsulSettings::default();
        for (name, text) in files {
            let text = text.as_ref().ok().filter(|text| !text.trim().is_empty());
            if let Some(fields) = text.and_then(|text| Fields::parse(text.as_bytes()).ok()) {
                all.add(name, fields);
            }
        }
        all
    }

    /// Fills in what the agent's own flags leave open.
    pub(crate) fn apply(self, settings: &mut RegistrySettings) {
        if let Some(name) = self.datacenter.filter(|_| settings.has_default_datacenter) {
            settings.dns.datacenter_alias = Some(std::mem::replace(&mut settings.dns.datacenter, name));
        }
        if settings.dns.forwarders.is_empty() {
            settings.dns.forwarders = self.recursors.into_iter().filter(|it| !settings.is_own_dns(*it)).collect();
        }
        settings.dns.domains = self.domains.into_values().rev().collect();
    }

    /// A line for each setting that has no effect on an agent with this configuration.
    pub(crate) fn warnings(&self, dns: &DnsConfig) -> Vec<String> {
        let datacenter = self.datacenter.iter().filter(|it| **it != dns.datacenter);
        let domains = self.domains.values().filter(|it| !dns.domains.contains(it));
        let recursors = self.recursors.iter().filter(|it| !dns.forwarders.contains(it));
        let unused = datacenter
            .map(|it| format!("the datacenter {it} is not in use: it takes a restart without --datacenter"))
            .chain(domains.map(|it| format!("the domain {it} is not in use: it takes a restart")))
            .chain(
                recursors
                    .map(|it| format!("the recursor {it} is not in use: it takes a restart without --dns-forward")),
            );
        self.ignored.iter().cloned().chain(unused).collect()
    }

    /// A wrong setting affects no other.
    fn add(&mut self, file: &str, mut fields: Fields) {
        let mut results = vec![
            self.read_datacenter(&mut fields),
            self.read_domain(&mut fields, "domain"),
            self.read_domain(&mut fields, "alt_domain"),
            self.read_recursors(&mut fields),
        ];
        let watches = self.watches.entry(file.to_owned()).or_default();
        match fields.objects(&["watches"]) {
            Ok(all) => results.extend(all.into_iter().zip(1..).map(|(watch, number)| {
                Watch::read(watch).map(|watch| watches.push(watch)).map_err(|why| format!("watch {number}: {why}"))
            })),
            Err(why) => results.push(Err(why)),
        }
        let definitions = fields.objects(&["service", "services", "check", "checks"]).unwrap_or_default();
        if definitions.into_iter().any(|mut it| it.take("connect").is_some()) {
            results.push(Err("`connect` of a service is for Consul's service mesh".to_owned()));
        }
        self.ignored
            .extend(results.into_iter().filter_map(Result::err).map(|why| format!("{file}: {why}; it is ignored")));
        let others = Vec::from_iter(fields.into_keys().map(|key| format!("{key:?}")));
        if !others.is_empty() {
            self.ignored.push(format!("{file}: these settings of Consul are ignored: {}", others.join(", ")));
        }
    }

    fn read_datacenter(&mut self, fields: &mut Fields) -> Result<(), String> {
        let Some(name) = fields.text("datacenter")?.map(|name| name.to_ascii_lowercase()) else { return Ok(()) };
        if fields::host(&name).is_none() || name.contains(['.', ':']) || DnsConfig::is_reserved(&name) {
            return Err("`datacenter` cannot be a label in DNS".to_owned());
        }
        self.datacenter = Some(name);
        Ok(())
    }

    fn read_domain(&mut self, fields: &mut Fields, key: &'static str) -> Result<(), String> {
        let Some(name) = fields.text(key)? else { return Ok(()) };
        self.domains.insert(key, domain(&name).map_err(|why| format!("`{key}`: {why}"))?);
        Ok(())
    }

    fn read_recursors(&mut self, fields: &mut Fields) -> Result<(), String> {
        let read = Vec::from_iter(fields.texts("recursors")?.iter().map(|text| DnsConfig::forwarder(text)));
        self.recursors.extend(read.iter().flatten());
        if read.contains(&None) { Err("one of `recursors` is not IP or IP:PORT".to_owned()) } else { Ok(()) }
    }
}

/// The name of a zone, in lower case and without its last dot.
pub(crate) fn domain(text: &str) -> Result<String, String> {
    let name = fields::host(text.trim_matches('.')).filter(|name| !name.contains(':'));
    name.map(|name| name.to_ascii_lowercase()).ok_or_else(|| "it is not a domain name".to_owned())
}
