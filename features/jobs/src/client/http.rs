//! A request. Redirects are not followed.

use super::limits::ANSWER_BYTES_MAX;
use super::process::Ended;
use super::sink::Lines;
use super::{TaskResult, Try};
use http::{HeaderName, HeaderValue};
use regrow_http::tls::Tls;
use regrow_http::{Response, Target};
use regrow_model::run::{HttpTask, Stream};
use regrow_model::spec::command::expand;
use regrow_node::http::{ReadMode, Request, send};
use regrow_text::Secret;
use std::collections::BTreeMap;

impl Try<'_> {
    pub(super) async fn http(&self, task: &HttpTask) -> TaskResult {
        let response = match self.ask(task).await {
            Ok(response) => response,
            Err(why) => return TaskResult::refused(format!("{}: {why}", task.url)),
        };
        let mut lines = Lines::default();
        for line in String::from_utf8_lossy(&response.body).lines() {
            lines.take(self.sink, self.sink.as_written(Stream::Stdout, line)).await;
        }
        lines.end(self.sink).await;
        let ok = response.is_success();
        let ended = Ended::Exited { code: i32::from(!ok), said: String::new() };
        let why = (!ok).then(|| format!("{} answered {}", task.url, response.status));
        TaskResult { ended, recap: BTreeMap::new(), status: Some(i32::from(response.code)), why }
    }

    async fn ask(&self, task: &HttpTask) -> Result<Response, String> {
        let target = Target::url(&task.url)?;
        let mut headers = Vec::new();
        for (name, value) in &task.headers {
            headers.push((header_name(name)?, header_value(name, value)?));
        }
        for (name, value) in &task.secret_headers {
            let value = expand(value, |name| self.secrets.get(name).map(Secret::expose));
            let mut value = header_value(name, &value.map_err(|error| error.to_string())?)?;
            value.set_sensitive(true);
            headers.push((header_name(name)?, value));
        }
        let body = task.body.as_deref().unwrap_or_default().as_bytes();
        let tls = Tls::with_ca(task.ca.as_ref().map(|ca| self.path(ca)));
        let request = Request { target: &target, method: &task.method, headers, body, tls, mode: ReadMode::Whole };
        let mut response = send(request, ANSWER_BYTES_MAX).await?;
        response.body.truncate(ANSWER_BYTES_MAX);
        Ok(response)
    }
}

fn header_name(name: &str) -> Result<HeaderName, String> {
    HeaderName::from_bytes(name.as_bytes()).map_err(|_| format!("`{name}` is no header"))
}

fn header_value(name: &str, value: &str) -> Result<HeaderValue, String> {
    HeaderValue::from_str(value).map_err(|_| format!("the value of {name} is no header's"))
}
