//! The targets that read what people write, and DNS.

use crate::engine::Target;

/// Bytes that mean something in YAML, in templates or in queries.
const MARKERS: &[u8] = b" \n\t-:,[]{}()&*!|>?#%'\"`\\$.=<~/019\xc3\xa9";

/// What a reader's plan may take, and each byte in a form of our own.
const PLAN: (usize, usize) = (100 << 20, 64);
/// Room for regular expressions.
const QUERY: (usize, usize) = (32 << 20, 64);

pub fn all() -> Vec<Target> {
    let compose = include_bytes!("../../features/compose/tests/shop.yaml").to_vec();
    vec![
        text("spec", PLAN, regrow_fuzz_text::spec),
        text("jinja", PLAN, regrow_fuzz_text::jinja),
        text("go", PLAN, regrow_fuzz_text::go),
        Target { samples: vec![compose], ..text("compose", PLAN, regrow_fuzz_text::compose) },
        text("filter", QUERY, regrow_fuzz_text::filter),
        text("hcl", QUERY, regrow_fuzz_text::hcl),
        text("log-query", QUERY, regrow_fuzz_text::log_query),
        Target {
            name: "dns",
            run: Box::new(regrow_fuzz_text::dns::answer()),
            samples: regrow_fuzz_text::dns::samples(),
            markers: b"\x00\x01\x0c\x1c\x21\x29\x3f\xc0\xff._",
            bytes_max: (1 << 20, 1024),
        },
    ]
}

/// Its samples are the parts of `corpus/text.txt` below its name.
fn text(name: &'static str, bytes_max: (usize, usize), run: fn(&str)) -> Target {
    let parts = include_str!("../corpus/text.txt").split("=== ").filter_map(|part| part.split_once('\n'));
    let samples = parts.filter(|(of, _)| *of == name).map(|(_, sample)| sample.trim_end().into()).collect();
    let run = Box::new(move |bytes: &[u8]| run(&String::from_utf8_lossy(bytes)));
    Target { name, run, samples, markers: MARKERS, bytes_max }
}
