//! Shows that errors look as the guide shows them.

use crate::scripts::update;
use regrow_spec::{SourceFile, load};
use std::path::{Path, PathBuf};

fn docs() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs")
}

/// The rendered errors in a guide match the real output. `REGROW_UPDATE=1` writes them.
#[test]
fn errors_are_shown_as_they_are() {
    let path = docs().join("toolbox/spec.md");
    let text = std::fs::read_to_string(&path).expect("the guide");
    let block = |mark: &str| {
        let start = text.find(&format!("\n```{mark}\n")).expect("a block") + mark.len() + 5;
        (start, start + text[start..].find("```").expect("an end"))
    };
    let (start, end) = block("yaml wrong");
    let file = SourceFile { name: "regrow.yaml".to_owned(), text: text[start..end].to_owned() };
    let errors = load(std::slice::from_ref(&file)).expect_err("a wrong example");
    let told: Vec<String> = errors.iter().map(|error| error.render(&file.text, false)).collect();
    let (start, end) = block("text errors");
    if update() {
        let now = format!("{}{}{}", &text[..start], told.join("\n"), &text[end..]);
        std::fs::write(&path, now).expect("written");
    } else {
        assert_eq!(told.join("\n"), text[start..end]);
    }
}
