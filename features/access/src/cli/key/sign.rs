use super::Validity;
use clap::Args;
use regrow_client::exit::{Code, Failure, print, say};
use regrow_client::keys::{self, Authority, CertificateRequest, Folder, IssuedCertificate, Role, day};
use regrow_client::target::Target;
use regrow_model::Name;
use std::net::IpAddr;
use std::path::PathBuf;

/// Issue the keys of another node
///
/// Creates a folder to copy to keys/ in that node's data folder. It has the node's
/// certificate and private key, the certificate of the authority, the revocation
/// list and the gossip key.
///
/// Examples:
///   regrow key node web-2 --address 10.0.0.12
///   ssh root@10.0.0.12 mkdir -p -m 700 /var/lib/regrow/keys
///   scp web-2-keys/* root@10.0.0.12:/var/lib/regrow/keys/
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Node {
    /// Name of the node, as in `--node` of its agent
    name: String,
    /// IP address or DNS name at which others reach the node; can be repeated
    #[arg(long, value_name = "IP|DNS", required = true)]
    address: Vec<String>,
    /// For a worker: it has rights only for its own work, and gets no gossip key
    #[arg(long)]
    worker: bool,
    /// Folder to create. Default: NAME-keys
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    validity: Validity,
}

/// Issue a client certificate for a user or a program
///
/// Creates a folder with the certificate, to give to its user. A client with a
/// certificate needs no token. If a role allows too much, use `regrow token create`:
/// tokens can be limited to some keys or objects.
///
/// Examples:
///   regrow key client ci --role operator
///   etcdctl --cacert ci-keys/ca.pem --cert ci-keys/client.pem --key ci-keys/client.key get --prefix /
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Client {
    /// Name of the user or program, which the audit log shows
    name: String,
    /// What the certificate allows
    #[arg(long, value_enum, default_value_t = Role::Reader)]
    role: Role,
    /// Folder to create. Default: NAME-keys
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    validity: Validity,
}

impl Node {
    pub(super) fn run(self, target: &Target) -> Result<(), Failure> {
        let name = Name::new(&self.name).map_err(|error| Failure::usage(format!("`{}`: {error}", self.name)))?;
        let (purpose, names, shared) = match self.worker {
            true => (keys::Purpose::Worker, keys::worker_names(&self.address)?, None),
            false => (keys::Purpose::Node, keys::names(name.as_str(), &self.address)?, Some(keys::GOSSIP)),
        };
        let out = out(self.out, &self.name)?;
        let folder = super::folder(target)?;
        if !self.worker && is_worker(&folder, &self.name)? {
            let hint = format!("add --worker; to make it a control node, first run `regrow node remove {name}`");
            return Err(Failure::new(Code::Refused, format!("{name} is a worker")).with_hint(hint));
        }
        let wanted =
            CertificateRequest { subject: self.name.clone(), purpose, names, lifetime: self.validity.lifetime() };
        let signed = Authority::open(&folder)?.sign(&wanted)?;
        hand_out(&folder, &out, &signed, (keys::NODE, keys::NODE_KEY), shared.as_slice())?;
        let CertificateRequest { subject, names, .. } = wanted;
        print(&format!(
            "{}\n  ca.pem, ca.crl      certificate authority and revocation list\n  node.pem, node.key  certificate of {subject}, \
                         serial {}, valid until {}, for {}\n{}",
            out.as_path().display(),
            signed.info.serial,
            day(signed.info.until),
            names.join(", "),
            shared.map_or("", |_| "  gossip.key          encrypts gossip\n"),
        ))?;
        let to = &self.address[0];
        let ip = self.address.iter().find(|address| address.parse::<IpAddr>().is_ok());
        let address = ip.map(|ip| format!(" --address {ip}")).unwrap_or_default();
        let flags = match self.worker {
            true => "--control https://THIS-NODE:8500 --http 0.0.0.0:8500",
            false => "--store https://THIS-NODE:2379 --http 0.0.0.0:8500 --gossip 0.0.0.0:7946",
        };
        say(format!(
            "Next:\n  ssh root@{to} mkdir -p -m 700 /var/lib/regrow/keys\n  \
             scp {0}/* root@{to}:/var/lib/regrow/keys/ && rm -r {0}\n  on {1}, if it is new: regrow agent --data /var/lib/regrow \
             --node {1}{address} {flags}",
            out.as_path().display(),
            self.name
        ));
        Ok(())
    }
}

impl Client {
    pub(super) fn run(self, target: &Target) -> Result<(), Failure> {
        if self.name.is_empty() || !self.name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.@".contains(c)) {
            let why = "use only letters, digits and - _ . @";
            return Err(Failure::usage(format!("`{}` is not a valid client name: {why}", self.name)));
        }
        let out = out(self.out, &self.name)?;
        let folder = super::folder(target)?;
        let wanted = CertificateRequest {
            subject: self.name,
            purpose: keys::Purpose::Client(self.role),
            names: Vec::new(),
            lifetime: self.validity.lifetime(),
        };
        let signed = Authority::open(&folder)?.sign(&wanted)?;
        hand_out(&folder, &out, &signed, (keys::CLIENT, keys::CLIENT_KEY), &[])?;
        let path = out.as_path().display();
        print(&format!(
            "{path}\n  ca.pem, ca.crl          certificate authority and revocation list\n  client.pem, client.key  certificate of {}, \
                         role {}, serial {}, valid until {}\n",
            wanted.subject,
            self.role.as_str(),
            signed.info.serial,
            day(signed.info.until),
        ))?;
        let client = format!("--cert {path}/client.pem --key {path}/client.key");
        say(format!(
            "Next:\n  etcdctl --cacert {path}/ca.pem {client} --endpoints https://NODE:2379 get --prefix /\n  \
             curl --cacert {path}/ca.pem {client} https://NODE:8500/api/status"
        ));
        Ok(())
    }
}

/// Whether the newest certificate of a node is that of a worker, and is not revoked.
fn is_worker(folder: &Folder, node: &str) -> Result<bool, Failure> {
    let (revoked, _) = keys::revoked_serials(&folder.path(keys::CRL))?;
    let newest = folder.issued_to_nodes().into_iter().rfind(|(_, info)| info.subject == node);
    Ok(newest.is_some_and(|(_, info)| info.is_of_worker() && !revoked.contains(&info.raw_serial)))
}

/// The folder to create. Refuses one that exists.
fn out(given: Option<PathBuf>, name: &str) -> Result<Folder, Failure> {
    let path = given.unwrap_or_else(|| PathBuf::from(format!("{name}-keys")));
    if path.exists() {
        let hint = "choose another folder with --out, or move this one away";
        return Err(Failure::new(Code::Refused, format!("{} already exists", path.display())).with_hint(hint));
    }
    Ok(Folder::at(path))
}

/// Writes a certificate and its key to a folder, with the files that belong to them.
fn hand_out(
    from: &Folder,
    to: &Folder,
    signed: &IssuedCertificate,
    own: (&str, &str),
    more: &[&str],
) -> Result<(), Failure> {
    from.keep(&signed.info.serial, &signed.certificate)?;
    to.create()?;
    for file in [keys::CRL].iter().chain(more) {
        if let Some(text) = from.read_if_there(file)? {
            to.write(file, &text)?;
        }
    }
    to.write(own.1, &signed.key)?;
    to.write(own.0, &signed.certificate)?;
    // Last, because a folder with this file counts as complete.
    match from.read_if_there(keys::CA)? {
        Some(text) => to.write(keys::CA, &text),
        None => Err(Failure::failed(format!("{} was removed while this command ran", from.path(keys::CA).display()))),
    }
}
