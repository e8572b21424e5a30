use super::{exit_code, follow};
use crate::wire::{Accepted, Submit};
use clap::Args;
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, print, print_json, say};
use regrow_client::format;
use regrow_control::job::RunRequest;
use regrow_model::spec::Job;
use regrow_model::{Name, RunId, Time};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// Maximum size of a parameter file, in bytes.
const PARAM_FILE_BYTES_MAX: u64 = 8 << 20;

/// Run a job and follow it until it finishes
///
/// A VALUE is passed to the job unchanged: no shell or template interprets it. Other
/// users of this machine can see command lines, so put secrets into --param-file.
///
/// Ctrl-C stops following; the run continues.
///
/// Exit codes:
///   0  the run succeeded
///   1  it failed, was cancelled or was lost
///   3  it was refused
///   4  there is no such job
///   6  it timed out or missed its deadline
///
/// Examples:
///   regrow job run deploy host=web1 version=1.4.2
///   regrow job run nightly --at 2026-12-01T02:30:00Z --detach
///   regrow job run deploy --param-file deploy.json --priority 9 --deadline 2026-12-01T03:00:00Z
///   regrow job run deploy version=1.4.2 --limit web1 --key release-142
///   regrow job run deploy version=1.4.2 --dry-run
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Run {
    /// Name of the job
    #[arg(value_name = "JOB")]
    job: Name,
    /// Parameters of the job; `regrow job show JOB` lists them
    #[arg(value_name = "NAME=VALUE", value_parser = pair)]
    parameters: Vec<(String, String)>,
    /// File with a JSON object of parameters, or - for standard input. NAME=VALUE arguments take precedence
    #[arg(long, value_name = "FILE")]
    param_file: Option<PathBuf>,
    /// Priority from 0 to 9; higher runs start first. Default: that of the job
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(0..=9))]
    priority: Option<u8>,
    /// Start after this delay
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    delay: Option<Duration>,
    /// Start at this time, such as 2026-12-01T02:30:00Z
    #[arg(long, value_name = "TIME", value_parser = time)]
    at: Option<Time>,
    /// Do not start after this time
    #[arg(long, value_name = "TIME", value_parser = time)]
    deadline: Option<Time>,
    /// Run only on this host of the job; can be repeated
    #[arg(long, value_name = "HOST")]
    limit: Vec<String>,
    /// Idempotency key. If a run with this key exists, it is used and no new run starts
    #[arg(long, value_name = "WORD")]
    key: Option<String>,
    /// Print the ID of the run and exit without following it
    #[arg(long)]
    detach: bool,
    /// Check the parameters and print them, without running the job
    #[arg(long, conflicts_with = "detach")]
    dry_run: bool,
    /// Print JSON instead of text: the finished run, or with --detach its ID
    #[arg(long)]
    json: bool,
}

fn pair(text: &str) -> Result<(String, String), String> {
    let pair = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, value) = pair.ok_or("write it as NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn time(text: &str) -> Result<Time, String> {
    let wrong = |_| "write it as 2026-12-01T02:30:00Z".to_owned();
    let time = humantime::parse_rfc3339_weak(text).map_err(wrong)?;
    let since = time.duration_since(SystemTime::UNIX_EPOCH).map_err(|_| "it is before 1970".to_owned())?;
    Ok(Time(u64::try_from(since.as_millis()).unwrap_or(u64::MAX)))
}

impl Run {
    pub(super) async fn run(self, client: &Client) -> Result<(), Failure> {
        let (detach, json, dry_run) = (self.detach, self.json, self.dry_run);
        let submit = self.submit()?;
        if dry_run {
            let job: Job = client.get(&format!("/api/jobs/{}", submit.job)).await?;
            return show_dry(&job, &submit, json);
        }
        let Accepted { id } = client.post("/api/runs", &submit).await?;
        if detach {
            return if json { print_json(&Accepted { id }) } else { print(&format!("{id}\n")) };
        }
        if !json {
            say(format!("run {id} of {} was accepted", submit.job));
        }
        wait(client, &id, json).await
    }

    fn submit(self) -> Result<Submit, Failure> {
        let mut parameters = match &self.param_file {
            Some(path) => read(path)?,
            None => BTreeMap::new(),
        };
        let mut given = BTreeMap::new();
        for (name, value) in self.parameters {
            if given.insert(name.clone(), Value::String(value)).is_some() {
                return Err(Failure::usage(format!(
                    "the parameter `{name}` is given twice: separate the items of a list with commas"
                )));
            }
        }
        parameters.append(&mut given);
        let request = RunRequest {
            parameters,
            priority: self.priority,
            at: self.at,
            delay_seconds: self.delay.map(|delay| delay.as_secs()),
            deadline: self.deadline,
            limit: self.limit,
            key: self.key,
        };
        Ok(Submit { job: self.job, request })
    }
}

