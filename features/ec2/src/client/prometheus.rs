//! An instant query of Prometheus, with one number as its result. Source: Prometheus's HTTP API, `/api/v1/query`.

use http::header::AUTHORIZATION;
use regrow_http::tls::Tls;
use regrow_http::{Request, Target};
use regrow_text::Secret;
use serde_json::Value;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Errors: for people. No result is an error, never 0: a lost metric must not empty a group.
pub(crate) async fn query(server: &str, query: &str, token: Option<Secret>) -> Result<f64, String> {
    let query: String = form_urlencoded::byte_serialize(query.as_bytes()).collect();
    let target = &Target::url(&format!("{}/api/v1/query?query={query}", server.trim_end_matches('/')))?;
    let bearer = token.map(|token| format!("Bearer {}", token.expose().trim()).parse()).transpose();
    let headers =
        bearer.map_err(|_| "the token has more than one line")?.map(|it| (AUTHORIZATION, it)).into_iter().collect();
    let request = Request { target, method: "GET", headers, body: Vec::new(), tls: Tls::default() };
    let response = tokio::time::timeout(TIMEOUT, regrow_http::send(request, RESPONSE_BYTES_MAX)).await;
    let response = response.unwrap_or_else(|_| Err(format!("no answer within {} s", TIMEOUT.as_secs()).into()));
    let response = response.map_err(|why| format!("cannot reach {}: {why}", target.authority))?;
    let answer = serde_json::from_slice(&response.body);
    number(&answer.map_err(|_| format!("{} answered {}, without JSON", target.authority, response.status))?)
}

fn number(answer: &Value) -> Result<f64, String> {
    if let Some(error) = answer["error"].as_str() {
        return Err(error.to_owned());
    }
    let sample = match (answer["data"]["resultType"].as_str(), answer["data"]["result"].as_array().map(Vec::as_slice)) {
        (Some("scalar"), Some([_, value])) => value,
        (Some("vector"), Some([series])) => &series["value"][1],
        (Some("vector"), Some([])) => return Err("the query has no result".to_owned()),
        _ => return Err("the query must have a single number as its result; add `sum(…)`".to_owned()),
    };
    let number = sample.as_str().and_then(|text| text.parse::<f64>().ok());
    number.filter(|number| number.is_finite()).ok_or_else(|| format!("the result of the query is {sample}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_one_finite_number_is_a_result() {
        let of = |kind, result| number(&json!({"data": {"resultType": kind, "result": result}}));
        let series = |value| json!({"value": [1, value]});
        assert_eq!((of("scalar", json!([1, "2.5"])), of("vector", json!([series("7")]))), (Ok(2.5), Ok(7.0)));
        for result in [json!([]), json!([series("NaN")]), json!([series("+Inf")]), json!([series("1"), series("2")])] {
            assert!(of("vector", result).is_err());
        }
    }
}
