//! The system, wrapped once: the clock, randomness, atomic writes, errors in words, and the TLS settings of clients.

pub mod clock;
pub mod error;
pub mod file;
pub mod random;
pub mod tls;

/// Regrow's own program on Linux, also after an upgrade has replaced its file. Source: proc(5).
pub const OWN_PROGRAM: &str = "/proc/self/exe";

/// [`OWN_PROGRAM`], for code that also runs on macOS.
pub fn own_program() -> std::path::PathBuf {
    if cfg!(target_os = "linux") { OWN_PROGRAM.into() } else { std::env::current_exe().unwrap_or_default() }
}

/// Locks a mutex, also after a thread has panicked with it: one failed task must not take the others down.
pub fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
