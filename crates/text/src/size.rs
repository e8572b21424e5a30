//! Sizes for people.

const UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];

/// Bytes for people: three figures and a binary unit.
pub fn size(bytes: u64) -> String {
    let mut value = bytes as f64;
    let mut unit = 0;
    while value >= 1000.0 && unit + 1 < UNITS.len() {
        value /= 1024.0;
        unit += 1;
    }
    let digits = if unit == 0 || value >= 100.0 { 0 } else { 1 };
    format!("{value:.digits$} {}", UNITS[unit])
}

/// Parses bytes, or a number with KiB, MiB, GiB or TiB.
pub fn parse_size(text: &str) -> Option<u64> {
    let unit = (1..UNITS.len()).find_map(|power| Some((text.strip_suffix(UNITS[power])?, 1 << (10 * power))));
    let (number, unit) = unit.unwrap_or((text, 1));
    number.trim().parse::<u64>().ok()?.checked_mul(unit)
}

#[cfg(test)]
mod tests {
    use super::size;

    /// Sizes have a unit that leaves few figures.
    #[test]
    fn sizes() {
        for (bytes, expect) in [
            (0, "0 B"),
            (999, "999 B"),
            (1024, "1.0 KiB"),
            (20_480, "20.0 KiB"),
            (1 << 31, "2.0 GiB"),
            (1 << 60, "1048576 TiB"),
        ] {
            assert_eq!(size(bytes), expect);
        }
    }
}
