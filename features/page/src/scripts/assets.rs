//! The stylesheets, images and fonts that a script's page may load.
//!
//! A browser sends the viewer's login with each of these requests, and a `GET` can run a script or a job. So the policy
//! allows only the folder's own path on this agent, and no script runs for such a request.

use super::client::is_script;
use axum::http::request::Parts;
use axum::http::{HeaderValue, header};
use axum::response::{IntoResponse, Response};
use regrow_api::mount::not_found;
use regrow_api::wire::Refusal;
use regrow_model::spec::{ScriptAssets, ScriptFolder};
use rustix::fs::{Mode, OFlags, openat};
use std::io::Read;
use std::path::Path;

/// No other files are served: a folder of scripts often has their settings too.
const CONTENT_TYPES: [(&str, &str); 12] = [
    ("avif", "image/avif"),
    ("css", "text/css"),
    ("gif", "image/gif"),
    ("ico", "image/x-icon"),
    ("jpeg", "image/jpeg"),
    ("jpg", "image/jpeg"),
    ("png", "image/png"),
    ("svg", "image/svg+xml"),
    ("ttf", "font/ttf"),
    ("webp", "image/webp"),
    ("woff", "font/woff"),
    ("woff2", "font/woff2"),
];

/// Adds the headers that limit a page. Scripts of the shell often print parameters unescaped. `url_path`: the folder's.
pub(super) fn confine(mut response: Response, request: &Parts, url_path: &str, folder: &ScriptFolder) -> Response {
    let mut sources = folder.assets.sites.clone();
    if folder.assets.folder {
        sources.push(format!("{}{url_path}/", regrow_api::mount::host(&request.uri, &request.headers)));
    }
    sources.retain(|source| ScriptAssets::is_plain(source));
    let sources: String = sources.iter().flat_map(|source| [" ", source]).collect();
    let fonts = if sources.is_empty() { String::new() } else { format!(" font-src data:{sources};") };
    // Pages such as gitweb's find their files by a `<base>`.
    let base = if folder.assets.folder { "'self'" } else { "'none'" };
    let policy = format!(
        "sandbox allow-same-origin allow-forms allow-downloads; default-src 'none'; style-src 'unsafe-inline'{sources}; \
         img-src data:{sources};{fonts} form-action 'self'; base-uri {base}; frame-ancestors 'none'"
    );
    let headers = response.headers_mut();
    headers.append(header::CONTENT_SECURITY_POLICY, policy.parse().expect("the sources are plain ASCII"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

/// Whether a page has made the request by itself. Browsers say so over TLS and on loopback, and only there are logins.
/// Source: W3C, Fetch Metadata. A prefetch has the destination `empty`.
pub(super) fn is_loaded_by_page(request: &Parts) -> bool {
    let destination = request.headers.get("sec-fetch-dest").map(HeaderValue::as_bytes);
    matches!(destination, Some(b"image" | b"style" | b"font")) || request.headers.contains_key("sec-purpose")
}

/// The file at a path below the folder. `None`: the path is not that of an asset.
pub(super) async fn serve(folder: &ScriptFolder, relative: &str) -> Option<Result<Response, Refusal>> {
    let extension = Path::new(relative).extension().filter(|_| folder.assets.folder)?;
    let (_, content_type) = CONTENT_TYPES.into_iter().find(|(known, _)| extension.eq_ignore_ascii_case(known))?;
    let folder = folder.clone();
    let relative = relative.to_owned();
    let served = tokio::task::spawn_blocking(move || {
        let content = read(&folder, &relative);
        // Archives from Windows make every file executable.
        let is_plain_file = content.as_deref().is_some_and(|bytes| !is_program(bytes));
        if !is_plain_file && is_script(folder.folder.as_ref(), relative.split('/').next()?) {
            return None;
        }
        Some(match content {
            Some(bytes) => Ok(([(header::CONTENT_TYPE, content_type)], bytes).into_response()),
            None => Err(not_found(format!("the folder has no such file of up to {} MiB", folder.output_mib))),
        })
    });
    served.await.ok()?
}

fn is_program(content: &[u8]) -> bool {
    let start = content.strip_prefix("\u{feff}".as_bytes()).unwrap_or(content);
    start.starts_with(b"#!") || start.starts_with(b"\x7fELF")
}

/// Follows no link, because the agent can read more than the scripts' user.
fn read(folder: &ScriptFolder, relative: &str) -> Option<Vec<u8>> {
    let mut file = std::fs::File::open(&folder.folder).ok()?;
    for name in relative.split('/') {
        if name.starts_with('.') {
            return None;
        }
        // A named pipe must not block.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        file = openat(&file, name, flags, Mode::empty()).ok()?.into();
    }
    let bytes_max = u64::from(folder.output_mib) << 20;
    let metadata = file.metadata().ok()?;
    if !metadata.is_file() || metadata.len() > bytes_max {
        return None;
    }
    let mut bytes = Vec::new();
    file.take(bytes_max).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}
