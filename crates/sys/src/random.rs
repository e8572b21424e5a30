//! Randomness from the kernel, good for keys.

use ring::rand::{SecureRandom, SystemRandom};

/// Fills a buffer.
pub fn fill_random(bytes: &mut [u8]) {
    SystemRandom::new().fill(bytes).expect("Linux has getrandom");
}

/// Random bytes.
pub fn random_bytes<const BYTES: usize>() -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    fill_random(&mut bytes);
    bytes
}

/// A random number.
pub fn random() -> u64 {
    u64::from_le_bytes(random_bytes())
}
