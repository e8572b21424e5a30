//! The settings of the queue and the worker.

use super::value::{masked, one_or_many};
use clap::Args;
use regrow_model::duration::Span;
use serde::Deserialize;
use std::path::PathBuf;

use super::value::{secret, span};
use regrow_client::exit::Failure;
use regrow_model::Name;
use regrow_queue::RedisQueue;
use regrow_queue::limits::ROOM_MAX;
use regrow_text::Secret;
use std::sync::Arc;
use std::time::Duration;

/// Runs at a time of an agent that hosts its store.
const ROOM_DEFAULT: u32 = 8;

/// How long runs may go on when the worker is to end.
const DRAIN_DEFAULT: Duration = Duration::from_secs(30);

/// Longest drain: whoever stops the agent waits for it.
const DRAIN_MAX: Duration = Duration::from_secs(24 * 3600);

/// Most labels of a worker.
const LABELS_MAX: usize = 64;

/// Longest URL of a queue.
const PLACE_BYTES_MAX: usize = 2_048;

/// The settings that the queue is opened and the worker runs with.
#[derive(Clone, Debug)]
pub struct JobSettings {
    /// Runs at a time; 0: no worker.
    pub room: u32,
    /// The worker's labels.
    pub labels: Vec<Name>,
    /// Where the queue is.
    pub place: QueueLocation,
    /// How long runs may go on when the worker is to end.
    pub drain: Duration,
}

/// Where the queue is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueueLocation {
    /// In the agent's store.
    Store,
    /// In a Redis, by its URL.
    Redis(Secret),
}

impl WorkerFlags {
    /// Checks what was said. `room`: runs at a time, where that is said; `hosted`: the store is.
    pub fn settle(self, room: Option<u32>, hosted: bool) -> Result<JobSettings, Failure> {
        let room = room.unwrap_or(if hosted { ROOM_DEFAULT } else { 0 });
        if room > ROOM_MAX {
            return Err(Failure::usage(format!("--jobs {room}: a worker runs at most {ROOM_MAX} at a time")));
        }
        if self.label.len() > LABELS_MAX {
            return Err(Failure::usage(format!("--label: a worker has at most {LABELS_MAX} labels")));
        }
        let label = |text: &String| Name::new(text).map_err(|error| Failure::usage(format!("--label: {error}")));
        let mut labels = self.label.iter().map(label).collect::<Result<Vec<_>, _>>()?;
        labels.sort();
        labels.dedup();
        let drain = self.drain.map_or(DRAIN_DEFAULT, |drain| drain.0);
        if drain > DRAIN_MAX {
            return Err(Failure::usage("--drain: at most 24h"));
        }
        Ok(JobSettings { room, labels, place: self.place()?, drain })
    }

    fn place(&self) -> Result<QueueLocation, Failure> {
        let said = match (&self.queue, &self.queue_file) {
            (Some(_), Some(_)) => {
                return Err(Failure::usage("--queue and --queue-file exclude each other: choose one"));
            }
            (Some(queue), None) => queue.expose().to_owned(),
            (None, Some(file)) => {
                let url = Secret::read(file).map_err(|error| Failure::usage(format!("--queue-file: {error}")))?;
                url.trimmed().expose().to_owned()
            }
            (None, None) => return Ok(QueueLocation::Store),
        };
        if said == "store" {
            return Ok(QueueLocation::Store);
        }
        if said.len() > PLACE_BYTES_MAX {
            return Err(Failure::usage(format!("--queue: a URL has at most {PLACE_BYTES_MAX} bytes")));
        }
        if said.contains('@') && is_an_argument(&said) {
            return Err(Failure::usage("--queue: `ps` would show the password to every user of this machine")
                .with_hint(
                    "write the URL to a file that \
                 only you can read and name it with --queue-file, or set the variable REGROW_QUEUE",
                ));
        }
        match RedisQueue::new(&said, Arc::new(regrow_node::clock::now)) {
            Ok(_) => Ok(QueueLocation::Redis(Secret::new(said))),
            Err(error) => Err(Failure::usage(format!("--queue: {error}; write `store` or redis://HOST:PORT[/DB]"))),
        }
    }
}

