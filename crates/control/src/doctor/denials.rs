//! Denials by SELinux and AppArmor, from the kernel's audit records.

use super::finding::{Finding, Reading};
use regrow_text::counted;

use regrow_model::Time;
use std::collections::BTreeMap;

/// Older denials have probably been dealt with.
const AGE_SECONDS_MAX: u64 = 3_600;
/// Programs that get a finding.
const PROGRAMS_MAX: usize = 10;

/// A Linux security module that enforces a policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecurityModule {
    /// As on RHEL.
    SeLinux,
    /// As on Debian and Ubuntu.
    AppArmor,
}

/// What a security module has logged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditLog {
    /// The module.
    pub module: SecurityModule,
    /// The latest records, one on each line, the oldest first.
    pub records: Reading<String>,
}

/// Judges the denials of the last hour. `None`: no module enforces a policy.
///
/// A denial is a problem if its record names Regrow or the data folder. Most machines log some for other programs.
pub fn judge(log: Option<AuditLog>, data_folder: &str, now: Time) -> Vec<Finding> {
    let Some(AuditLog { module, records }) = log else {
        return vec![Finding::ok("neither SELinux nor AppArmor enforces a policy")];
    };
    let (name, fix) = match module {
        SecurityModule::SeLinux => {
            ("SELinux", "ausearch -m avc -ts today | audit2allow -M local; review local.te, then: semodule -i local.pp")
        }
        SecurityModule::AppArmor => ("AppArmor", "aa-logprof"),
    };
    let records = match records {
        Ok(records) => records,
        Err(why) => return vec![Finding::unreadable(&format!("denials by {name}"), why)],
    };
    let mut programs = BTreeMap::new();
    for record in records.lines().filter(|record| is_denial(module, record) && is_recent(record, now)) {
        let is_unrelated = !record.contains("regrow") && !record.contains(data_folder);
        let program = between(record, " comm=\"", "\"").unwrap_or("a program");
        let (count, last) = programs.entry((is_unrelated, program)).or_insert((0, record));
        *count += 1;
        *last = record;
    }
    if programs.is_empty() {
        return vec![Finding::ok(format!("{name} logged no denial in the last hour"))];
    }
    let findings = programs.into_iter().take(PROGRAMS_MAX).map(|((is_unrelated, program), (count, last))| {
        let (times, last) = (counted(count, "time"), operation(module, last));
        let text = format!("{name} denied {program} access {times} in the last hour, most recently: {last}");
        let finding = if is_unrelated { Finding::note(text) } else { Finding::problem(text) };
        finding.with_fix(fix)
    });
    findings.collect()
}

fn is_denial(module: SecurityModule, record: &str) -> bool {
    match module {
        SecurityModule::SeLinux => record.contains("avc:  denied") && !record.contains("permissive=1"),
        SecurityModule::AppArmor => record.contains("apparmor=\"DENIED\""),
    }
}

/// A record has its time as `audit(SECONDS.MILLISECONDS:SERIAL)`.
fn is_recent(record: &str, now: Time) -> bool {
    let seconds = between(record, "audit(", ".").and_then(|seconds| seconds.parse().ok());
    seconds.is_some_and(|seconds| (now.0 / 1_000).saturating_sub(seconds) <= AGE_SECONDS_MAX)
}

/// What was denied, as `open /etc/shadow`.
fn operation(module: SecurityModule, record: &str) -> String {
    let verb = match module {
        SecurityModule::SeLinux => between(record, "{ ", " }"),
        SecurityModule::AppArmor => between(record, " operation=\"", "\""),
    };
    let object = between(record, " path=\"", "\"").or_else(|| between(record, " name=\"", "\""));
    verb.into_iter().chain(object).collect::<Vec<_>>().join(" ")
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(text.split_once(start)?.1.split_once(end)?.0)
}