fn read(path: &Path) -> Result<BTreeMap<String, Value>, Failure> {
    let shown = path.display();
    let refuse = |error: std::io::Error| Failure::usage(format!("cannot read {shown}: {error}"));
    let mut text = Vec::new();
    let source: Box<dyn Read> = if path == Path::new("-") {
        Box::new(std::io::stdin())
    } else {
        Box::new(std::fs::File::open(path).map_err(refuse)?)
    };
    source.take(PARAM_FILE_BYTES_MAX + 1).read_to_end(&mut text).map_err(refuse)?;
    if text.len() as u64 > PARAM_FILE_BYTES_MAX {
        return Err(Failure::usage(format!("{shown} is larger than {PARAM_FILE_BYTES_MAX} bytes")));
    }
    let text = regrow_text::decode(text).map_err(|why| Failure::usage(format!("cannot read {shown}: {why}")))?;
    serde_json::from_str(&text)
        .map_err(|error| Failure::usage(format!("{shown} is not a JSON object of parameters: {error}")))
}

fn show_dry(job: &Job, submit: &Submit, json: bool) -> Result<(), Failure> {
    let answers = job
        .answers(&submit.request.parameters)
        .map_err(|errors| Failure::usage(errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")))?;
    if json {
        return print_json(&serde_json::json!({"job": submit.job, "parameters": answers}));
    }
    let rows: Vec<Vec<String>> =
        answers.iter().map(|(name, value)| vec![name.clone(), format::plain(&value.to_string())]).collect();
    print(&format!("would run {}: {}\n", submit.job, super::show::does(job)))?;
    if rows.is_empty() { Ok(()) } else { print(&format::columns(&["PARAMETER", "VALUE"], &rows)) }
}

/// Follows a run until it finishes, or until Ctrl-C.
pub(super) async fn wait(client: &Client, id: &RunId, json: bool) -> Result<(), Failure> {
    let run = tokio::select! {
        run = follow::follow(client, id, json) => run?,
        _ = tokio::signal::ctrl_c() => return Err(Failure::failed(format!(
            "run {id} continues: to follow it, run `regrow job logs -f {id}`; to cancel it, `regrow job cancel {id}`"
        ))),
    };
    if json {
        print_json(&run)?;
    }
    exit_code::of(&run)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        run: Run,
    }

    fn parsed(words: &[&str]) -> Result<RunRequest, String> {
        let line = Line::try_parse_from(["run", "deploy"].iter().chain(words)).map_err(|error| error.to_string())?;
        line.run.submit().map(|submit| submit.request).map_err(|failure| failure.to_string())
    }

    /// Values are passed on unchanged; arguments without a name or `=` are refused.
    #[test]
    fn values_are_data() {
        let request = parsed(&["a=b=c", "file=@/etc/passwd", "n=3", "t={{ x }}", "e="]).expect("a request");
        for (name, value) in [("a", "b=c"), ("file", "@/etc/passwd"), ("n", "3"), ("t", "{{ x }}"), ("e", "")] {
            assert_eq!(request.parameters[name], Value::String(value.to_owned()));
        }
        assert!(parsed(&["a"]).is_err_and(|error| error.contains("NAME=VALUE")));
        assert!(parsed(&["=a"]).is_err_and(|error| error.contains("NAME=VALUE")));
        assert!(parsed(&["a=1", "a=2"]).is_err_and(|error| error.contains("twice")));
        assert!(parsed(&["--priority", "10"]).is_err());
    }

    /// Start times, and a parameter file that arguments take precedence over.
    #[test]
    fn times_and_files() {
        let words = ["--at", "2026-12-01T02:30:00Z", "--delay", "2m", "--deadline", "2026-12-01 03:00:00"];
        let request = parsed(&words).expect("a request");
        assert_eq!(
            (request.at, request.delay_seconds, request.deadline),
            (Some(Time(1_796_092_200_000)), Some(120), Some(Time(1_796_094_000_000)))
        );
        assert!(parsed(&["--at", "tomorrow"]).is_err_and(|error| error.contains("2026-12-01T02:30:00Z")));
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), "\u{feff}{\"n\": 3,\r\n\"hosts\": [\"a\", \"b\"]}").expect("written");
        let path = file.path().to_str().expect("UTF-8");
        let request = parsed(&["--param-file", path, "n=4"]).expect("a request");
        assert_eq!(
            (&request.parameters["n"], &request.parameters["hosts"]),
            (&"4".into(), &serde_json::json!(["a", "b"]))
        );
        std::fs::write(file.path(), "[]").expect("written");
        assert!(parsed(&["--param-file", path]).is_err_and(|error| error.contains("not a JSON object")));
    }
}
