//! The system, wrapped once: the clock, randomness, atomic writes, errors in words, and the TLS settings of clients.

pub mod clock;
pub mod error;
pub mod file;
pub mod random;
pub mod tls;

/// Locks a mutex, also after a thread has panicked with it: one failed task must not take the others down.
pub fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
