//! The program that tests run: as `shim …`, and as an agent that can be killed.

use regrow_model::{Action, Workload, process::Process};
use regrow_node::{LocalNode, ShimCommand, shim_main};
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

fn main() -> ExitCode {
    let mut args = std::env::args_os().skip(1);
    match args.next().as_ref().and_then(|role| role.to_str()) {
        Some("shim") => shim_main(args),
        Some("agent") => agent(args.map(|word| word.into_string().expect("UTF-8")).collect()),
        _ => ExitCode::from(2),
    }
}

/// `agent DATA INSTANCE INCARNATION PROCESS`, the last as JSON: starts the instance, prints the outcome, and waits to
/// be killed.
fn agent(words: Vec<String>) -> ExitCode {
    let [data, instance, incarnation, process] = words.try_into().expect("four words");
    let process: Process = serde_json::from_str(&process).expect("a process");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let program = std::env::current_exe().expect("a path");
        let (seen, mut sees) = tokio::sync::mpsc::channel(16);
        let shim = ShimCommand { program, arguments: vec!["shim".to_owned()] };
        let world = LocalNode::open(&PathBuf::from(data), shim, Default::default(), seen).expect("a world");
        let start = Action::Start {
            instance: instance.parse().expect("an instance"),
            incarnation: incarnation.parse().expect("a number"),
            workload: Box::new(Workload::Process(process)),
            listen: None,
            closed_port: None,
            data: None,
            at_most_once: false,
        };
        let outcome = serde_json::to_string(&world.act(&start).await).expect("an outcome");
        writeln!(std::io::stdout(), "{outcome}").expect("somebody who reads");
        let _ = sees.recv().await;
    });
    ExitCode::SUCCESS
}
