//! The program that tests run: as `supervisor …`, and as a worker that can be killed.

use regrow_jobs::client::Runs;
use std::io::Write;
use std::process::ExitCode;

fn main() -> ExitCode {
    let mut args = std::env::args_os().skip(1);
    match args.next().as_ref().and_then(|role| role.to_str()) {
        Some("supervisor") => regrow_node::supervisor_main(args),
        Some("worker") => worker(args.map(|word| word.into_string().expect("UTF-8")).collect()),
        _ => ExitCode::from(2),
    }
}

/// `worker FOLDER RUN`, the last as JSON: carries it out, and prints how it ended.
fn worker(words: Vec<String>) -> ExitCode {
    let [folder, run] = words.try_into().expect("two words");
    let run = serde_json::from_str(&run).expect("a run");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let runs = Runs::open(folder.into(), std::env::current_exe().expect("a path")).expect("a folder");
        let (lines, mut said) = tokio::sync::mpsc::channel(16);
        let (_halt, halted) = tokio::sync::watch::channel(Default::default());
        let (_beat, beats) = tokio::sync::watch::channel(std::time::Instant::now());
        let drain = tokio::spawn(async move { while said.recv().await.is_some() {} });
        let end = runs.run(&run, &Default::default(), &Default::default(), lines, halted, beats).await;
        drain.await.expect("lines");
        writeln!(std::io::stdout(), "{:?}", end.state).expect("somebody who reads");
    });
    ExitCode::SUCCESS
}
