use super::Validity;
use clap::{Args, Subcommand};
use regrow_client::exit::{Code, Failure, print, say};
use regrow_client::keys::{
    self, Authority, CertificateRequest, Folder, certificate_info, certificates, day, pem, revoked_serials,
};
use regrow_client::target::Target;

/// Replace this node's certificate, or the certificate authority
///
/// Running agents load new certificates within a second and keep their connections.
/// To rotate the gossip key, use `regrow serf gossip keys`.
///
/// To replace the authority without an interruption:
///   1. regrow key rotate ca             from now on, both authorities are trusted
///   2. copy keys/ca.pem to keys/ of every node, and to clients
///   3. regrow key rotate node           for this node; `regrow key node` for others
///   4. regrow key rotate ca --finish    the old authority is no longer trusted
///   5. copy keys/ca.pem again
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Rotate {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    /// Create a new key and certificate for this node, for the same addresses
    Node {
        /// Additional IP address or DNS name of the node; can be repeated
        #[arg(long, value_name = "IP|DNS")]
        address: Vec<String>,
        #[command(flatten)]
        validity: Validity,
    },
    /// Create a new authority. The old one stays trusted until --finish
    Ca {
        /// Stop trusting the old authority
        #[arg(long)]
        finish: bool,
    },
}

impl Rotate {
    pub(super) fn run(self, target: &Target) -> Result<(), Failure> {
        let folder = super::folder(target)?;
        match self.what {
            What::Node { address, validity } => node(&folder, &address, validity),
            What::Ca { finish: false } => begin(&folder),
            What::Ca { finish: true } => finish(&folder),
        }
    }
}

fn node(folder: &Folder, more: &[String], validity: Validity) -> Result<(), Failure> {
    let (_, old) = folder.certificate(keys::NODE)?;
    let authority = Authority::of(folder, keys::CA_KEY)?.ok_or_else(|| {
        let hint = format!("on a node that has it, run `regrow key node {} --address IP`", old.subject);
        Failure::new(Code::NotFound, "the private key of the certificate authority is missing").with_hint(hint)
    })?;
    let given: Vec<String> = old.names.iter().chain(more).cloned().collect();
    let names = keys::names(&old.subject, &given)?;
    let signed = authority.sign(&CertificateRequest {
        subject: old.subject.clone(),
        purpose: keys::Purpose::Node,
        names,
        lifetime: validity.lifetime(),
    })?;
    folder.keep(&signed.info.serial, &signed.certificate)?;
    // An agent that finds only one of them changed keeps its old pair and retries.
    folder.write(keys::NODE_KEY, &signed.key)?;
    folder.write(keys::NODE, &signed.certificate)?;
    print(&format!(
        "{} has the certificate {}, valid until {}\n",
        old.subject,
        signed.info.serial,
        day(signed.info.until)
    ))?;
    say(format!(
        "The old certificate stays valid until {}. If its key has leaked, run: regrow key revoke {}",
        day(old.until),
        old.serial
    ));
    Ok(())
}

fn begin(folder: &Folder) -> Result<(), Failure> {
    let old = Authority::open(folder)?;
    if folder.path(keys::CA_OLD_KEY).exists() {
        let hint = "to finish it, run `regrow key rotate ca --finish`";
        return Err(
            Failure::new(Code::Refused, "the last replacement of the authority is not finished").with_hint(hint)
        );
    }
    let _lock = folder.lock()?;
    let old_key = folder.read_if_there(keys::CA_KEY)?.unwrap_or_default();
    let (new, own) = Authority::create()?;
    let (revoked, number) = revoked_serials(&folder.path(keys::CRL))?;
    let lists = [&new, &old].map(|authority| authority.revoke(&revoked, number + 1));
    let lists = lists.into_iter().collect::<Result<Vec<_>, _>>()?;
    // In this order, ca.pem has the certificate of the current key even if this is interrupted.
    folder.write(keys::CA, &(own.certificate + &pem("CERTIFICATE", old.certificate())))?;
    folder.write(keys::CA_OLD_KEY, &old_key)?;
    folder.write(keys::CA_KEY, &own.key)?;
    folder.write(keys::CRL, &lists.concat())?;
    print(&format!("{} issues certificates from now on, valid until {}\n", own.info.subject, day(own.info.until)))?;
    say(format!(
        "Next:\n  copy {} to keys/ of every other node, and to clients\n  run `regrow key rotate node` here, and `regrow \
                 key node` and `regrow key client` for the others\n  regrow key rotate ca --finish",
        folder.path(keys::CA).display()
    ));
    Ok(())
}

fn finish(folder: &Folder) -> Result<(), Failure> {
    let authority = Authority::open(folder)?;
    if !folder.path(keys::CA_OLD_KEY).exists() {
        let hint = "to start one, run `regrow key rotate ca`";
        return Err(Failure::new(Code::Refused, "no replacement of the authority is in progress").with_hint(hint));
    }
    let own = certificates(&folder.path(keys::NODE))?.first().map(certificate_info).transpose()?;
    let name = certificate_info(authority.certificate())?;
    if own.is_some_and(|own| own.issuer != name.issuer) {
        let hint = "to replace it, run `regrow key rotate node`";
        let text = "this node still uses a certificate of the old authority";
        return Err(Failure::new(Code::Refused, text).with_hint(hint));
    }
    let (revoked, number) = revoked_serials(&folder.path(keys::CRL))?;
    let lock = folder.lock()?;
    folder.write(keys::CA, &pem("CERTIFICATE", authority.certificate()))?;
    folder.remove(keys::CA_OLD_KEY)?;
    drop(lock);
    keys::revocation::extend(folder, revoked, number)?;
    print(&format!("from now on, only {} is trusted\n", name.subject))?;
    say(format!("Next:\n  copy {} to keys/ of every other node, and to clients", folder.path(keys::CA).display()));
    Ok(())
}
