//! The response to a request.

/// A server's response.
#[derive(Debug)]
pub struct Response {
    /// Its code.
    pub code: u16,
    /// Code and reason, as the server wrote them: `404 Not Found`.
    pub status: String,
    /// Its `Location` header.
    pub location: Option<String>,
    /// Its `Retry-After` header.
    pub retry_after: Option<std::time::Duration>,
    /// All its headers.
    pub headers: http::HeaderMap,
    /// The beginning of the body.
    pub body: Vec<u8>,
}

impl Response {
    /// Whether the code is 2xx.
    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.code)
    }

    /// The status, and for a failure the first line of the body.
    pub fn summary(&self) -> String {
        let body = String::from_utf8_lossy(&self.body);
        match body.lines().map(str::trim).find(|line| !line.is_empty() && !self.is_success()) {
            Some(reason) => format!("{}: {}", self.status, cut(reason)),
            None => self.status.clone(),
        }
    }
}

/// The beginning of a server's text, for a message.
pub fn cut(text: &str) -> String {
    regrow_text::truncated(text.trim(), QUOTED_BYTES_MAX)
}

/// Most of a body that is quoted.
const QUOTED_BYTES_MAX: usize = 256;
