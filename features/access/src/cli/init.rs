use clap::Args;
use regrow_client::credentials::data_folder;
use regrow_client::exit::{Code, Failure, print, say};
use regrow_client::host::node_name;
use regrow_client::keys::{self, CertificateRequest, Folder, day};
use regrow_client::target::Target;
use std::net::IpAddr;

/// Create a cluster's certificates, gossip key and admin token
///
/// Creates a certificate authority, this node's certificate, the gossip key and a
/// token with the role admin, in keys/ in the data folder. An agent that finds them
/// there serves TLS and asks clients for credentials, and can then listen on
/// addresses other than loopback. Run this once, on one machine. For the other
/// machines, run `regrow key node` here. `regrow node add` does all this over ssh.
///
/// Examples:
///   regrow init --data /var/lib/regrow --address 10.0.0.11
///   regrow init --node web-1 --address 10.0.0.11 --address web-1.example.net
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Init {
    /// This node's name. Default: the host's name
    #[arg(long, env = "REGROW_NODE", value_name = "NAME")]
    node: Option<String>,
    /// IP address or DNS name at which others reach this node; can be repeated
    #[arg(long, value_name = "IP|DNS")]
    address: Vec<String>,
    #[command(flatten)]
    validity: super::key::Validity,
}

impl Init {
    /// Runs the command.
    pub fn run(self, target: &Target) -> Result<(), Failure> {
        let data = data_folder(target.data.as_deref(), true);
        let node = node_name(self.node.as_deref())?;
        let names = keys::names(node.as_str(), &self.address)?;
        let folder = Folder::of(&data);
        refuse_what_is_there(&folder)?;
        folder.create()?;
        folder.write(keys::ADMIN_TOKEN, &format!("{}\n", keys::token()?))?;
        let wanted = CertificateRequest {
            subject: node.to_string(),
            purpose: keys::Purpose::Node,
            names,
            lifetime: self.validity.lifetime(),
        };
        let (authority, signed) = keys::found(&folder, &wanted)?;
        let reached = signed.names.join(", ");
        print(&format!(
            "{}\n  \
             ca.pem       certificate of the authority, valid until {}; every client needs it\n  \
             ca.key       private key of the authority; it can issue any certificate: keep it secret, and a copy elsewhere\n  \
             node.pem     certificate of {node}, valid until {}, for {reached}\n  \
             node.key     private key of {node}\n  \
             gossip.key   encrypts gossip; the same on all nodes\n  \
             admin.token  token with the role admin\n",
            folder.as_path().display(),
            day(authority.until),
            day(signed.until),
        ))?;
        if self.address.is_empty() {
            say(
                "Warning: without --address, the certificate is valid only for connections from this machine. To add an \
                 address, run `regrow key rotate node --address IP`.",
            );
        }
        let ip = self.address.iter().find(|address| address.parse::<IpAddr>().is_ok());
        let address = ip.map(|ip| format!(" --address {ip}")).unwrap_or_default();
        let data = data.display();
        say(format!(
            "Next:\n  \
             regrow agent --data {data} --node {node}{address} --etcd 0.0.0.0:2379 --http 0.0.0.0:8500 --gossip 0.0.0.0:7946\n  \
             regrow key node NAME --address IP --data {data}      for each other machine\n  \
             regrow key client NAME --role operator --data {data}  for people and programs"
        ));
        Ok(())
    }
}

/// Refuses to overwrite keys. An existing gossip key is kept and used.
fn refuse_what_is_there(folder: &Folder) -> Result<(), Failure> {
    let made = [keys::CA, keys::CA_KEY, keys::CA_OLD_KEY, keys::NODE, keys::NODE_KEY, keys::CRL, keys::ADMIN_TOKEN];
    let Some(found) = made.into_iter().map(|file| folder.path(file)).find(|path| path.exists()) else { return Ok(()) };
    let hint = if folder.path(keys::CA).exists() {
        "to list them, run `regrow key ls`; to replace them, `regrow key rotate`; for another cluster, choose another --data"
    } else {
        "they are incomplete, perhaps because `regrow init` was interrupted: move the folder away and run this again"
    };
    Err(Failure::new(Code::Refused, format!("keys already exist: {}", found.display())).with_hint(hint))
}
