//! The resource limits of one rendering: neither language counts the memory that its functions build.

use super::error::RenderError;
use regrow_model::limits;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fmt, io};

/// Functions may build as much as so many full files in one rendering, results thrown away included.
pub(super) const BUILT_FILES_MAX: u64 = 4;

/// Most steps of one rendering: instructions of Jinja, iterations, calls and keys looked at of Go. Some thirty are
/// needed for an endpoint: 10,000 of them use 6 %.
pub(super) const STEPS_MAX: u64 = 5_000_000;

/// The bytes that one rendering may take.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// Of one file.
    pub(super) file: usize,
    /// Follows the number in a message.
    pub(super) unit: &'static str,
}

impl Limits {
    pub(super) const APPLIED: Limits = Limits { file: limits::RENDERED_BYTES_MAX, unit: "bytes" };
    /// For a source that a reader has sent. It is enough for 10,000 endpoints with 200 bytes each.
    pub(super) const DRY_RUN: Limits =
        Limits { file: 2 << 20, unit: "bytes (in a plan; `apply` allows 32 times more)" };

    /// As many bytes as so many full files have.
    pub(super) fn files(self, count: u64) -> u64 {
        count * self.file as u64
    }

    pub(super) fn too_large(self, file: &str) -> RenderError {
        RenderError::TooLarge { file: file.to_owned(), limit: format!("{} {}", self.file, self.unit) }
    }
}

/// The remaining budget.
#[derive(Debug)]
pub(super) struct Budget {
    pub(super) limits: Limits,
    bytes: AtomicU64,
    steps: AtomicU64,
}

impl Budget {
    pub(super) fn new(limits: Limits) -> Budget {
        Budget { limits, bytes: AtomicU64::new(limits.files(BUILT_FILES_MAX)), steps: AtomicU64::new(STEPS_MAX) }
    }

    /// Pays for bytes before they are built.
    pub(super) fn build(&self, bytes: u64) -> Result<(), String> {
        let (most, unit) = (self.limits.files(BUILT_FILES_MAX), self.limits.unit);
        spend(&self.bytes, bytes)
            .ok_or_else(|| format!("its functions build more than {most} {unit}: the source does not end"))
    }

    /// Refuses what could build more than is left; what it did build is paid for afterwards.
    pub(super) fn could_build(&self, bytes: u64) -> Result<(), String> {
        if bytes <= self.bytes.load(Ordering::Relaxed) { Ok(()) } else { self.build(u64::MAX) }
    }

    /// Pays for work.
    pub(super) fn step(&self, steps: u64) -> Result<(), String> {
        spend(&self.steps, steps)
            .ok_or_else(|| format!("it takes more than {STEPS_MAX} steps: the source does not end"))
    }
}

/// One rendering runs on one thread: the atomic only serves engines that ask for it.
fn spend(left: &AtomicU64, amount: u64) -> Option<()> {
    let rest = left.load(Ordering::Relaxed).checked_sub(amount)?;
    left.store(rest, Ordering::Relaxed);
    Some(())
}

/// Collects a file, up to its limit.
#[derive(Debug)]
pub(super) struct BoundedText {
    limits: Limits,
    text: Vec<u8>,
    full: bool,
}

impl BoundedText {
    pub(super) fn new(limits: Limits) -> BoundedText {
        BoundedText { limits, text: Vec::new(), full: false }
    }

    fn add(&mut self, bytes: &[u8]) -> bool {
        self.full |= self.text.len() + bytes.len() > self.limits.file;
        if !self.full {
            self.text.extend_from_slice(bytes);
        }
        !self.full
    }

    /// The text, or why there is none; `result` is what the engine says.
    pub(super) fn finish(self, file: &str, result: Result<(), RenderError>) -> Result<String, RenderError> {
        if self.full {
            return Err(self.limits.too_large(file));
        }
        result?;
        Ok(String::from_utf8(self.text).expect("engines write whole strings"))
    }
}

impl fmt::Write for BoundedText {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        if self.add(text.as_bytes()) { Ok(()) } else { Err(fmt::Error) }
    }
}

impl io::Write for BoundedText {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.add(bytes) { Ok(bytes.len()) } else { Err(io::Error::other("the file is full")) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
