//! Spot prices, and the zones that they are for.

use super::{Ec2, Parameters};
use regrow_aws::{Element, Service};
use regrow_ec2_planner::machines::CloudError;
use regrow_model::Time;
use regrow_model::price::Price;
use std::collections::BTreeMap;

/// A group has at most 100 types, whose prices need far fewer.
const PAGES_MAX: usize = 20;

impl Ec2 {
    /// DescribeSubnets: the zone of each.
    pub async fn zones(&self, subnets: &[String]) -> Result<BTreeMap<String, String>, CloudError> {
        let parameters = Parameters::default().with_filter(1, "subnet-id", subnets);
        let answer = self.call(Service::Ec2, "DescribeSubnets", parameters).await?;
        let zone = |it: &Element| Some((it.text("subnetId")?.to_owned(), it.text("availabilityZone")?.to_owned()));
        Ok(answer.items("subnetSet").filter_map(zone).collect())
    }

    /// DescribeSpotPriceHistory: the prices for Linux that hold `now`, by type and zone.
    pub async fn spot_prices(
        &self,
        types: &[String],
        now: Time,
    ) -> Result<BTreeMap<(String, String), Price>, CloudError> {
        let mut pages = Vec::<Element>::new();
        while pages.len() < PAGES_MAX && pages.last().is_none_or(|page| page.text("nextToken").is_some()) {
            let parameters =
                (Parameters::default().with("StartTime", now.utc()).with("ProductDescription.1", "Linux/UNIX"))
                    .with_list("InstanceType.#", types)
                    .with_some("NextToken", pages.last().and_then(|page| page.text("nextToken")));
            pages.push(self.call(Service::Ec2, "DescribeSpotPriceHistory", parameters).await?);
        }
        let mut items: Vec<&Element> = pages.iter().flat_map(|page| page.items("spotPriceHistorySet")).collect();
        items.sort_by_key(|item| item.text("timestamp"));
        let price = |item: &Element| {
            let key = (item.text("instanceType")?.to_owned(), item.text("availabilityZone")?.to_owned());
            Some((key, Price::from(item.text("spotPrice")?.parse::<f64>().ok()?)))
        };
        Ok(items.into_iter().filter_map(price).collect())
    }
}
