use clap::Args;
use regrow_client::exit::{Code, Failure, print};
use regrow_client::keys::{self, Authority, CertificateInfo, Folder, certificate_info, certificates, revoked_serials};
use regrow_client::target::Target;

/// Revoke certificates by serial number or by name
///
/// Agents refuse revoked certificates and close connections that use them. The agent
/// on this machine reads the new ca.crl by itself; the others get it from the store.
/// When a node has no valid certificate left, the other nodes also change the gossip key,
/// and the tokens that it made are revoked.
///
/// Examples:
///   regrow key revoke 4f5c1e0b…
///   regrow key revoke ci
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Revoke {
    /// Serial number, as `regrow key ls` shows it, or the name of a node or client to revoke all of its certificates
    #[arg(value_name = "SERIAL|NAME")]
    which: String,
}

impl Revoke {
    pub(super) fn run(self, target: &Target) -> Result<(), Failure> {
        let folder = super::folder(target)?;
        Authority::open(&folder)?;
        let (serials, _) = revoked_serials(&folder.path(keys::CRL))?;
        let chosen = chosen(&folder, &self.which)?;
        let new: Vec<&CertificateInfo> = chosen.iter().filter(|info| !serials.contains(&info.raw_serial)).collect();
        if new.is_empty() {
            return print(&format!("{} is revoked already\n", self.which));
        }
        keys::revocation::extend(&folder, new.iter().map(|info| info.raw_serial.clone()), 0)?;
        for info in new {
            print(&format!("revoked {} of {}\n", info.serial, info.subject))?;
        }
        Ok(())
    }
}

fn chosen(folder: &Folder, which: &str) -> Result<Vec<CertificateInfo>, Failure> {
    let serial: String = which.chars().filter(|c| *c != ':').collect::<String>().to_ascii_lowercase();
    // One serial number in 256 begins with a zero byte, which openssl leaves out.
    let is_serial = |known: &str| known.trim_start_matches('0') == serial.trim_start_matches('0');
    let mut all = Vec::new();
    for file in folder.issued() {
        for certificate in certificates(&file)? {
            all.push(certificate_info(&certificate)?);
        }
    }
    // A renewal keeps the key, so the other certificates of a key are as dangerous.
    let named = all.iter().filter(|info| is_serial(&info.serial) || info.subject == which);
    let public_keys: Vec<&Vec<u8>> = named.map(|info| &info.public_key).collect();
    let found: Vec<CertificateInfo> =
        all.iter().filter(|info| public_keys.contains(&&info.public_key)).cloned().collect();
    if found.is_empty() {
        let hint = "`regrow key ls` lists all certificates";
        return Err(Failure::new(
            Code::NotFound,
            format!("no certificate with the serial number or name `{which}` was issued here"),
        )
        .with_hint(hint));
    }
    let own = certificates(&folder.path(keys::NODE))?.first().map(certificate_info).transpose()?;
    if let Some(own) = own.filter(|own| found.iter().any(|info| info.serial == own.serial)) {
        let hint = "first replace it with `regrow key rotate node`, then revoke the old one by its serial number";
        let text =
            format!("this node still uses the certificate {}; other agents would refuse its connections", own.serial);
        return Err(Failure::new(Code::Refused, text).with_hint(hint));
    }
    Ok(found)
}
