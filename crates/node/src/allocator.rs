//! Settings of the memory allocator for a process that runs for months.

/// Makes memory that a large request has freed go back to the system.
///
/// By default glibc keeps a heap for each thread, and each keeps up to 64 MiB that it no longer needs. The agent then holds the
/// sum of its largest requests, and not only the largest.
#[cfg(target_env = "gnu")]
#[expect(unsafe_code, reason = "no crate wraps `mallopt`")]
pub fn keep_little() {
    use nix::libc::{M_ARENA_MAX, M_MMAP_THRESHOLD, M_TRIM_THRESHOLD, mallopt};
    for (setting, value) in [(M_ARENA_MAX, 4), (M_MMAP_THRESHOLD, 1 << 20), (M_TRIM_THRESHOLD, 4 << 20)] {
        // SAFETY: it takes two numbers, and sets them under the allocator's lock.
        unsafe { mallopt(setting, value) };
    }
}

/// Other allocators do that by themselves.
#[cfg(not(target_env = "gnu"))]
pub fn keep_little() {}

/// Returns the free pages of all heaps to the system; takes a few milliseconds. Call it before work that needs much memory:
/// what earlier work has freed may lie in the heap of another thread.
pub fn trim() {
    #[cfg(target_env = "gnu")]
    #[expect(unsafe_code, reason = "no crate wraps `malloc_trim`")]
    // SAFETY: it takes a number, and works under the allocator's locks.
    unsafe {
        nix::libc::malloc_trim(0);
    }
}
