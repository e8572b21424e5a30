//! The node's cache of builds, as Bazel's HTTP remote cache.

use axum::body::{Body, Bytes};
use axum::extract::{DefaultBodyLimit, Path, State};
use axum::http::Method;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use futures_util::{StreamExt, stream};
use regrow_api::mount::{Api, Permission, not_found, usage};
use regrow_api::openapi::Route;
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_build::cache::{ActionResult, Cache, CacheError, Sha256};
use regrow_control::access::Asked;
use regrow_model::Kind;
use std::fs::File;
use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// An upload fails if no data arrives for this long.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// Bytes of a blob that are read at a time.
const CHUNK_BYTES: u64 = 256 << 10;
/// The disk space that the smallest entry takes.
const BLOCK_BYTES: u64 = 4096;
/// The cache is trimmed each time that this part of its limit has been uploaded.
const TRIMS_PER_LIMIT: u64 = 20;

const PERMISSIONS: &[Permission] = &[("/cache/*", |request| Asked::Objects(request.access(), Kind::Cache))];

struct Backend {
    cache: Cache,
    /// Bytes since the last trim.
    uploaded: AtomicU64,
}

type Shared = State<Arc<Backend>>;

/// The API of the cache.
pub fn api(cache: Cache) -> Api {
    let results = get(get_result).put(put_result).layer(DefaultBodyLimit::max(ActionResult::BYTES_MAX));
    let methods = [Method::GET, Method::PUT];
    Api::new("/cache", PERMISSIONS)
        .with(Route::untyped("/cache/ac/{key}", "Reads or stores the result of an action.", &methods, results))
        .with(Route::untyped(
            "/cache/cas/{hash}",
            "Reads or stores a file, by its SHA-256.",
            &methods,
            get(get_blob).put(put_blob),
        ))
        .with_state(Arc::new(Backend { cache, uploaded: AtomicU64::new(0) }))
}

async fn get_result(State(backend): Shared, Path(key): Path<String>) -> Result<Vec<u8>, Refusal> {
    let key = hash(&key)?;
    blocking(move || backend.cache.result(&key).ok_or_else(|| not_found(format!("the cache has no result {key}"))))
        .await
}

async fn put_result(State(backend): Shared, Path(key): Path<String>, body: Bytes) -> Result<(), Refusal> {
    let key = hash(&key)?;
    blocking(move || {
        backend.cache.set_result(&key, &body).map_err(not_stored)?;
        backend.count(body.len() as u64);
        Ok(())
    })
    .await
}

async fn get_blob(State(backend): Shared, Path(name): Path<String>) -> Result<Response, Refusal> {
    let hash = hash(&name)?;
    // Clients never upload the empty blob.
    if hash == Sha256::of(b"") {
        return Ok(Vec::new().into_response());
    }
    let open = move || {
        let file = File::open(backend.cache.blob(&hash)?).ok()?;
        Some((file.metadata().ok()?.len(), file))
    };
    let (length, file) =
        blocking(move || open().ok_or_else(|| not_found(format!("the cache has no blob {name}")))).await?;
    let chunks = stream::try_unfold(file, async |file| {
        let read = tokio::task::spawn_blocking(move || {
            let mut chunk = Vec::new();
            (&file).take(CHUNK_BYTES).read_to_end(&mut chunk)?;
            Ok::<_, io::Error>((!chunk.is_empty()).then_some((chunk, file)))
        });
        read.await?
    });
    let headers = [(CONTENT_TYPE, "application/octet-stream".to_owned()), (CONTENT_LENGTH, length.to_string())];
    Ok((headers, Body::from_stream(chunks)).into_response())
}

async fn put_blob(State(backend): Shared, Path(name): Path<String>, body: Body) -> Result<(), Refusal> {
    let (hash, cache) = (hash(&name)?, backend.cache.clone());
    let (mut blob, limit) = blocking(move || Ok((cache.new_blob().map_err(not_stored)?, cache.limit()))).await?;
    let (mut chunks, mut bytes) = (body.into_data_stream(), 0);
    let broken = |why: String| usage(format!("the upload of blob {name} broke off: {why}"));
    while let Some(chunk) =
        tokio::time::timeout(SILENCE_MAX, chunks.next()).await.map_err(|it| broken(it.to_string()))?
    {
        let chunk = chunk.map_err(|error| broken(error.to_string()))?;
        bytes += chunk.len() as u64;
        if bytes > limit {
            return Err(usage(format!("the blob is larger than the cache's {limit} bytes: see `regrow cache limit`")));
        }
        blob = blocking(move || blob.append(&chunk).map(|()| blob).map_err(not_stored)).await?;
    }
    blocking(move || {
        blob.finish(&hash).map_err(not_stored)?;
        backend.count(bytes);
        Ok(())
    })
    .await
}

impl Backend {
    fn count(&self, bytes: u64) {
        let (bytes, limit) = (bytes.max(BLOCK_BYTES), self.cache.limit());
        if self.uploaded.fetch_add(bytes, Ordering::Relaxed) + bytes > limit / TRIMS_PER_LIMIT {
            self.uploaded.store(0, Ordering::Relaxed);
            self.cache.trim(limit);
        }
    }
}

fn not_stored(error: CacheError) -> Refusal {
    let kind = match error {
        CacheError::Disk { .. } | CacheError::NotPrivate(_) => RefusalKind::Unavailable,
        CacheError::Mismatch { .. } | CacheError::NoResult => RefusalKind::Usage,
    };
    Refusal { kind, error: format!("the upload was not stored: {error}") }
}

fn hash(text: &str) -> Result<Sha256, Refusal> {
    Sha256::parse(text).ok_or_else(|| usage("the name of an entry is a SHA-256: 64 hexadecimal digits".to_owned()))
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T, Refusal> + Send + 'static) -> Result<T, Refusal> {
    let ended = tokio::task::spawn_blocking(work).await;
    ended.map_err(|_| Refusal { kind: RefusalKind::Unavailable, error: "the agent is stopping".to_owned() })?
}
