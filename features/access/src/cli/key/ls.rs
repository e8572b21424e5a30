use clap::Args;
use regrow_client::exit::{Failure, print, print_json};
use regrow_client::keys::{self, CertificateInfo, Folder, certificate_info, certificates, day, now, revoked_serials};
use regrow_client::target::Target;
use serde::Serialize;
use std::collections::BTreeSet;

/// List certificates with their expiry dates
///
/// Lists the certificates of this data folder, and all that were issued here, except
/// those that were renewed.
///
/// Examples:
///   regrow key ls
///   regrow key ls --json
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Ls {
    /// Print JSON instead of a table
    #[arg(long)]
    json: bool,
}

/// A line of the list.
#[derive(Debug, Serialize)]
struct Line {
    /// `authority`, `node` or `client`.
    kind: &'static str,
    name: String,
    /// Only clients have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    role: Option<String>,
    serial: String,
    from: String,
    until: String,
    state: &'static str,
    /// Whether this node uses the certificate now, or the authority signs with it now.
    current: bool,
    names: Vec<String>,
}

impl Ls {
    pub(super) fn run(self, target: &Target) -> Result<(), Failure> {
        let lines = lines(&super::folder(target)?)?;
        if self.json {
            return print_json(&lines);
        }
        let mut rows = vec![["KIND", "NAME", "ROLE", "UNTIL", "STATE", "SERIAL"].map(str::to_owned)];
        rows.extend(lines.into_iter().map(|line| {
            let role = line.role.unwrap_or_else(|| "-".to_owned());
            let state = if line.current { format!("{}, in use", line.state) } else { line.state.to_owned() };
            [line.kind.to_owned(), line.name, role, line.until, state, line.serial]
        }));
        let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
        let widths: Vec<usize> = (0..6).map(width).collect();
        let text = rows.iter().map(|row| {
            let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}  "));
            cells.collect::<String>().trim_end().to_owned() + "\n"
        });
        print(&text.collect::<String>())
    }
}

fn lines(folder: &Folder) -> Result<Vec<Line>, Failure> {
    let (revoked, _) = revoked_serials(&folder.path(keys::CRL))?;
    let mut seen = BTreeSet::new();
    let mut found: Vec<(bool, CertificateInfo)> = Vec::new();
    for file in [keys::CA, keys::NODE].map(|file| folder.path(file)).into_iter().chain(folder.issued()) {
        if !file.exists() {
            continue;
        }
        for (place, certificate) in certificates(&file)?.iter().enumerate() {
            let info = certificate_info(certificate)?;
            if seen.insert(info.serial.clone()) {
                let own = [keys::CA, keys::NODE].iter().any(|name| file.ends_with(name));
                found.push((own && place == 0, info));
            }
        }
    }
    // Of the certificates of one key, only the one in use or the newest matters.
    found.sort_by_key(|(current, info)| std::cmp::Reverse((*current, info.until)));
    let mut public_keys = BTreeSet::new();
    found.retain(|(_, info)| public_keys.insert(info.public_key.clone()));
    // Authorities first, then nodes, then clients, each by name and expiry date.
    found.sort_by_key(|(current, info)| {
        let rank = match info.unit.as_str() {
            keys::AUTHORITY => 0,
            regrow_api::access::NODE | regrow_api::access::WORKER => 1,
            _ => 2,
        };
        (rank, info.subject.clone(), !current, info.until)
    });
    let line = |(current, info): (bool, CertificateInfo)| {
        let state = info.state(now(), &revoked).as_str();
        let (kind, role) = match info.unit.as_str() {
            keys::AUTHORITY => ("authority", None),
            regrow_api::access::NODE => ("node", None),
            regrow_api::access::WORKER => ("worker", None),
            role => ("client", Some(role.to_owned())),
        };
        let (from, until) = (day(info.from), day(info.until));
        Line { kind, name: info.subject, role, serial: info.serial, from, until, state, current, names: info.names }
    };
    Ok(found.into_iter().map(line).collect())
}
