//! The parts of a URL that a request needs.

/// Where to ask.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// Whether by TLS.
    pub is_secure: bool,
    /// Host and port as they were written: what the `Host` header says.
    pub authority: String,
    /// Where to connect: `host:port`.
    pub address: String,
    /// The path to request, with its query.
    pub path: String,
}

impl Target {
    /// Reads an `http://` or `https://` URL.
    pub fn url(url: &str) -> Result<Target, String> {
        let (is_secure, port, rest) = match (url.strip_prefix("http://"), url.strip_prefix("https://")) {
            (Some(rest), _) => (false, 80, rest),
            (_, Some(rest)) => (true, 443, rest),
            _ => return Err(format!("`{url}` is not an http:// or https:// URL")),
        };
        let (authority, path) = match rest.find(['/', '?', '#']) {
            Some(at) if rest.as_bytes()[at] == b'/' => (&rest[..at], rest[at..].to_owned()),
            Some(at) => (&rest[..at], format!("/{}", &rest[at..])),
            None => (rest, "/".to_owned()),
        };
        let path = path.split('#').next().unwrap_or("/").to_owned();
        let authority = authority.rsplit('@').next().unwrap_or(authority).to_owned();
        let has_port = authority
            .rsplit_once(':')
            .is_some_and(|(host, port)| port.parse::<u16>().is_ok() && (!host.contains(':') || host.starts_with('[')));
        let address = if has_port { authority.clone() } else { format!("{authority}:{port}") };
        Target { is_secure, authority, address, path }.checked(url)
    }

    /// `path` of an endpoint.
    pub fn endpoint(address: &str, port: u16, path: &str) -> Result<Target, String> {
        let slash = if path.starts_with('/') { "" } else { "/" };
        let authority = authority(address, port);
        let target = Target { is_secure: false, address: authority.clone(), authority, path: format!("{slash}{path}") };
        target.checked(path)
    }

    /// Nothing that would end a line may get into the request.
    fn checked(self, text: &str) -> Result<Target, String> {
        let clean = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte > b' ' && byte != 0x7f);
        if clean(&self.authority) && clean(&self.path) {
            Ok(self)
        } else {
            Err(format!("`{text}` is not a URL: it contains blanks or control characters"))
        }
    }

    /// The host's name or address, without brackets.
    pub fn host(&self) -> &str {
        regrow_text::url::host_of(&self.address)
    }
}

/// `address:port`, with brackets for IPv6.
pub fn authority(address: &str, port: u16) -> String {
    match address.contains(':') && !address.starts_with('[') {
        true => format!("[{address}]:{port}"),
        false => format!("{address}:{port}"),
    }
}
