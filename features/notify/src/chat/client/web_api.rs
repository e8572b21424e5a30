//! The methods of Slack's Web API that Regrow calls.

use super::Message;
use crate::client::{Attempt, CLOCK_SKEW_MAX, Credentials, post_once, request};
use crate::decide::{MessageId, SendError};
use regrow_model::{Digest, Time};
use serde_json::{Value, json};

/// Most pages of a list that are searched.
const PAGES_MAX: usize = 20;

/// The Web API, with one token.
pub(crate) struct WebApi<'a> {
    /// Its base URL.
    pub url: &'a str,
    /// The token.
    pub credentials: &'a Credentials,
}

/// Where a message goes, and how it is found again.
pub(crate) struct Post<'a> {
    /// It is kept in the message's metadata.
    pub id: Digest,
    /// No attempt was made before.
    pub since: Time,
    /// An id, or `#name`.
    pub channel: &'a str,
    /// The `ts` of the message that it replies to.
    pub thread: Option<&'a str>,
}

impl WebApi<'_> {
    /// Posts a message, unless an earlier attempt has.
    pub(crate) async fn post(
        &self,
        post: &Post<'_>,
        message: &Message,
        attempt: Attempt,
    ) -> Result<MessageId, SendError> {
        let mut arguments = message.arguments(post.channel);
        arguments["metadata"] = json!({"event_type": "regrow_message", "event_payload": {"id": post.id}});
        arguments["unfurl_links"] = false.into();
        arguments["unfurl_media"] = false.into();
        if let Some(thread) = post.thread {
            arguments["thread_ts"] = thread.into();
        }
        let send = async {
            let response = self.call("chat.postMessage", &arguments).await?;
            Ok(MessageId { channel: field(&response, "channel")?, id: field(&response, "ts")? })
        };
        post_once(attempt, self.find(post), send).await
    }

    /// Replaces the text and the buttons of a message.
    pub(crate) async fn update(&self, posted: &MessageId, message: &Message) -> Result<(), SendError> {
        let mut arguments = message.arguments(&posted.channel);
        arguments["ts"] = posted.id.as_str().into();
        self.call("chat.update", &arguments).await.map(drop)
    }

    /// A URL for one connection of Socket Mode. It contains credentials.
    pub(super) async fn socket_url(&self) -> Result<String, SendError> {
        field(&self.call("apps.connections.open", &json!({})).await?, "url")
    }

    async fn find(&self, post: &Post<'_>) -> Result<Option<MessageId>, SendError> {
        let Some(channel) = self.channel_id(post.channel).await? else { return Ok(None) };
        let oldest = (post.since.0 / 1_000).saturating_sub(CLOCK_SKEW_MAX.as_secs()).to_string();
        let mut query = vec![("channel", channel.as_str()), ("oldest", &oldest), ("include_all_metadata", "true")];
        query.extend(post.thread.map(|thread| ("ts", thread)));
        let method = if post.thread.is_some() { "conversations.replies" } else { "conversations.history" };
        let is_ours = |message: &Value| message["metadata"]["event_payload"]["id"] == json!(post.id);
        let found = self.search(method, &query, "messages", is_ours).await?;
        found.map(|message| Ok(MessageId { channel, id: field(&message, "ts")? })).transpose()
    }

    async fn channel_id(&self, channel: &str) -> Result<Option<String>, SendError> {
        let Some(name) = channel.strip_prefix('#') else { return Ok(Some(channel.to_owned())) };
        // Only the bot's own channels: the pages of a large workspace exceed the rate limit. Each kind needs its own scope.
        for kind in ["public_channel", "private_channel"] {
            let query = [("types", kind), ("exclude_archived", "true")];
            if let Some(found) = self.search("users.conversations", &query, "channels", |it| it["name"] == name).await?
            {
                return field(&found, "id").map(Some);
            }
        }
        Ok(None)
    }

    /// The first wanted item in the pages of a list.
    async fn search(
        &self,
        method: &str,
        query: &[(&str, &str)],
        list: &str,
        is_wanted: impl Fn(&Value) -> bool,
    ) -> Result<Option<Value>, SendError> {
        let mut cursor: Option<String> = None;
        for _ in 0..PAGES_MAX {
            let query = form_urlencoded::Serializer::new(String::new())
                .extend_pairs(query)
                .extend_pairs(cursor.map(|cursor| ("cursor", cursor)))
                .finish();
            let url = format!("{}?limit=200&{query}", self.url_of(method));
            let page = checked(method, request::call(self.credentials, "GET", &url, None).await?)?;
            let found = page[list].as_array().into_iter().flatten().find(|item| is_wanted(item));
            cursor = field(&page["response_metadata"], "next_cursor").ok().filter(|cursor| !cursor.is_empty());
            if found.is_some() || cursor.is_none() {
                return Ok(found.cloned());
            }
        }
        Ok(None)
    }

    async fn call(&self, method: &str, arguments: &Value) -> Result<Value, SendError> {
        checked(method, request::call(self.credentials, "POST", &self.url_of(method), Some(arguments)).await?)
    }

    fn url_of(&self, method: &str) -> String {
        format!("{}/{method}", self.url.trim_end_matches('/'))
    }
}

/// Slack reports most errors with status 200.
fn checked(method: &str, response: Value) -> Result<Value, SendError> {
    if response["ok"] == true {
        return Ok(response);
    }
    let code = field(&response, "error")?;
    let why = format!("Slack refused {method}: {code:.64}");
    Err(match code.as_str() {
        "internal_error" | "fatal_error" | "service_unavailable" | "request_timeout" | "ratelimited" => {
            SendError::Unavailable(why)
        }
        "message_not_found"
        | "thread_not_found"
        | "cant_update_message"
        | "cannot_reply_to_message"
        | "edit_window_closed"
        | "restricted_action_thread_locked"
        | "msg_too_long"
        | "msg_blocks_too_long"
        | "invalid_blocks" => SendError::Rejected(why),
        "channel_not_found" | "not_in_channel" => SendError::Refused(format!("{why}; invite the app to the channel")),
        _ => SendError::Refused(why),
    })
}

fn field(object: &Value, name: &str) -> Result<String, SendError> {
    let missing = || SendError::Unavailable(format!("Slack's response has no `{name}`"));
    object[name].as_str().map(str::to_owned).ok_or_else(missing)
}
