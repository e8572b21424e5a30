//! Incidents in Mattermost. Source: Mattermost's API reference, version 4, "Posts".

use super::request::call;
use super::{Attempt, CLOCK_SKEW_MAX, Credentials, code_block, post_once};
use crate::decide::{Delivery, MessageId, Operation, SendError};
use regrow_model::spec::MattermostChannel;
use serde_json::{Value, json};

/// The property of a post that has the id of its delivery.
const DELIVERY: &str = "regrow_delivery";

pub(super) async fn send(
    mattermost: &MattermostChannel,
    credentials: &Credentials,
    delivery: &Delivery,
    attempt: Attempt,
) -> Result<MessageId, SendError> {
    let (api, channel) = (format!("{}/api/v4", mattermost.url.trim_end_matches('/')), &mattermost.channel);
    // Mattermost ignores mentions in a code block.
    let (heading, body) = delivery.chat_text();
    let text = if body.is_empty() { heading } else { format!("{heading}\n{}", code_block(&body)) };
    let root = match &delivery.operation {
        Operation::Post | Operation::Remind(_) => "",
        Operation::Reply(parent) => &parent.id,
        Operation::Edit(posted) => {
            let url = format!("{api}/posts/{}/patch", posted.id);
            return match call(credentials, "PUT", &url, Some(&json!({"message": text}))).await {
                // A deleted post gets the same status as a missing permission, and must not block later incidents.
                Err(SendError::Refused(why)) => Err(SendError::Rejected(why)),
                result => message_id(&result?),
            };
        }
    };
    let find = async {
        let since = u128::from(delivery.at.0).saturating_sub(CLOCK_SKEW_MAX.as_millis());
        let list = call(credentials, "GET", &format!("{api}/channels/{channel}/posts?since={since}"), None).await?;
        let mut posts = list["posts"].as_object().into_iter().flat_map(|posts| posts.values());
        posts.find(|post| post["props"][DELIVERY] == json!(delivery.id)).map(message_id).transpose()
    };
    let post = async {
        let post = json!({"channel_id": channel, "root_id": root, "message": text, "props": {DELIVERY: delivery.id}});
        message_id(&call(credentials, "POST", &format!("{api}/posts"), Some(&post)).await?)
    };
    post_once(attempt, find, post).await
}

fn message_id(post: &Value) -> Result<MessageId, SendError> {
    let id = post["id"].as_str().ok_or_else(|| SendError::Unavailable("the response has no post id".to_owned()))?;
    Ok(MessageId { id: id.to_owned(), ..MessageId::default() })
}
