//! Reports from the system's own services: audit records and time synchronisation.

use super::{blocking_in_time, in_time};
use regrow_control::doctor::denials::{AuditLog, SecurityModule};
use regrow_control::doctor::{Reading, Unreadable};
use regrow_sys::file::if_exists;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::process::Stdio;
use tokio::process::Command;

/// Where auditd writes. Without auditd the records are in the kernel's log.
const AUDIT_LOG: &str = "/var/log/audit/audit.log";
/// How much of its end is read: the size at which auditd rotates it by default.
const AUDIT_BYTES_MAX: u64 = 8 << 20;

/// The records of the security module. `None`: none enforces a policy.
pub async fn audit_log() -> Option<AuditLog> {
    let has = |path, value| fs::read_to_string(path).is_ok_and(|text| text.trim() == value);
    let module = if has("/sys/fs/selinux/enforce", "1") {
        SecurityModule::SeLinux
    } else if has("/sys/module/apparmor/parameters/enabled", "Y") {
        SecurityModule::AppArmor
    } else {
        return None;
    };
    let records = match blocking_in_time(auditd_records).await {
        Ok(Some(records)) => Ok(records),
        Ok(None) => output("dmesg", &[]).await,
        Err(why) => Err(why.at(AUDIT_LOG)),
    };
    Some(AuditLog { module, records })
}

/// Whether the kernel counts its clock as synchronised, by whichever time daemon.
pub async fn is_clock_synchronised() -> Reading<bool> {
    Ok(output("timedatectl", &["show", "--property=NTPSynchronized", "--value"]).await?.trim() == "yes")
}

fn auditd_records() -> io::Result<Option<String>> {
    let Some(mut file) = if_exists(File::open(AUDIT_LOG))? else { return Ok(None) };
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(AUDIT_BYTES_MAX)))?;
    let mut bytes = Vec::new();
    file.take(AUDIT_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
}

async fn output(program: &str, arguments: &[&str]) -> Reading<String> {
    let mut command = Command::new(program);
    // systemd's tools would report their exit status as the agent's.
    command.args(arguments).env_remove("NOTIFY_SOCKET").stdin(Stdio::null()).kill_on_drop(true);
    let output = in_time(command.output()).await.map_err(|why| why.at(program))?;
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        return Err(Unreadable::failed(errors.lines().next().unwrap_or("failed")).at(program));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
