//! Chooses the proxy for a request, by the same variables as git.

use crate::target::Target;
use hyper_util::client::proxy::matcher::Matcher;
use std::net::IpAddr;

/// A proxy.
pub(crate) struct Proxy {
    /// Its URL, which may have a password.
    pub(crate) url: String,
    /// `HOST:PORT`, for messages.
    pub(crate) authority: String,
}

/// `None`: the target is reached directly. `variable`: reads the environment.
pub(crate) fn choose(target: &Target, variable: impl Fn(&str) -> Option<String>) -> Option<Proxy> {
    let read = |name: &str| [name, &name.to_uppercase()].into_iter().filter_map(&variable).find(|it| !it.is_empty());
    let scheme = if target.is_secure { "https" } else { "http" };
    let (url, except) = (read(&format!("{scheme}_proxy"))?, read("no_proxy").unwrap_or_default());
    if is_local(target.host()) || except.trim() == "*" {
        return None;
    }
    let uri = format!("{scheme}://{}", target.authority).parse().ok()?;
    let found = Matcher::builder().all(url.clone()).no(except.replace("*.", ".")).build().intercept(&uri)?;
    Some(Proxy { url, authority: found.uri().authority()?.to_string() })
}

/// A proxy would reach its own machine under these addresses. Link-local ones, and EC2's `fd00:ec2::/32`, hand out credentials.
fn is_local(host: &str) -> bool {
    match host.parse().map(|address: IpAddr| address.to_canonical()) {
        Ok(IpAddr::V4(address)) => address.is_loopback() || address.is_link_local(),
        Ok(IpAddr::V6(address)) => {
            address.is_loopback() || address.is_unicast_link_local() || address.segments()[..2] == [0xfd00, 0xec2]
        }
        Err(_) => host.eq_ignore_ascii_case("localhost"),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn this_machine_and_metadata_services_are_never_asked_through_a_proxy() {
        for host in
            ["localhost", "127.0.0.2", "::1", "::ffff:127.0.0.1", "169.254.169.254", "169.254.170.2", "fd00:ec2::254"]
        {
            assert!(super::is_local(host), "{host}");
        }
        for host in ["10.0.0.1", "slack.com", "localhost.example.com", "fd00::1"] {
            assert!(!super::is_local(host), "{host}");
        }
    }

    #[test]
    fn the_variables_count_as_for_git() {
        let proxy = ("https_proxy", "http://me:secret@proxy:3128");
        for (url, variables, expect) in [
            ("https://a.example", &[proxy][..], Some("proxy:3128")),
            ("https://a.example", &[("https_proxy", ""), ("HTTPS_PROXY", "other:1")], Some("other:1")),
            ("http://a.example", &[proxy, ("all_proxy", "socks5://proxy:1080")], None),
            ("https://10.9.9.9", &[proxy, ("no_proxy", "*")], None),
            ("https://10.9.9.9", &[proxy, ("no_proxy", "10.0.0.0/8"), ("NO_PROXY", "")], None),
            ("https://a.example", &[proxy, ("no_proxy", "b.example, *.example")], None),
            ("https://a.example", &[proxy, ("no_proxy", "b.example")], Some("proxy:3128")),
        ] {
            let variable = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
            let found = super::choose(&super::Target::url(url).expect("a URL"), variable);
            assert_eq!(found.map(|it| it.authority).as_deref(), expect, "{url} {variables:?}");
        }
    }
}
