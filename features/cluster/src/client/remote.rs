//! A machine that is set up over ssh. All steps share one connection.

use super::package::{Package, Packages};
use super::release::Release;
use super::scripts;
use crate::decide::machine::Machine;
use crate::decide::nat;
use crate::decide::plan::Format;
use crate::decide::problem::PackageMismatch;
use crate::decide::programs::{Program, SystemVersion};
use crate::decide::release::ReleaseFile;
use regrow_client::confirm::{ask_hidden, can_ask};
use regrow_client::connection::Client;
use regrow_client::context::{CLUSTER_INFO, ClusterInfo};
use regrow_client::credentials::SYSTEM_DATA;
use regrow_client::exit::{Code, Failure};
use regrow_client::keys::{certificate_info, now, parse_certificates};
use regrow_client::ssh::{LoginError, Ssh};
use regrow_model::programs::ProgramVersion;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::Mutex;
use tokio::time::timeout;

/// Machines that are worked on at a time: fewer than the ten logins at once that a jump host takes by default.
pub(crate) const AT_ONCE: usize = 8;
const INSPECTION_MAX: Duration = Duration::from_secs(60);
const STEP_MAX: Duration = Duration::from_secs(20 * 60);
const PASSWORD_TRIES: u32 = 3;
const OUTPUT_BYTES_MAX: u64 = 4 << 20;

/// Only one machine at a time asks the user something.
static TERMINAL: Mutex<()> = Mutex::const_new(());

pub(crate) struct RemoteMachine {
    /// The login as the user gave it.
    pub(crate) login: Ssh,
    /// Its state before any step.
    pub(crate) machine: Machine,
    /// The address at which this machine reaches it, unless a jump host or a tunnel is in between.
    pub(crate) dialed: Option<IpAddr>,
    shared: Ssh,
    _socket_folder: TempDir,
}

impl RemoteMachine {
    /// Whether its running agent is a worker.
    pub(crate) async fn is_worker(&self) -> Result<bool, Failure> {
        Ok(self.client().get::<ClusterInfo>(CLUSTER_INFO).await?.worker)
    }

    /// Logs in and inspects the machine. On a terminal, `ssh` and `sudo` may ask.
    pub(crate) async fn open(login: Ssh, accepts_new_key: bool) -> Result<RemoteMachine, Failure> {
        // The path of a socket must be short.
        let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
        let folder = tempfile::Builder::new()
            .prefix("regrow-")
            .permissions(private)
            .tempdir_in("/tmp")
            .map_err(Failure::failed)?;
        let socket = format!("ControlPath={}/ssh", folder.path().display());
        let options = [&socket, "ControlMaster=auto", "ControlPersist=10m"].into_iter();
        let options = options.chain(accepts_new_key.then_some("StrictHostKeyChecking=accept-new"));
        let asking = options.fold(login.clone(), Ssh::with_option);
        let shared = asking.clone().with_option("BatchMode=yes");
        let mut remote =
            RemoteMachine { login, machine: Machine::default(), dialed: None, shared, _socket_folder: folder };
        remote.log_in(&asking).await?;
        remote.machine = remote.inspect().await?;
        let resolved = remote.direct_addresses().await;
        let outer = nat::outer_address(&remote.machine, &resolved);
        remote.dialed = outer.or(remote.machine.addresses.iter().copied().find(|own| resolved.contains(own)));
        remote.machine.nat_address = remote.machine.nat_address.or(outer);
        Ok(remote)
    }

    pub(crate) async fn inspect(&self) -> Result<Machine, Failure> {
        let asked = now();
        let report =
            timeout(INSPECTION_MAX, self.script(scripts::INSPECT, "")).await.map_err(|_| late(INSPECTION_MAX))??;
        let mut machine = Machine::parse(&report, asked, now());
        let certificate = parse_certificates(&machine.certificate).first().map(certificate_info).transpose()?;
        machine.certified =
            certificate.iter().flat_map(|info| &info.names).filter_map(|name| name.parse().ok()).collect();
        machine.is_worker = certificate.as_ref().is_some_and(|info| info.is_of_worker());
        machine.node = certificate.and_then(|info| info.subject.parse().ok());
        Ok(machine)
    }

    /// The addresses of the host that ssh connects to. Empty behind a jump host, for which its name may mean another machine.
    async fn direct_addresses(&self) -> Vec<IpAddr> {
        let mut settings = self.login.clone();
        settings.arguments.push("-G".to_owned());
        let Ok(output) = settings.command().stdin(Stdio::null()).output().await else { return Vec::new() };
        let settings = String::from_utf8_lossy(&output.stdout);
        let setting = |name: &str| settings.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        let is_direct = setting("proxyjump").or(setting("proxycommand")).is_none();
        let Some(host) = setting("hostname").filter(|_| is_direct) else { return Vec::new() };
        let found = tokio::net::lookup_host((host, 0)).await;
        found.into_iter().flatten().map(|address| address.ip()).collect()
    }

