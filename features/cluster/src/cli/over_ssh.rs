//! The commands that another `regrow` runs on a node, through ssh.

use clap::Args;
use regrow_client::connection::PROXY_READY;
use regrow_client::credentials::data_folder;
use regrow_client::exit::{Code, Failure, print, print_bytes};
use regrow_client::keys::{Authority, CA_LIFETIME, CertificateRequest, Folder, Purpose, Role, signing_request};
use regrow_client::target::Target;
use std::io::Read;
use std::net::Shutdown;
use std::os::unix::net::UnixStream;

/// Connect standard input and output to the agent's socket
#[derive(Args)]
pub struct Proxy {}

/// Issue an administrator's certificate for the signing request on standard input
#[derive(Args)]
pub struct Certify {
    /// The name in the audit log
    name: String,
}

impl Proxy {
    pub(super) fn run(self, target: &Target) -> Result<(), Failure> {
        let path = data_folder(target.data.as_deref(), false).join("regrow.sock");
        let failed =
            |error| Failure::new(Code::Unreachable, format!("no agent answers at {}: {error}", path.display()));
        let mut responses = UnixStream::connect(&path).map_err(failed)?;
        let mut requests = responses.try_clone().map_err(failed)?;
        print_bytes(&[PROXY_READY])?;
        std::thread::spawn(move || {
            let _ = std::io::copy(&mut std::io::stdin(), &mut requests);
            requests.shutdown(Shutdown::Both)
        });
        let mut buffer = vec![0; 64 << 10];
        while let count @ 1.. = responses.read(&mut buffer).map_err(failed)? {
            print_bytes(&buffer[..count])?;
        }
        Ok(())
    }
}

impl Certify {
    pub(super) fn run(self, target: &Target) -> Result<(), Failure> {
        let request: Result<Vec<String>, _> = std::io::stdin().lines().collect();
        let key = signing_request::public_key(&request.map_err(Failure::usage)?.join("\n"))?;
        let wanted = CertificateRequest {
            subject: self.name,
            purpose: Purpose::Client(Role::Admin),
            names: Vec::new(),
            lifetime: CA_LIFETIME,
        };
        print(&Authority::issue_and_keep(&Folder::of(&data_folder(target.data.as_deref(), false)), &wanted, &key)?)
    }
}
