//! Many workers in one process. Each has the real uplink and the real reconciler, but its instances have no processes: they
//! start at once, and pass their checks.
//!
//! `simulated_workers URL,URL… KEYS ADDRESS…` runs `w0`, `w1`, … with these addresses and the certificates in `KEYS/w0`, … .
//! It reads commands from stdin until that ends: `crash N` ends an instance of `wN`, and `report` prints a line of JSON.

#![expect(clippy::print_stdout, reason = "a measuring program has an output")]

use regrow_agent::uplink::{ControlNodes, Hello, Recipient, Uplink, UplinkEvent};
use regrow_api::BoxFuture;
use regrow_client::credentials::Access;
use regrow_control::reconcile::{Input, Output, Reconciler};
use regrow_model::observed::{EndpointState, Node};
use regrow_model::plan::CheckTarget;
use regrow_model::process::{Exit, ProcessId};
use regrow_model::{Action, Handle, Name, Observation, Outcome, Revision};
use regrow_node::clock::now;
use regrow_plan::StoreChange;
use regrow_sys::lock;
use serde::Serialize;
use std::collections::{BTreeMap, HashSet};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc;

const INBOX: usize = 1_024;

#[derive(Clone, Default, Serialize)]
struct Report {
    /// Keys and values of all records that it has got.
    bytes: usize,
    /// Its instances that the store has as healthy.
    healthy: usize,
}

enum Message {
    Uplink(UplinkEvent),
    Input(Input),
    Crash,
}

struct Worker {
    reconciler: Reconciler,
    uplink: Uplink,
    inbox: mpsc::Sender<Message>,
    keys: HashSet<String>,
    report: Arc<Mutex<Report>>,
}

struct Inbox(mpsc::Sender<Message>);

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [urls, keys, addresses @ ..] = &arguments[..] else { return Err("usage: URL,URL… KEYS ADDRESS…".into()) };
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let mut workers = Vec::new();
    for (number, address) in addresses.iter().enumerate() {
        let (inbox, messages) = mpsc::channel(INBOX);
        let worker = Worker::new(format!("w{number}").parse()?, address, urls, keys.as_ref(), inbox.clone());
        workers.push((inbox.clone(), worker.report.clone()));
        runtime.spawn(worker.uplink.clone().run(Inbox(inbox)));
        runtime.spawn(worker.run(messages));
    }
    for line in std::io::stdin().lines() {
        if let Some(number) = line?.strip_prefix("crash ") {
            workers[number.parse::<usize>()?].0.blocking_send(Message::Crash)?;
        } else {
            let reports: Vec<Report> = workers.iter().map(|(_, report)| lock(report).clone()).collect();
            println!("{}", serde_json::to_string(&reports)?);
        }
    }
    Ok(())
}

impl Worker {
    fn new(node: Name, address: &str, urls: &str, keys: &Path, inbox: mpsc::Sender<Message>) -> Worker {
        let [tls_ca, tls_cert, tls_key] =
            ["ca.pem", "node.pem", "node.key"].map(|it| Some(keys.join(node.as_str()).join(it)));
        let access = Access { tls_ca, tls_cert, tls_key, token_file: None };
        let control_nodes = ControlNodes { urls: urls.split(',').map(str::to_owned).collect(), file: None, access };
        let record = Node {
            address: address.to_owned(),
            since: now(),
            tags: [("role".to_owned(), "worker".to_owned())].into(),
            worker: true,
            ..Node::default()
        };
        let reconciler = Reconciler::new(node.clone(), record.clone(), BTreeMap::new());
        let key = regrow_encryption::Key::generate().to_text().expose().to_owned();
        let hello = Hello {
            agent: node.to_string(),
            node,
            record,
            lock: None,
            is_first: true,
            key,
            interests: Default::default(),
        };
        Worker {
            reconciler,
            uplink: Uplink::new(control_nodes, hello),
            inbox,
            keys: HashSet::new(),
            report: Arc::default(),
        }
    }

