//! Blocking calls of EC2, repeated as `AwsError::kind` says, and their parameters.

use regrow_aws::{AwsError, Client, Element, Service};
use regrow_backoff::Backoff;
use regrow_build::error::{Error, Result};
use regrow_ec2_planner::machines::CloudErrorKind;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Longest wait for a machine or an image. Large volumes take their time.
const STATE_TIMEOUT: Duration = Duration::from_secs(3 * 3600);
/// Longest that a call is repeated while EC2 fails, and longest wait for a new object to be listed.
const OUTAGE_MAX: Duration = Duration::from_secs(300);
/// Longest that a call is repeated which names something unknown.
pub(super) const LAG_MAX: Duration = Duration::from_secs(60);
pub(super) const POLL: Duration = Duration::from_secs(2);
const PAUSES: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(15));

/// Parameters of a call.
pub(super) type Parameters = Vec<(String, String)>;

pub(super) struct Api {
    pub(super) client: Client,
    pub(super) runtime: tokio::runtime::Handle,
}

impl Api {
    pub(super) fn in_region(&self, region: &str) -> Api {
        Api { client: self.client.in_region(region), runtime: self.runtime.clone() }
    }

    /// Every call can be repeated: it has a client token, or a second one is refused as a duplicate.
    pub(super) fn attempt(
        &self,
        action: &str,
        parameters: &[(String, String)],
    ) -> std::result::Result<Element, AwsError> {
        let (start, mut failures) = (Instant::now(), 0);
        loop {
            let error = match self.runtime.block_on(self.client.call(Service::Ec2, action, parameters)) {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            let patience = match error.kind(action) {
                CloudErrorKind::Transient | CloudErrorKind::Internal => OUTAGE_MAX,
                CloudErrorKind::Lagging => LAG_MAX,
                CloudErrorKind::Credentials | CloudErrorKind::Denied => Duration::ZERO,
                CloudErrorKind::NoCapacity | CloudErrorKind::Invalid => Duration::ZERO,
            };
            if start.elapsed() >= patience {
                return Err(error);
            }
            failures += 1;
            if PAUSES.after(failures) > POLL {
                regrow_build::say(format!("{action} is repeated: {}", error.code().unwrap_or(&error.to_string())));
            }
            std::thread::sleep(PAUSES.after(failures));
        }
    }

    pub(super) fn call(&self, action: &str, parameters: &[(String, String)]) -> Result<Element> {
        self.attempt(action, parameters).map_err(|error| failed(action, &error))
    }

    /// `None`: it was refused in a way that `is_expected`.
    pub(super) fn call_unless(
        &self,
        is_expected: fn(&AwsError) -> bool,
        action: &str,
        parameters: &[(String, String)],
    ) -> Result<Option<Element>> {
        match self.attempt(action, parameters) {
            Err(error) if is_expected(&error) => Ok(None),
            answer => answer.map(Some).map_err(|error| failed(action, &error)),
        }
    }

    /// The items of a list on all its pages. A page can be empty without being the last.
    pub(super) fn list(&self, action: &str, path: &str, parameters: &[(String, String)]) -> Result<Vec<Element>> {
        let (mut items, mut page) = (Vec::new(), Parameters::new());
        loop {
            let answer = self.call(action, &[parameters, &page].concat())?;
            items.extend(answer.items(path).cloned());
            page = numbered("NextToken", answer.text("nextToken"));
            if page.is_empty() {
                return Ok(items);
            }
        }
    }

    /// The account's own.
    pub(super) fn images(&self, name: &str, value: &str) -> Result<Vec<Element>> {
        let mut all =
            self.list("DescribeImages", "imagesSet", &[filter(name, value), pairs(&[("Owner.1", "self")])].concat())?;
        all.retain(|image| state(image) != "deregistered");
        Ok(all)
    }

    pub(super) fn instances(&self, parameters: &[(String, String)]) -> Result<Vec<Element>> {
        let reservations = self.list("DescribeInstances", "reservationSet", parameters)?;
        Ok(reservations.iter().flat_map(|reservation| reservation.items("instancesSet")).cloned().collect())
    }

    pub(super) fn security_groups(&self, name: &str) -> Result<Vec<Element>> {
        self.list("DescribeSecurityGroups", "securityGroupInfo", &filter("group-name", name))
    }

    /// An image or an instance. By a filter, one that is not known yet is no error.
    pub(super) fn by_id(&self, id: &str) -> Result<Element> {
        until_listed(id, || {
            if id.starts_with("ami-") {
                self.images("image-id", id)
            } else {
                self.instances(&filter("instance-id", id))
            }
        })
    }

    /// Waits until an image or an instance is in the state `wanted`, and returns it.
    pub(super) fn wait(&self, id: &str, wanted: &str) -> Result<Element> {
        let start = Instant::now();
        while start.elapsed() < STATE_TIMEOUT {
            let found = self.by_id(id)?;
            match state(&found) {
                state if state == wanted => return Ok(found),
                state @ ("failed" | "error" | "invalid" | "shutting-down" | "terminated") => {
                    let why = found.text("stateReason/message").unwrap_or("EC2 names no reason");
                    return Err(Error::Failed(format!("{id} is {state}: {why}")));
                }
                _ => std::thread::sleep(POLL),
            }
        }
        Err(Error::Failed(format!("{id} is not {wanted} after {} hours", STATE_TIMEOUT.as_secs() / 3600)))
    }

    pub(super) fn deregister(&self, image: &Element) -> Result<()> {
        self.call_unless(AwsError::is_not_found, "DeregisterImage", &numbered("ImageId", image.text("imageId")))
            .map(drop)
    }

    pub(super) fn delete_snapshots<'a>(&self, ids: impl Iterator<Item = &'a str>) -> Result<()> {
        let delete = |id| {
            let deleted = self.call_unless(AwsError::is_not_found, "DeleteSnapshot", &pairs(&[("SnapshotId", id)]));
            deleted.err().map(|error| format!("{id} is left: {error}"))
        };
        let left = Vec::from_iter(ids.filter_map(delete));
        if left.is_empty() { Ok(()) } else { Err(Error::Failed(left.join("\n"))) }
    }
}

