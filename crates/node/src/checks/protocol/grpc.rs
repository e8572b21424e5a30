//! The `grpc` check: one call of `grpc.health.v1.Health/Check`.
//!
//! Source: `doc/health-checking.md` and `doc/PROTOCOL-HTTP2.md` of gRPC.

use super::Endpoint;
use super::connection::Connection;
use bytes::Bytes;
use h2::client::SendRequest;
use http::{Request, Response, StatusCode};
use prost::Message;
use regrow_http::tls::{Tls, Trust};
use regrow_model::spec::protocol::Grpc;

/// Most bytes of the response's headers after decompression.
const HEADER_BYTES_MAX: u32 = 16 << 10;
/// The first byte of a message. Four bytes of length follow.
const UNCOMPRESSED: u8 = 0;

// Values of `grpc-status`.
const OK: &str = "0";
const NOT_FOUND: &str = "5";
const UNIMPLEMENTED: &str = "12";

// Values of `HealthCheckResponse::status`.
const SERVING: i32 = 1;
const NOT_SERVING: i32 = 2;

#[derive(Message)]
struct HealthCheckRequest {
    #[prost(string, tag = "1")]
    service: String,
}

#[derive(Message)]
struct HealthCheckResponse {
    #[prost(int32, tag = "1")]
    status: i32,
}

pub(super) async fn check(options: &Grpc, endpoint: Endpoint<'_>) -> Result<String, String> {
    let mut connection = Connection::open(endpoint).await?;
    if options.tls {
        let settings = Tls { alpn: Some("h2"), ..Tls::new(Trust::system_unless(options.skip_verify)) };
        connection = connection.start_tls(endpoint.host, settings).await?;
    }
    let scheme = if options.tls { "https" } else { "http" };
    let authority = regrow_http::authority(endpoint.host, endpoint.port);
    let request = Request::post(format!("{scheme}://{authority}/grpc.health.v1.Health/Check"))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .header("user-agent", "regrow")
        .body(())
        .map_err(|error| error.to_string())?;
    let failed = |error: h2::Error| format!("no gRPC answer; check the port and `tls` ({error})");
    let mut builder = h2::client::Builder::new();
    builder.enable_push(false).max_header_list_size(HEADER_BYTES_MAX);
    let (client, driver) = builder.handshake(connection.into_stream()).await.map_err(failed)?;
    let mut call = std::pin::pin!(call(client, request, &options.service));
    let response = tokio::select! {
        response = &mut call => response,
        // The call has its answer or its error when the connection has ended.
        _ = driver => call.await,
    };
    judge(&response.map_err(failed)?, &options.service)
}

/// Returns the trailers among the headers, because `grpc-status` can be in either.
async fn call(client: SendRequest<Bytes>, request: Request<()>, service: &str) -> Result<Response<Vec<u8>>, h2::Error> {
    let message = HealthCheckRequest { service: service.to_owned() }.encode_to_vec();
    let frame = [&[UNCOMPRESSED][..], &(message.len() as u32).to_be_bytes(), &message].concat();
    let mut client = client.ready().await?;
    let (response, mut sender) = client.send_request(request, false)?;
    sender.send_data(frame.into(), true)?;
    let (mut head, mut receiver) = response.await?.into_parts();
    let mut body = Vec::new();
    while let Some(chunk) = receiver.data().await {
        body.extend(chunk?);
    }
    head.headers.extend(receiver.trailers().await?.unwrap_or_default());
    Ok(Response::from_parts(head, body))
}

fn judge(response: &Response<Vec<u8>>, service: &str) -> Result<String, String> {
    if response.status() != StatusCode::OK {
        return Err(format!("no gRPC answer, but HTTP {}", response.status()));
    }
    let header = |name: &str| response.headers().get(name).and_then(|value| value.to_str().ok());
    match header("grpc-status").ok_or("the answer has no gRPC status")? {
        OK => {}
        NOT_FOUND => return Err(format!("the server does not know the service `{service}`")),
        UNIMPLEMENTED => return Err("the server does not implement grpc.health.v1.Health".to_owned()),
        code => {
            let message = percent_encoding::percent_decode_str(header("grpc-message").unwrap_or("no message"));
            return Err(format!("the call failed with gRPC status {code}: {}", message.decode_utf8_lossy()));
        }
    }
    let message = match response.body().as_slice() {
        [UNCOMPRESSED, _, _, _, _, message @ ..] => HealthCheckResponse::decode(message).ok(),
        _ => None,
    };
    match message.ok_or("the answer is not a gRPC health response")?.status {
        SERVING => Ok("the server reports SERVING".to_owned()),
        NOT_SERVING => Err("the server reports NOT_SERVING".to_owned()),
        _ => Err("the server reports that its health is unknown".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows that only `SERVING` in a successful call passes.
    #[test]
    fn responses() {
        let check = |status: &str, body: &[u8]| {
            judge(&Response::builder().header("grpc-status", status).body(body.to_vec()).unwrap(), "")
        };
        assert!(check(OK, &[0, 0, 0, 0, 2, 8, 1]).is_ok());
        assert!(check(OK, &[0, 0, 0, 0, 2, 8, 2]).unwrap_err().contains("NOT_SERVING"));
        assert!(check(OK, &[0, 0, 0, 0, 0]).unwrap_err().contains("unknown"));
        assert!(check(OK, &[]).unwrap_err().contains("not a gRPC health response"));
        assert!(check(UNIMPLEMENTED, &[]).unwrap_err().contains("does not implement"));
        assert!(check("14", &[0, 0, 0, 0, 2, 8, 1]).unwrap_err().contains("status 14"));
    }
}
