//! The attributes by which directories end an account, and name its primary group.

use jiff::Timestamp;
use ldap3::SearchEntry;

pub(super) const ATTRIBUTES: [&str; 15] = [
    "uid",
    "sAMAccountName",
    "gidNumber",
    "objectSid",
    "primaryGroupID",
    "userAccountControl",
    "accountExpires",
    "msDS-UserAccountDisabled",
    "nsAccountLock",
    "krbPrincipalExpiration",
    "pwdAccountLockedTime",
    "pwdFailureTime",
    "pwdStartTime",
    "pwdEndTime",
    "shadowExpire",
];
/// Active Directory counts tenths of microseconds since 1601.
const TICKS_PER_SECOND: i64 = 10_000_000;
const SECONDS_FROM_1601: i64 = 11_644_473_600;
const SECONDS_PER_DAY: i64 = 86_400;
/// `ACCOUNTDISABLE` in `userAccountControl`.
const DISABLED: i64 = 2;
/// OpenLDAP's time for a lock that only an administrator lifts.
const FOR_EVER: &str = "000001010000Z";

pub(super) fn value<'a>(entry: &'a SearchEntry, attribute: &str) -> Option<&'a str> {
    entry.attrs.iter().find(|(name, _)| name.eq_ignore_ascii_case(attribute))?.1.first().map(String::as_str)
}

/// A lockout after wrong passwords does not count: anybody could end the sessions of an administrator with it.
pub(super) fn has_ended(account: &SearchEntry, now: Timestamp) -> bool {
    let text = |name| value(account, name);
    let positive = |name| text(name)?.parse::<i64>().ok().filter(|number| *number > 0);
    // As in OpenLDAP, a time that cannot be read closes the account.
    let is_past = |name| text(name).is_some_and(|time| generalized_time(time).is_none_or(|time| time <= now));
    ["nsAccountLock", "msDS-UserAccountDisabled"].into_iter().filter_map(text).any(|it| it.eq_ignore_ascii_case("true"))
        || positive("userAccountControl").is_some_and(|flags| flags & DISABLED != 0)
        || positive("accountExpires")
            .is_some_and(|ticks| ticks / TICKS_PER_SECOND - SECONDS_FROM_1601 <= now.as_second())
        || positive("shadowExpire").is_some_and(|day| day <= now.as_second() / SECONDS_PER_DAY)
        || is_past("krbPrincipalExpiration")
        || is_past("pwdEndTime")
        || text("pwdStartTime").is_some_and(|time| generalized_time(time).is_none_or(|time| time > now))
        || text("pwdAccountLockedTime") == Some(FOR_EVER)
        || is_past("pwdAccountLockedTime") && text("pwdFailureTime").is_none()
}

/// A filter for the group that does not list the account, because the account names it.
pub(super) fn primary_group(account: &SearchEntry) -> Option<String> {
    let number = |name| value(account, name)?.parse::<u32>().ok();
    let Some(id) = number("primaryGroupID") else {
        return Some(format!("(&(objectClass=posixGroup)(gidNumber={}))", number("gidNumber")?));
    };
    // The library takes bytes for text whenever they are valid UTF-8.
    let binary = account.bin_attrs.get("objectSid").and_then(|all| all.first()).map(Vec::as_slice);
    let (domain, _) = binary.or(value(account, "objectSid").map(str::as_bytes))?.split_last_chunk::<4>()?;
    let sid: String = domain.iter().chain(&id.to_le_bytes()).map(|byte| format!("\\{byte:02x}")).collect();
    Some(format!("(objectSid={sid})"))
}

/// `20261231235959Z`; minutes, seconds and a fraction are optional, and the zone can be an offset (RFC 4517 3.3.13).
fn generalized_time(text: &str) -> Option<Timestamp> {
    let (digits, zone) = text.split_at(text.find(['Z', '+', '-'])?);
    let (date, time) = digits.split(['.', ',']).next()?.split_at_checked(8)?;
    // The usual way to write "never" is beyond the library's range.
    if date.starts_with("9999") { Some(Timestamp::MAX) } else { format!("{date}T{time}{zone}").parse().ok() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(attributes: &[(&str, &str)]) -> SearchEntry {
        let attrs = attributes.iter().map(|(name, value)| (name.to_lowercase(), vec![value.to_string()])).collect();
        SearchEntry { dn: String::new(), attrs, bin_attrs: Default::default() }
    }

    #[test]
    fn each_way_to_end_an_account() {
        let now = "2026-01-01T00:00:00Z".parse().expect("a time");
        for (name, ended, open) in [
            ("userAccountControl", "514", "512"),
            ("accountExpires", "134116992000000000", "134116992010000000"),
            ("accountExpires", "1", "0"),
            ("accountExpires", "1", "9223372036854775807"),
            ("msDS-UserAccountDisabled", "TRUE", "FALSE"),
            ("nsAccountLock", "true", "false"),
            ("krbPrincipalExpiration", "20251231235959Z", "99991231235959Z"),
            ("pwdEndTime", "202601010030+0100", "20260101000001.5Z"),
            ("pwdStartTime", "2026010101Z", "2025010101Z"),
            ("pwdAccountLockedTime", "20250101000000Z", "20270101000000Z"),
            ("shadowExpire", "20454", "20455"),
            ("shadowExpire", "1", "-1"),
        ] {
            assert!(ATTRIBUTES.contains(&name));
            assert_eq!([ended, open].map(|value| has_ended(&account(&[(name, value)]), now)), [true, false], "{name}");
        }
        let locked = |at| has_ended(&account(&[("pwdAccountLockedTime", at), ("pwdFailureTime", "2025010100Z")]), now);
        assert_eq!([FOR_EVER, "2025010100Z"].map(locked), [true, false]);
    }

    #[test]
    fn the_primary_group_of_active_directory_is_in_the_accounts_domain() {
        let mut entry = account(&[("primaryGroupID", "513")]);
        entry.bin_attrs.insert("objectSid".to_owned(), vec![vec![1, 0xfe, 0x50, 4, 0, 0]]);
        assert_eq!(primary_group(&entry).as_deref(), Some(r"(objectSid=\01\fe\01\02\00\00)"));
    }
}
