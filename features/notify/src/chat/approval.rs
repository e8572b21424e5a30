//! Shows plans, and takes the clicks on their buttons.

use super::Bot;
use super::client::Message;
use super::decide::{Change, Choice, Preview, Proposal, Refusal, Request};
use super::execute::{AuditEntry, Failure, Order};
use super::reply::Reply;
use regrow_agent::json_key::{JsonKey, put};
use regrow_api::wire::Applied;
use regrow_control::reconcile::Snapshot;
use regrow_model::Digest;
use regrow_node::clock::now;

const PLANS: &str = "/regrow/chat/plan/";

impl Bot {
    /// Stores the plan of a change, and returns the message that shows it.
    pub(super) async fn propose(&self, request: &Request, line: &str, change: Change) -> Result<Message, Failure> {
        let Preview { title, lines, digest } = self.decide(move |_, it| preview(it, &change)).await?;
        let within = self.settings.confirm_within;
        let proposal =
            Proposal { request: request.clone(), line: line.to_owned(), plan: digest, expires: now().after(within.0) };
        let record = self.api.expiring(put(format!("{PLANS}{}", request.id), &proposal), within.0).await?;
        self.api.store.put(record).await?;
        let heading = format!("{title}? Asked by {}. Approve within {within}.", self.caller(request).name());
        Ok(Message { heading, body: lines.join("\n"), approval: Some(request.id) })
    }

    /// A click that is refused leaves the plan to the others.
    pub(super) async fn click(
        &self,
        click: &Request,
        choice: Choice,
        id: Digest,
        entry: &mut AuditEntry,
    ) -> Result<Reply, Failure> {
        let _exclusive = self.approvals.lock().await;
        entry.line = format!("plan {}", id.short());
        let (key, proposal) = JsonKey::read::<Proposal>(&self.api.store, format!("{PLANS}{id}")).await?;
        let proposal = proposal.ok_or(Refusal::Expired)?;
        entry.line = proposal.line.clone();
        let (request, approver) = (proposal.request.clone(), click.clone());
        let decision = self.decide(move |settings, it| {
            let change = proposal.authorize(settings, &it.view, &approver, now())?;
            if choice == Choice::Cancel {
                return Ok(None);
            }
            let current = preview(it, &change)?;
            proposal.check(&current)?;
            Ok(Some((change, current)))
        });
        let approved = decision.await?;
        if !key.delete().await? {
            return Err(Refusal::Expired.into());
        }
        let by = self.caller(click);
        let (closed, reply) = match approved {
            Some((change, Preview { title, lines, .. })) => (
                Message::new(format!("{title}: approved by {}", by.name()), lines.join("\n")),
                self.carry_out(&request, change, entry).await?,
            ),
            None => {
                (Message::new(format!("Cancelled by {}", by.name()), &entry.line), Reply::text("Nothing was changed."))
            }
        };
        Ok(Reply { closed_plan: Some(closed), ..reply })
    }
}

/// The steps are those that the web page shows. The reasons of what is held back are left out: they change with time.
fn preview(snapshot: &Snapshot, change: &Change) -> Result<Preview, Refusal> {
    let steps = match Order::of(change.clone(), "") {
        Order::Command(command) => {
            let plan = snapshot.of_command(&command, now()).map_err(|error| Refusal::Usage(error.to_string()))?;
            let plan = Applied::planned(Vec::new(), plan);
            let actions = plan.instance_actions().map(|step| format!("{}: {}", step.object, step.why));
            actions.chain(plan.held.iter().map(|held| format!("later: {}", held.what))).collect()
        }
        Order::Run(..) => Vec::new(),
    };
    Preview::of(change, &snapshot.view, steps)
}
