//! A limit on JSON before it is parsed. As a tree, `[0,0,…]` takes 35 times its size.

/// Most values of a request. A batch of 10,000 runs has about a tenth of them.
const VALUES_MAX: usize = 500_000;

/// Refuses a text with too many values. Whether it is JSON is left to the parser.
pub fn bounded(text: &[u8]) -> Result<&[u8], String> {
    at_most(VALUES_MAX, text)
}

/// The same with a lower limit, for a request that never needs more.
pub fn at_most(values_max: usize, text: &[u8]) -> Result<&[u8], String> {
    let (mut values, mut is_string, mut is_escaped) = (0, false, false);
    for byte in text {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = is_string,
            b'"' => is_string = !is_string,
            b',' | b'[' | b'{' | b':' if !is_string => values += 1,
            _ => {}
        }
        if values > values_max {
            return Err(format!("the body is too large: it may have {values_max} JSON values"));
        }
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_count_and_text_does_not() {
        let commas = ",".repeat(VALUES_MAX);
        assert!(bounded(format!(r#"["{commas}", "\"{commas}"]"#).as_bytes()).is_ok());
        assert!(bounded(format!(r#"["\\"{}]"#, ",0".repeat(VALUES_MAX)).as_bytes()).is_err());
    }
}
