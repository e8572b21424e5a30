//! Environment files whose values become secrets. No error quotes the file.

use crate::{Variables, variables};

/// Values that hide nothing. As secrets, they would be masked wherever a log has these words.
const COMMON: [&str; 14] = [
    "",
    "0",
    "1",
    "true",
    "false",
    "debug",
    "info",
    "warn",
    "warning",
    "error",
    "development",
    "production",
    "staging",
    "test",
];

const NUMBER_DIGITS_MAX: usize = 5;
const SETTING_WORDS: [&str; 16] = [
    "APP", "DIR", "DOMAIN", "ENV", "FILE", "HOST", "HOSTS", "LANG", "LEVEL", "MODE", "MODULE", "NAME", "PATH",
    "REGION", "TZ", "VERSION",
];
const PASSWORD_WORDS: [&str; 4] = ["PASS", "SECRET", "TOKEN", "KEY"];

/// Reads a file as Compose does, but refuses a line that may not be read as it was meant.
pub fn read_secrets(text: &str) -> Result<Variables, String> {
    check_decrypted(text)?;
    let refuse = |why| Err(format!("{why} Single quotes keep a value as it is."));
    if let Some(why) = doubt(text) {
        return refuse(why);
    }
    let mut values = Variables::new();
    let notes = variables::read("as .env", text, &Variables::new(), &mut values).map_err(|it| it.to_string())?;
    // Most likely a password with a dollar sign, which would be cut short.
    notes.into_iter().next().map_or(Ok(values), refuse)
}

/// Refuses a file of sops.
pub fn check_decrypted(text: &str) -> Result<(), String> {
    match text.contains("ENC[AES256_GCM,data:") {
        true => Err("sops has encrypted it; import the result of `sops --decrypt`".to_owned()),
        false => Ok(()),
    }
}

/// Whether a variable's value can stay plain text: a common word, or a short number such as a port.
pub fn is_common(name: &str, value: &str) -> bool {
    let is_number = value.len() <= NUMBER_DIGITS_MAX && value.bytes().all(|byte| byte.is_ascii_digit());
    is_number && !is_password(name) || COMMON.iter().any(|word| value.eq_ignore_ascii_case(word))
}

/// Whether the name of a variable says that it hides nothing. An error of a build must be able to show its value.
pub fn is_setting(name: &str) -> bool {
    let last_word = name.rsplit('_').next().unwrap_or(name);
    SETTING_WORDS.contains(&last_word) && !is_password(name) && !name.contains("HOOK")
}

/// Whether the name of a variable suggests a password.
pub(crate) fn is_password(name: &str) -> bool {
    let name = name.to_ascii_uppercase();
    PASSWORD_WORDS.iter().any(|word| name.contains(word)) || name.split('_').any(|word| word == "PIN")
}

/// Why a value of a .env file would not be read as it was probably meant. Secrets are hidden, so nobody would notice.
fn doubt(text: &str) -> Option<String> {
    let is_base64 = |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/".contains(&byte));
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    lines.iter().zip(1..).filter(|(line, _)| !line.starts_with('#')).find_map(|(line, number)| {
        let value = line.split_once('=')?.1.trim_start();
        // `base64` wraps its output after 76 characters, and `openssl` after 64.
        let goes_on = |next: &&str| {
            next.len().is_multiple_of(4) && next.contains(char::is_lowercase) && is_base64(next.trim_end_matches('='))
        };
        if matches!(value.len(), 64 | 76) && is_base64(value) && lines.get(number).is_some_and(goes_on) {
            return Some(format!("Line {number} seems to go on in the next line."));
        }
        (value.contains("$$") && !value.starts_with('\''))
            .then(|| format!("Line {number} has `$$`, which would become `$`."))
    })
}
