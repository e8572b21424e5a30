//! `Range`, `Put`, `DeleteRange` and `Txn`.
//!
//! Errors of requests that do not reach the API have the codes and texts of gRPC's own servers.

use std::{sync::Arc, time::Duration};

use bytes::{Bytes, BytesMut};
use h2::{RecvStream, server::SendResponse};
use http::{HeaderMap, HeaderValue, Response, header};
use prost::Message;
use regrow_store::proto::etcdserverpb::{self as pb, kv_server::Kv};
use tokio::time::timeout;
use tonic::Status;

use super::response_memory::{self, ResponseMemory};
use crate::api::limits::MESSAGE_BYTES_MAX;
use crate::api::{EtcdApi, txn};
use regrow_api::http::Call;
use regrow_api::http::grpc::{Messages, decoded, encode};
use regrow_api::http::response::send_data;

/// A method that is answered here.
#[derive(Debug, Clone, Copy)]
pub(super) enum Method {
    Range,
    Put,
    DeleteRange,
    Txn,
}

impl Method {
    /// `None`: the path of something else.
    pub(super) fn of(path: &str) -> Option<Method> {
        match path {
            "/etcdserverpb.KV/Range" => Some(Method::Range),
            "/etcdserverpb.KV/Put" => Some(Method::Put),
            "/etcdserverpb.KV/DeleteRange" => Some(Method::DeleteRange),
            "/etcdserverpb.KV/Txn" => Some(Method::Txn),
            _ => None,
        }
    }
}

/// Makes a call and sends its response.
pub(super) async fn answer(method: Method, api: Arc<EtcdApi>, memory: Arc<ResponseMemory>, call: Call) {
    let Call { request, respond } = call;
    let (parts, body) = request.into_parts();
    let done = match grpc_timeout(&parts.headers) {
        None => make(method, api, memory, body).await,
        Some(time) => {
            let late = |_| Err(Status::deadline_exceeded("Timeout expired"));
            timeout(time, make(method, api, memory, body)).await.unwrap_or_else(late)
        }
    };
    // A client that is gone needs no response.
    let _ = send(done, respond).await;
}

async fn make(
    method: Method,
    api: Arc<EtcdApi>,
    memory: Arc<ResponseMemory>,
    body: RecvStream,
) -> Result<Bytes, Status> {
    let message = Messages::new(body, MESSAGE_BYTES_MAX).only().await?;
    let (all, share) = (api.response_bytes.clone(), api.share.clone());
    let reserve = async |bytes| {
        let place = match &share {
            Some(share) => share.place(bytes).await,
            None => None,
        };
        Ok::<_, Status>((memory.reserve(bytes, &all).await?, place))
    };
    let (reserved, _place);
    let answer = match method {
        Method::Put => {
            let request: tonic::Request<pb::PutRequest> = read(message)?;
            (reserved, _place) = reserve(response_memory::of_put(request.get_ref())).await?;
            encoded(api.put(request).await)
        }
        Method::DeleteRange => {
            let request: tonic::Request<pb::DeleteRangeRequest> = read(message)?;
            (reserved, _place) = reserve(response_memory::of_delete(request.get_ref())).await?;
            encoded(api.delete_range(request).await)
        }
        Method::Range => {
            let request: tonic::Request<pb::RangeRequest> = read(message)?;
            (reserved, _place) = reserve(response_memory::of_range(request.get_ref())).await?;
            if request.get_ref().range_end.is_empty() {
                encoded(api.range(request).await)
            } else {
                in_own_task(async move { encoded(api.range(request).await) }).await
            }
        }
        Method::Txn => {
            txn::check(&message)?;
            let request: tonic::Request<pb::TxnRequest> = read(message)?;
            (reserved, _place) = reserve(response_memory::of_txn(request.get_ref())).await?;
            if request.get_ref().success.len().max(request.get_ref().failure.len()) <= SMALL_TXN {
                encoded(api.txn(request).await)
            } else {
                in_own_task(async move { encoded(api.txn(request).await) }).await
            }
        }
    }?;
    let answer = match &share {
        Some(share) => share.unread.hold(answer).await,
        None => answer,
    };
    Ok(match reserved {
        Some(reserved) => reserved.hold(answer),
        None => answer,
    })
}

/// Most operations of a transaction that is made within the task of its connection.
const SMALL_TXN: usize = 8;

/// Runs work that may take long in a task of its own, so that other calls of the connection need not wait for it.
async fn in_own_task(work: impl Future<Output = Result<Bytes, Status>> + Send + 'static) -> Result<Bytes, Status> {
    tokio::spawn(work).await.unwrap_or_else(|_| Err(Status::internal("the call was aborted")))
}

fn read<T: Message + Default>(bytes: Bytes) -> Result<tonic::Request<T>, Status> {
    decoded(bytes).map(tonic::Request::new)
}

fn encoded<T: Message>(answer: Result<tonic::Response<T>, Status>) -> Result<Bytes, Status> {
    let mut bytes = BytesMut::new();
    encode(&answer?.into_inner(), &mut bytes)?;
    Ok(bytes.freeze())
}

/// How long the client waits: the header `grpc-timeout`, up to 8 digits and a unit.
fn grpc_timeout(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let number: u64 = number.parse().ok().filter(|_| number.len() <= 8)?;
    Some(match unit {
        "H" => Duration::from_secs(number * 3600),
        "M" => Duration::from_secs(number * 60),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}

async fn send(done: Result<Bytes, Status>, mut respond: SendResponse<Bytes>) -> Result<(), h2::Error> {
    let bytes = match done {
        Ok(bytes) => bytes,
        Err(status) => {
            respond.send_response(status.into_http::<()>(), true)?;
            return Ok(());
        }
    };
    let mut response = Response::new(());
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    let mut stream = respond.send_response(response, false)?;
    send_data(&mut stream, bytes).await?;
    let mut trailers = HeaderMap::with_capacity(1);
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    stream.send_trailers(trailers)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A timeout is digits and a unit; any other value means no timeout.
    #[test]
    fn timeouts_are_read() {
        for (text, expect) in [
            ("1H", Some(Duration::from_secs(3600))),
            ("15M", Some(Duration::from_secs(900))),
            ("5S", Some(Duration::from_secs(5))),
            ("250m", Some(Duration::from_millis(250))),
            ("99999999u", Some(Duration::from_micros(99_999_999))),
            ("7n", Some(Duration::from_nanos(7))),
            ("123456789S", None),
            ("S", None),
            ("", None),
            ("5", None),
            ("5s", None),
            ("-5S", None),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert("grpc-timeout", HeaderValue::from_static(text));
            assert_eq!(grpc_timeout(&headers), expect, "{text}");
        }
    }
}