pub(super) fn until_listed(name: &str, list: impl Fn() -> Result<Vec<Element>>) -> Result<Element> {
    let start = Instant::now();
    while start.elapsed() < OUTAGE_MAX {
        match list()?.pop() {
            Some(found) => return Ok(found),
            None => std::thread::sleep(POLL / 2),
        }
    }
    Err(Error::Failed(format!("EC2 does not list {name}")))
}

pub(super) fn failed(action: &str, error: &AwsError) -> Error {
    Error::Failed(format!("{action} failed: {}", error.explained(Service::Ec2, action).why))
}

/// Of an image or an instance.
pub(super) fn state(item: &Element) -> &str {
    item.text("imageState").or(item.text("instanceState/name")).unwrap_or_default()
}

pub(super) fn snapshots(image: &Element) -> impl Iterator<Item = &str> {
    image.items("blockDeviceMapping").filter_map(|device| device.text("ebs/snapshotId"))
}

pub(super) fn text(answer: &Element, path: &str) -> Result<String> {
    answer.text(path).map(str::to_owned).ok_or_else(|| Error::Failed(format!("the answer of EC2 has no {path}")))
}

pub(super) fn filter(name: &str, value: &str) -> Parameters {
    pairs(&[("Filter.1.Name", name), ("Filter.1.Value.1", value)])
}

pub(super) fn pairs(pairs: &[(&str, &str)]) -> Parameters {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

/// Parameters `NAME.1`, `NAME.2` and so on. `{}` in `name` stands for the number.
pub(super) fn numbered<T: ToString>(name: &str, values: impl IntoIterator<Item = T>) -> Parameters {
    (1..)
        .zip(values)
        .map(|(number, value): (u32, T)| (name.replace("{}", &number.to_string()), value.to_string()))
        .collect()
}

pub(super) fn prefixed(prefix: &str, parameters: Parameters) -> Parameters {
    parameters.into_iter().map(|(name, value)| (format!("{prefix}.{name}"), value)).collect()
}

pub(super) fn tags(tags: &BTreeMap<String, String>) -> Parameters {
    [numbered("Tag.{}.Key", tags.keys()), numbered("Tag.{}.Value", tags.values())].concat()
}

/// Tags for each type of resource that a call creates.
pub(super) fn tags_at_creation(types: &[(&str, &BTreeMap<String, String>)]) -> Parameters {
    let each = types
        .iter()
        .filter(|(_, all)| !all.is_empty())
        .map(|(kind, all)| [pairs(&[("ResourceType", kind)]), tags(all)].concat());
    (1..).zip(each).flat_map(|(number, own): (u32, _)| prefixed(&format!("TagSpecification.{number}"), own)).collect()
}