/// Whether a text is on this process's own command line.
fn is_an_argument(text: &str) -> bool {
    std::env::args_os().any(|argument| argument.to_str().is_some_and(|argument| argument.ends_with(text)))
}

/// Settings of workers and of the queue of runs.
// Not `deny_unknown_fields`, as `Access`.
#[derive(Args, Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct WorkerFlags {
    /// Label of this worker, for jobs that require it; can be repeated
    #[arg(long, value_name = "NAME")]
    #[serde(deserialize_with = "one_or_many")]
    pub label: Vec<String>,
    /// Queue of job runs: `store`, or Redis as redis://HOST:PORT[/DB]. If the URL has a password, use --queue-file or REGROW_QUEUE, because `ps` shows flags. Default: store
    #[arg(long, env = "REGROW_QUEUE", value_name = "PLACE", hide_env_values = true, value_parser = secret)]
    #[serde(deserialize_with = "masked")]
    pub queue: Option<Secret>,
    /// File with the value of --queue
    #[arg(long, env = "REGROW_QUEUE_FILE", value_name = "FILE")]
    pub(crate) queue_file: Option<PathBuf>,
    /// Time for current runs to finish when the worker stops. After it they are stopped, and their jobs' `on_loss` applies. Default: 30s
    #[arg(long, env = "REGROW_DRAIN", value_name = "DURATION", value_parser = span)]
    pub drain: Option<Span>,
}

impl WorkerFlags {
    /// Fills missing values from `other`.
    pub fn or(self, other: WorkerFlags) -> WorkerFlags {
        let said = self.queue.is_some() || self.queue_file.is_some();
        let (queue, queue_file) = if said { (self.queue, self.queue_file) } else { (other.queue, other.queue_file) };
        WorkerFlags {
            label: if self.label.is_empty() { other.label } else { self.label },
            queue,
            queue_file,
            drain: self.drain.or(other.drain),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn settled(queue: &str) -> Result<JobSettings, String> {
        let work = WorkerFlags { queue: Some(Secret::new(queue)), ..WorkerFlags::default() };
        work.settle(None, true).map_err(|failure| failure.to_string())
    }

    /// Shows where a queue can be, and that a password is in no message and no debug text.
    #[test]
    fn places() {
        assert_eq!(settled("store").expect("a place").place, QueueLocation::Store);
        let redis = settled("redis://:hunter2@127.0.0.1:6379/3").expect("a place");
        assert!(matches!(redis.place, QueueLocation::Redis(_)) && !format!("{redis:?}").contains("hunter2"));
        for wrong in
            ["", "etcd://x", "rediss://:hunter2@127.0.0.1", "redis+cluster://:hunter2@a,b", "redis://:hunter2@x:y"]
        {
            let message = settled(wrong).expect_err(wrong);
            assert!(!message.contains("hunter2") && message.contains("redis://HOST:PORT"), "{message}");
        }
    }

    /// Shows the keys of the settings' file, and that what is no key is refused among them.
    #[test]
    fn the_file() {
        let read = |text: &str| serde_saphyr::from_str::<crate::config::Flags>(text).map_err(|error| error.to_string());
        let flags = read("jobs: 3\nlabel: [gpu]\nqueue: redis://10.0.0.1\ndrain: 5s\n").expect("settings");
        let settings = flags.work.settle(flags.jobs, false).expect("settled");
        assert_eq!((settings.room, settings.labels.len(), settings.drain), (3, 1, Duration::from_secs(5)));
        assert_matches!(settings.place, QueueLocation::Redis(_));
        assert!(read("queue-file: /etc/regrow/queue\n").is_ok());
        assert!(read("queues: store\n").is_err());
    }

    /// Shows the defaults, and what is refused.
    #[test]
    fn workers() {
        let room = |hosted| WorkerFlags::default().settle(None, hosted).expect("settled").room;
        assert_eq!((room(true), room(false)), (8, 0));
        assert!(WorkerFlags::default().settle(Some(5_000), true).is_err());
        assert!(WorkerFlags { label: vec!["no label".into()], ..WorkerFlags::default() }.settle(None, true).is_err());
    }
}
