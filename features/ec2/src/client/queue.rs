//! EC2's notices from an SQS queue, to which EventBridge sends them directly or through SNS.

use super::notice::{WARNING, time_of};
use super::{Ec2, Parameters};
use regrow_aws::{Element, Service};
use regrow_ec2_planner::machines::{CloudError, QueueMessage};
use regrow_model::Time;
use regrow_model::machines::Notice;
use serde_json::Value;

/// The most that SQS gives at once.
const MESSAGES_MAX: u32 = 10;
/// Without a wait, SQS asks only some of its servers.
const WAIT_SECONDS: u32 = 5;
/// After so long the next leader gets a message that this one has not recorded.
const HIDDEN_SECONDS: u32 = 10;

impl Ec2 {
    /// ReceiveMessage.
    pub async fn receive(&self, queue: &str) -> Result<Vec<QueueMessage>, CloudError> {
        let parameters = Parameters::default().with("QueueUrl", queue).with("MaxNumberOfMessages", MESSAGES_MAX);
        let parameters = parameters.with("WaitTimeSeconds", WAIT_SECONDS).with("VisibilityTimeout", HIDDEN_SECONDS);
        let answer = self.call(Service::Sqs, "ReceiveMessage", parameters).await?;
        let message = |item: &Element| {
            let notice = item.text("Body").and_then(|body| notice(body, regrow_node::clock::now()));
            Some(QueueMessage { receipt: item.text("ReceiptHandle")?.to_owned(), notice })
        };
        Ok(answer.items("ReceiveMessageResult").filter_map(message).collect())
    }

    /// DeleteMessageBatch. A message for which that fails comes again.
    pub async fn acknowledge(&self, queue: &str, receipts: &[String]) -> Result<(), CloudError> {
        let parameters = (Parameters::default().with("QueueUrl", queue))
            .with_list("DeleteMessageBatchRequestEntry.#.Id", 0..receipts.len())
            .with_list("DeleteMessageBatchRequestEntry.#.ReceiptHandle", receipts);
        self.call(Service::Sqs, "DeleteMessageBatch", parameters).await.map(drop)
    }
}

fn notice(body: &str, now: Time) -> Option<(String, Notice)> {
    let mut event: Value = serde_json::from_str(body).ok()?;
    if let Some(inner) = event["Message"].as_str() {
        event = serde_json::from_str(inner).ok()?;
    }
    let sent = time_of(&event).map_or(now, |sent| sent.min(now));
    // Whoever may put events on the bus can choose their type, but not this source.
    let notice = match event["detail-type"].as_str().filter(|_| event["source"] == "aws.ec2")? {
        "EC2 Spot Instance Interruption Warning" => Notice { interruption: Some(sent.after(WARNING)), rebalance: None },
        "EC2 Instance Rebalance Recommendation" => Notice { interruption: None, rebalance: Some(sent) },
        _ => return None,
    };
    Some((event["detail"]["instance-id"].as_str()?.to_owned(), notice))
}
