//! Addresses and SRV records, as this machine resolves them.

use crate::checks::protocol::dns::ask;
use dns_lookup::LookupErrorKind;
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{Name, RData};
use regrow_model::lookup::SrvRecord;
use std::collections::BTreeSet;
use std::time::Duration;

/// Time for each name server.
const TIMEOUT: Duration = Duration::from_secs(3);

pub(super) async fn addresses(host: &str) -> Result<Vec<String>, String> {
    let host = host.to_owned();
    let resolve = move || match dns_lookup::getaddrinfo(Some(&host), None, None) {
        Ok(found) => {
            Ok(Vec::from_iter(found.flatten().map(|it| it.sockaddr.ip().to_string()).collect::<BTreeSet<_>>()))
        }
        Err(error) if matches!(error.kind(), LookupErrorKind::NoName | LookupErrorKind::NoData) => Ok(Vec::new()),
        Err(error) => Err(std::io::Error::from(error).to_string()),
    };
    crate::blocking(resolve).await.map_err(|error| error.text)?
}

/// Tries the name itself, and then each search domain. Source: resolv.conf(5).
pub(super) async fn services(name: &str) -> Result<Vec<SrvRecord>, String> {
    let settings = regrow_text::read("/etc/resolv.conf".as_ref()).unwrap_or_default();
    let servers = Some(values(&settings, "nameserver")).filter(|all| !all.is_empty()).unwrap_or(vec!["127.0.0.1"]);
    let mut names = vec![name.to_owned()];
    names.extend(
        [values(&settings, "search"), values(&settings, "domain")].concat().iter().map(|it| format!("{name}.{it}")),
    );
    names.retain(|name| !name.contains("..") && Name::from_ascii(name).is_ok());
    let mut result = Ok(Vec::new());
    for name in names {
        match ask_any(&servers, &name).await {
            Ok(found) if found.is_empty() => {}
            Ok(found) => return Ok(found),
            Err(why) => result = Err(why),
        }
    }
    result
}

fn values<'a>(settings: &'a str, key: &str) -> Vec<&'a str> {
    settings
        .lines()
        .filter_map(|line| line.strip_prefix(key)?.split(['#', ';']).next())
        .flat_map(str::split_whitespace)
        .collect()
}

async fn ask_any(servers: &[&str], name: &str) -> Result<Vec<SrvRecord>, String> {
    let mut failure = String::new();
    for server in servers {
        failure = match tokio::time::timeout(TIMEOUT, ask((server, 53), name, "SRV", false)).await {
            Ok(Ok(response)) => match response.metadata.response_code {
                ResponseCode::NoError | ResponseCode::NXDomain => return Ok(records(&response)),
                code => format!("{server}: {code}"),
            },
            Ok(Err(why)) => format!("{server}: {why}"),
            Err(_) => format!("{server} does not answer"),
        };
    }
    Err(failure)
}

/// In confd's order, which compares the numbers as text.
fn records(response: &Message) -> Vec<SrvRecord> {
    let mut all = Vec::new();
    for record in &response.answers {
        if let RData::SRV(it) = &record.data {
            all.push(SrvRecord {
                target: it.target.to_ascii(),
                port: it.port,
                priority: it.priority,
                weight: it.weight,
            });
        }
    }
    all.sort_by_cached_key(|it| format!("{}{}{}{}", it.target, it.port, it.priority, it.weight));
    all
}
