//! The only way to skip a test.
//!
//! Rust's test harness cannot skip a test that has begun, so a skipped one looks as if it had passed. Therefore a test is
//! skipped only when a report will name it: `make test` sets `REGROW_SKIPPED` to a file, and prints that at its end. Without
//! the file, or with `CI=true`, the test fails.

use crate::Need;
use std::fs::OpenOptions;
use std::io::Write;

/// Declares the [`Need`]s of a test, in its first line: `needs!(Root, "haproxy", Installed("moto"));`.
///
/// If one is missing, the test fails. In `make test` and `make soak` without `CI=true` it is skipped and reported instead.
#[macro_export]
macro_rules! needs {
    ($($need:expr),+ $(,)?) => {{
        #[allow(unused_imports, reason = "a test may need only programs")]
        use $crate::Need::*;
        if $crate::is_skipped(env!("CARGO_PKG_NAME"), ::std::any::type_name_of_val(&|| ()), &[$($need.into()),+]) {
            return $crate::Skipped::skipped();
        }
    }};
}

/// The value that a skipped test returns.
pub trait Skipped {
    /// That value.
    fn skipped() -> Self;
}

impl Skipped for () {
    fn skipped() {}
}

impl<E> Skipped for Result<(), E> {
    fn skipped() -> Self {
        Ok(())
    }
}

/// `closure` is the name of a closure in the test. The report gets the line `PACKAGE TEST<tab>MISSING<tab>MISSING…`.
#[track_caller]
pub fn is_skipped(package: &str, closure: &str, needs: &[Need]) -> bool {
    let missing: Vec<String> = needs.iter().flat_map(|need| need.missing()).collect();
    if missing.is_empty() {
        return false;
    }
    let is_ci = std::env::var_os("CI").is_some_and(|value| value == "true");
    let Some(report) = std::env::var_os("REGROW_SKIPPED").filter(|_| !is_ci) else {
        let advice = match missing.iter().any(|need| need == "root") {
            true => "run it as root, in a machine that you can spare",
            false => "`make install-test` installs what scripts/install.sh lists",
        };
        panic!("this test needs {}; {advice}", missing.join(", "));
    };
    let test = closure.split_once("::").map_or(closure, |(_crate, path)| path).trim_end_matches("::{{closure}}");
    // One write, because other tests append to the file at the same time.
    let line = format!("{package} {test}\t{}\n", missing.join("\t"));
    let file = OpenOptions::new().append(true).create(true).open(report);
    file.and_then(|mut file| file.write_all(line.as_bytes())).expect("the report of skipped tests is written");
    true
}
