//! Brings certificates and the account's thumbprint to HAProxy: into files for its next start, and through its socket for now.

use super::RoundError;
use crate::client::haproxy::{CheckError, Folder, FolderError};
use crate::decide::config::{ACCOUNT_MAP, CERTIFICATE_LIST, Config, Files};
use regrow_agent::Agent;
use regrow_model::proxy::key_label;
use regrow_model::proxy::{IssuedCertificate, Issuer, ProxyState};
use regrow_model::{Digest, Domain, View};
use regrow_proxy_planner as route;
use regrow_scheduler::proxies;
use regrow_text::Secret;
use std::collections::{BTreeMap, BTreeSet};

const PREFIX: &str = "certificate-";
const CHECKED_FILE: &str = "certificate-check.pem";

#[derive(Default)]
pub(super) struct Certificates {
    /// The digest of each chain that is in its file.
    written: BTreeMap<Domain, Digest>,
    /// Those of which the worker may have an earlier version.
    unsent: BTreeSet<Domain>,
    thumbprint: String,
}

/// Why a new certificate is not in its file. The file keeps the previous certificate.
#[derive(Debug, thiserror::Error)]
enum InstallError {
    /// This node cannot decrypt the private key.
    #[error("{0}")]
    Unseal(String),
    /// With HAProxy's reason.
    #[error("{0}")]
    Refused(String),
    /// HAProxy could not check the certificate.
    #[error(transparent)]
    Unchecked(CheckError),
    #[error(transparent)]
    Folder(#[from] FolderError),
}

impl Certificates {
    /// Writes the files that have changed. One that cannot be had stays as it is, and its routes are named in `state`.
    pub(super) async fn write(
        &mut self,
        agent: &Agent,
        folder: &Folder,
        view: &View,
        loaded: &Config,
        state: &mut ProxyState,
    ) -> Result<(), FolderError> {
        self.thumbprint = thumbprint(view).to_owned();
        folder.write(ACCOUNT_MAP, &format!("thumbprint {}\n", self.thumbprint))?;
        let mut needed = loaded.secure_domains();
        for (name, route) in &view.routes {
            for domain in route.spec.secure_domains() {
                needed.insert(domain);
                if let Some((issued_for, issued)) = route::served_certificate(view, domain)
                    && let Err(why) = self.write_one(agent, folder, domain, issued_for, issued).await
                {
                    state.refused.insert(name.clone(), format!("cannot use the new certificate of {domain}: {why}"));
                }
            }
        }
        self.written.retain(|domain, _| needed.contains(domain));
        let files: BTreeSet<String> = needed.into_iter().map(file).collect();
        folder.retain(PREFIX, |name| files.contains(name));
        Ok(())
    }

    /// Each certificate serves only its own domain, whatever other names it has.
    pub(super) fn list(&self, folder: &Folder, config: &mut Config) -> Result<(), FolderError> {
        config.except_own_certificates(|domain| folder.has(&file(domain)));
        let present = config.secure_domains().into_iter().filter(|domain| folder.has(&file(domain)));
        let lines = present.map(|domain| format!("{} {}\n", file(domain), config.filters(domain)));
        folder.write(CERTIFICATE_LIST, &lines.collect::<String>())
    }

    /// Gives the worker the certificates of this configuration, and removes all others.
    pub(super) async fn send(&mut self, folder: &Folder, config: &Config) -> Result<(), RoundError> {
        let sockets = folder.sockets();
        sockets.set_thumbprint(&self.thumbprint).await?;
        if config.https.is_empty() {
            return Ok(());
        }
        let mut unwanted = sockets.certificates().await?;
        for domain in config.secure_domains() {
            let file = file(domain);
            let is_current = unwanted.remove(&file) && !self.unsent.contains(domain);
            if !is_current && let Ok(pem) = folder.read(&file) {
                let pem = Secret::new(String::from_utf8_lossy(&pem).into_owned());
                sockets.set_certificate(&file, &config.filters(domain), &pem).await?;
            }
        }
        for file in unwanted {
            sockets.remove_certificate(&file).await?;
        }
        self.mark_loaded();
        Ok(())
    }

    pub(super) fn mark_loaded(&mut self) {
        self.unsent.clear();
    }

    /// A name below a wildcard gets a copy of that certificate, so that its own can replace the copy without a reload.
    async fn write_one(
        &mut self,
        agent: &Agent,
        folder: &Folder,
        domain: &Domain,
        issued_for: &Domain,
        issued: &IssuedCertificate,
    ) -> Result<(), InstallError> {
        let (digest, file) = (Digest::of([issued.chain.as_bytes()]), file(domain));
        if self.written.get(domain) == Some(&digest) && folder.has(&file) {
            return Ok(());
        }
        let key = agent.unseal(&key_label(issued_for), &issued.key).await.map_err(InstallError::Unseal)?;
        let pem = Secret::new(issued.chain.clone() + key.expose());
        // This node's OpenSSL may find it too weak, and would then refuse the whole configuration.
        if matches!(issued.issuer, Issuer::Secrets(_)) {
            folder.write(CHECKED_FILE, pem.expose())?;
            match folder.check(&Files::with_certificate(CHECKED_FILE)).await {
                Ok(()) => {}
                Err(CheckError::Refused(reason)) => return Err(InstallError::Refused(reason)),
                Err(error) => return Err(InstallError::Unchecked(error)),
            }
        }
        folder.write(&file, pem.expose())?;
        self.written.insert(domain.clone(), digest);
        self.unsent.insert(domain.clone());
        Ok(())
    }
}

/// The end of the proxies' answer to a challenge.
pub(crate) fn thumbprint(view: &View) -> &str {
    let account = view.proxy_keys.as_ref().and_then(|keys| keys.accounts.get(proxies::settings(view).acme.url()));
    account.map_or("none", |account| &account.thumbprint)
}

/// A domain can be longer than a file's name.
fn file(domain: &Domain) -> String {
    format!("{PREFIX}{}.pem", Digest::of([domain.as_str().as_bytes()]))
}