    pub(crate) async fn install(&self, package: &Package, packages: &Packages) -> Result<(), Failure> {
        let format = match package.build.format {
            Format::Program => "program",
            Format::Deb => "deb",
            Format::Rpm => "rpm",
            Format::Tar => "tar",
            Format::Client => return Err(Failure::new(Code::Refused, PackageMismatch::Client)),
        };
        let path = packages.fetch(package).await?;
        self.upload(&path, scripts::INSTALL, &format!("{format} {}", package.build.sha256)).await
    }

    /// Installs or updates etcd or HAProxy from the release.
    pub(crate) async fn bring(&self, program: Program, file: &ReleaseFile, release: &Release) -> Result<(), Failure> {
        let path = release.fetch(file).await?;
        self.upload(&path, scripts::BRING, &format!("{} {}", program.as_str(), file.sha256)).await
    }

    /// The versions of etcd and HAProxy that it has, or that its package manager would install.
    pub(crate) async fn system_versions(&self) -> Result<BTreeMap<Program, SystemVersion>, Failure> {
        let is_installed = |program: Program| self.machine.programs.contains(program.as_str());
        let missing =
            Vec::from_iter(Program::ALL.into_iter().filter(|program| !is_installed(*program)).map(Program::as_str));
        let offers =
            if missing.is_empty() { String::new() } else { self.script(scripts::OFFERS, &missing.join(" ")).await? };
        let version = |program: Program| {
            let installed = self.machine.program_versions.get(&program).copied();
            let offer = offers.lines().find_map(|line| line.strip_prefix(program.as_str()));
            match (installed.or_else(|| ProgramVersion::find(offer?)), offer) {
                (Some(version), _) => SystemVersion::Known(version),
                (None, Some(_)) => SystemVersion::Absent,
                (None, None) => SystemVersion::Unknown,
            }
        };
        Ok(Program::ALL.into_iter().map(|program| (program, version(program))).collect())
    }

    async fn upload(&self, path: &Path, script: &str, arguments: &str) -> Result<(), Failure> {
        let file = tokio::fs::File::open(path).await.map_err(Failure::failed)?;
        self.run(&scripts::with_arguments(script, arguments), file).await.map(drop)
    }

    pub(crate) async fn script(&self, script: &str, arguments: &str) -> Result<String, Failure> {
        self.run(&scripts::with_arguments(script, arguments), tokio::io::empty()).await
    }

    /// Runs a command of Regrow there. `arguments` are words of `sh`.
    pub(crate) async fn regrow(&self, arguments: &str, input: &str) -> Result<String, Failure> {
        let unset = "unset REGROW_AGENT REGROW_CONTEXT REGROW_JOIN_TOKEN REGROW_TOKEN_FILE";
        self.run(&format!("{unset}; exec regrow --data {SYSTEM_DATA} {arguments}"), input.as_bytes()).await
    }

    /// A client of its agent.
    pub(crate) fn client(&self) -> Client {
        Client::over_ssh(self.shared.clone())
    }

    async fn log_in(&mut self, asking: &Ssh) -> Result<(), Failure> {
        let mut result =
            timeout(INSPECTION_MAX, self.shared.start("")).await.map_err(|_| late(INSPECTION_MAX))?.map(drop);
        if can_ask() && matches!(result, Err(LoginError::Untrusted(_) | LoginError::Sudo(_))) {
            let _terminal = TERMINAL.lock().await;
            result = asking.start("").await.map(drop);
            if matches!(&result, Err(LoginError::Sudo(why)) if why.contains("is required")) {
                for tries in 0..PASSWORD_TRIES {
                    let question =
                        format!("{}Password for sudo on {}", if tries > 0 { "Refused. " } else { "" }, self.login.host);
                    self.shared.sudo_password = Some(ask_hidden(&question).await?);
                    result = self.shared.start("").await.map(drop);
                    if !matches!(result, Err(LoginError::Sudo(_))) {
                        break;
                    }
                }
            }
        }
        Ok(result?)
    }

    async fn run(&self, script: &str, input: impl AsyncRead + Unpin) -> Result<String, Failure> {
        let step = async {
            let (remote, mut pipe, output) = self.shared.start(script).await?;
            let mut input = tokio::io::BufReader::with_capacity(1 << 20, input);
            let mut printed = Vec::new();
            // A script that ends early closes both pipes, and its own message says why.
            let _ = tokio::join!(async move { tokio::io::copy_buf(&mut input, &mut pipe).await }, async {
                output.take(OUTPUT_BYTES_MAX).read_to_end(&mut printed).await
            });
            remote.finish().await.map(|()| String::from_utf8_lossy(&printed).into_owned())
        };
        timeout(STEP_MAX, step).await.map_err(|_| late(STEP_MAX))?
    }
}

impl Drop for RemoteMachine {
    fn drop(&mut self) {
        self.shared.arguments.push("-Oexit".to_owned());
        let _ = self.shared.command().into_std().stdin(Stdio::null()).stderr(Stdio::null()).status();
    }
}

fn late(limit: Duration) -> Failure {
    Failure::new(
        Code::TimedOut,
        format!("the machine has not finished a step within {}", humantime::format_duration(limit)),
    )
}