    async fn run(mut self, mut messages: mpsc::Receiver<Message>) {
        let (mut batch, mut counted) = (Vec::new(), None);
        loop {
            let sleep = self.reconciler.wake_at().map_or(Duration::MAX, |at| at.since(now()));
            let _ = tokio::time::timeout(sleep, messages.recv_many(&mut batch, INBOX)).await;
            batch.drain(..).for_each(|message| self.take_in(message));
            while let Some(outputs) = Some(self.reconciler.poll(now())).filter(|it| !it.is_empty()) {
                outputs.into_iter().for_each(|output| self.carry_out(output));
            }
            let view = self.reconciler.view();
            if counted.replace(view.versions.endpoints) != Some(view.versions.endpoints) {
                lock(&self.report).healthy =
                    view.endpoints.values().flatten().filter(|(_, it)| it.state == EndpointState::Passing).count();
            }
        }
    }

    fn take_in(&mut self, message: Message) {
        match message {
            Message::Input(input) => self.feed(input),
            Message::Crash => {
                let (id, it) =
                    self.reconciler.view().instances.iter().min_by_key(|(_, it)| it.since).expect("it has an instance");
                let (instance, incarnation, handle) = (id.clone(), it.incarnation, it.handle);
                self.feed(Input::Seen(Observation::Exited { instance, incarnation, handle, exit: killed() }));
            }
            Message::Uplink(UplinkEvent::Snapshot(mut records, revision)) => {
                let mut gone = std::mem::take(&mut self.keys);
                let is_first = gone.is_empty();
                records.iter().for_each(|record| _ = gone.remove(&record.key));
                records.extend(gone.into_iter().map(|key| StoreChange { key, value: None, revision }));
                self.change(records, revision);
                if is_first {
                    self.feed(Input::Adopted { found: Vec::new(), loaded: BTreeMap::new(), written: BTreeMap::new() });
                }
            }
            Message::Uplink(UplinkEvent::Changes(changes, revision)) => self.change(changes, revision),
            Message::Uplink(
                UplinkEvent::Connected(_)
                | UplinkEvent::Renewed(..)
                | UplinkEvent::Revocations(_)
                | UplinkEvent::CutOff(_),
            ) => {}
        }
    }

    fn change(&mut self, changes: Vec<StoreChange>, revision: Revision) {
        for change in &changes {
            lock(&self.report).bytes += change.key.len() + change.value.as_ref().map_or(0, |value| value.len());
            self.keys.insert(change.key.clone());
        }
        self.feed(Input::Changed { changes, revision });
    }

    fn carry_out(&mut self, output: Output) {
        match output {
            Output::Commit { ticket, transaction } => {
                let (uplink, inbox) = (self.uplink.clone(), self.inbox.clone());
                tokio::spawn(async move {
                    let result = uplink.commit(&transaction).await;
                    let _ = inbox.send(Message::Input(Input::Committed { ticket, result })).await;
                });
            }
            Output::Act { ticket, action: Action::Start { .. }, .. } => {
                let handle = Handle::Process(ProcessId { pid: 1, start_ticks: ticket.0 });
                self.feed(Input::Ended { ticket, outcome: Outcome::Started { handle, adopted: false } });
            }
            Output::Act { ticket, action: Action::Stop { .. }, .. } => {
                self.feed(Input::Ended { ticket, outcome: Outcome::Stopped { exit: killed() } });
            }
            Output::Check(targets) => targets.into_iter().filter(|it| it.starting).for_each(|it| self.pass(it)),
            Output::Act { .. } | Output::Answer { .. } | Output::BadRecord(_) => panic!("unexpected {output:?}"),
        }
    }

    fn pass(&mut self, CheckTarget { service, instance, incarnation, checks, .. }: CheckTarget) {
        let (check, output) = (checks[0].label(), "connected".to_owned());
        self.feed(Input::Seen(Observation::Checked { service, instance, incarnation, check, passing: true, output }));
    }

    fn feed(&mut self, input: Input) {
        self.reconciler.input(input, now());
    }
}

impl Recipient for Inbox {
    fn take(&mut self, event: UplinkEvent) -> BoxFuture<'_, ()> {
        Box::pin(async { _ = self.0.send(Message::Uplink(event)).await })
    }
}

fn killed() -> Exit {
    Exit { code: None, signal: Some(9), at: now(), reason: None, tail: String::new() }
}
