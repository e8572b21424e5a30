use clap::Args;
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, print, print_json, say};
use regrow_client::format;
use regrow_control::status::Status;
use regrow_ec2_planner::machines::MachineGroupStatus;
use regrow_model::{Name, machines};
use serde_json::json;

/// Show what groups of machines cost, and what spot instances have saved
///
/// The figures are estimates, in dollars, for the instances alone. They use
/// EC2's spot prices, and `on_demand_prices` of the spec.
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Cost {
    /// Only this group
    name: Option<Name>,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl Cost {
    pub(super) async fn run(&self, client: &Client) -> Result<(), Failure> {
        let mut groups = client.get::<Status>("/api/status").await?.machine_groups;
        groups.retain(|group| self.name.as_ref().is_none_or(|name| *name == group.name));
        if let Some(name) = self.name.as_ref().filter(|_| groups.is_empty()) {
            return Err(Failure::new(Code::NotFound, format!("there is no group `{name}` with `provider: ec2`")));
        }
        if self.json {
            let of = |it: &MachineGroupStatus| json!({"name": it.name, "total": it.cost, "per_hour": it.cost_per_hour});
            return print_json(&groups.iter().map(of).collect::<Vec<_>>());
        }
        let rows = groups.iter().flat_map(|group| {
            let since = format!("since {}", format::at(group.cost.since));
            [row(&group.name, "next hour", &group.cost_per_hour), row(&group.name, &since, &group.cost)]
        });
        let heads = ["GROUP", "TIME", "SPOT HOURS", "ON-DEMAND HOURS", "COST", "SAVED"];
        print(&format::columns(&heads, &rows.collect::<Vec<_>>()))?;
        for group in groups.iter().filter(|it| it.cost.unpriced_hours + it.cost_per_hour.unpriced_hours > 0.0) {
            say(format!(
                "The figures of {} are too low: a price is or was missing. See `ec2.on_demand_prices`.",
                group.name
            ));
        }
        Ok(())
    }
}

fn row(name: &Name, time: &str, cost: &machines::Cost) -> Vec<String> {
    let on_demand = cost.spent + cost.saved;
    let percent = if on_demand > 0.0 { 100.0 * cost.saved / on_demand } else { 0.0 };
    vec![
        name.to_string(),
        time.to_owned(),
        format!("{:.1}", cost.spot_hours),
        format!("{:.1}", cost.on_demand_hours),
        format!("${:.2}", cost.spent),
        format!("${:.2} ({percent:.0} %)", cost.saved),
    ]
}
