use super::purge::PurgeImages;
use super::{CacheFolder, SpecFile};
use crate::packer::{self, Plan, Removal, Selection, Template};
use clap::{Args, Subcommand};
use regrow_build::Error;
use regrow_client::exit::{Failure, print, print_json, say};
use regrow_client::target::Target;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;
use tokio::runtime::Handle;

/// The lines of a spec that pin Packer. Release 1.9 is the last that has the builders for AWS without a plugin.
const PINNED_PACKER: &str = "tools:
  packer:
    url: https://releases.hashicorp.com/packer/1.9.5/packer_1.9.5_linux_amd64.zip
    sha256: 6f8272658a6d606583c2b3deaad272233db6e84a6ee651bf17a0d46d8cea4a9c";

/// Build machine images on EC2 from Packer's JSON templates
///
/// It has the builder amazon-ebs and the common provisioners. Any other template, also
/// one in HCL2, goes to the tool `packer` of the spec. Flags can have one dash.
///
/// Examples:
///   regrow packer inspect web.json
///   regrow packer validate web.json --var version=1.4
///   regrow packer build web.json --var-file production.json --only frankfurt
///   regrow packer purge eu-central-1 'web *' --keep 3
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Packer {
    #[command(subcommand)]
    verb: Verb,
    #[command(flatten)]
    cache: CacheFolder,
}

#[derive(Subcommand)]
enum Verb {
    /// List the variables, builders and provisioners of a template
    Inspect {
        /// The template
        template: PathBuf,
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
    /// Check a template and its files, without calling AWS
    Validate(Input),
    /// Print the least IAM policy for the builds of a template
    Policy(Input),
    Purge(PurgeImages),
    /// Build the images. The temporary machines are removed after any end
    Build {
        #[command(flatten)]
        input: Input,
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
    /// Remove the temporary machine, key pair and security group of a build
    ///
    /// A build does this by itself. Use it if the machine that ran the build is lost.
    Remove {
        /// The build's region
        #[arg(value_parser = packer::checked_region)]
        region: String,
        /// The name of its key pair, and the value of its machine's tag regrow:temporary
        name: String,
        /// Leave its image, even if EC2 lists it as unfinished
        #[arg(long)]
        keep_image: bool,
        /// Go on looking for so long, because EC2 lists new things late
        #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, default_value = "0s")]
        watch: Duration,
    },
}

#[derive(Args)]
struct Input {
    /// The template
    template: PathBuf,
    /// Set a variable; can be repeated. Other users can see it, so put secrets into --var-file
    #[arg(long, value_name = "NAME=VALUE", value_parser = pair)]
    var: Vec<(String, String)>,
    /// A JSON file with variables; can be repeated
    #[arg(long, value_name = "FILE")]
    var_file: Vec<PathBuf>,
    /// Only these builders, separated by commas
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    only: Vec<String>,
    /// Not these builders
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    except: Vec<String>,
    /// Replace an image of the same name
    #[arg(long)]
    force: bool,
    #[arg(long, hide = true)]
    color: Option<bool>,
    #[command(flatten)]
    for_packer: PackerFlags,
}

// Only Packer itself has these flags. A doc comment would replace the help of the commands.
#[derive(Args)]
struct PackerFlags {
    #[arg(long, hide = true)]
    debug: bool,
    #[arg(long, hide = true)]
    machine_readable: bool,
    #[arg(long, hide = true)]
    syntax_only: bool,
    #[arg(long, hide = true)]
    timestamp_ui: bool,
    #[arg(long, hide = true)]
    on_error: Option<String>,
    #[arg(long, hide = true)]
    parallel_builds: Option<u32>,
}

/// Lets flags have one dash, as in Packer.
pub fn with_two_dashes(words: Vec<OsString>) -> Vec<OsString> {
    ["build", "policy", "validate"].into_iter().fold(words, |words, verb| {
        regrow_client::go_flags::with_two_dashes(words, ["packer", verb], || {
            Input::augment_args(clap::Command::new(verb))
        })
    })
}

impl Packer {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let (runtime, target) = (Handle::current(), target.clone());
        tokio::task::spawn_blocking(move || self.run_blocking(&target, &runtime)).await.map_err(Failure::failed)?
    }

    fn run_blocking(&self, target: &Target, runtime: &Handle) -> Result<(), Failure> {
        let or_packer = |error| self.hand_over(error);
        match &self.verb {
            Verb::Inspect { template, json } => inspect(&Template::read(template).map_err(or_packer)?, *json),
            Verb::Validate(input) => input.plan().map(|_| say("The template is valid.")).map_err(or_packer),
            Verb::Policy(input) => print(&format!("{}\n", input.plan()?.policy())),
            Verb::Purge(purge) => purge.run(target, runtime),
            Verb::Remove { region, name, keep_image, watch } => {
                Ok(Removal { region, name, keeps_image: *keep_image, watches_for: *watch }.run(runtime)?)
            }
            Verb::Build { input, json } => self.build(&input.plan().map_err(or_packer)?, *json, runtime),
        }
    }

    fn build(&self, plan: &Plan, json: bool, runtime: &Handle) -> Result<(), Failure> {
        let scratch = self.cache.scratch()?;
        let artifacts = packer::build(&scratch, plan, runtime)?;
        let lines =
            artifacts.iter().flat_map(|it| it.images().map(|(region, id)| format!("{}: {region} {id}\n", it.builder)));
        if json {
            print_json(&artifacts)?
        } else {
            print(&lines.collect::<String>())?
        }
        plan.write_manifests(&scratch, &artifacts)?;
        let failure = |it: &packer::Artifact| Some(format!("builder {}: {}", it.builder, it.error.as_ref()?));
        let mut failures: Vec<String> = artifacts.iter().filter_map(failure).collect();
        failures.extend(scratch.close().err().map(|error| error.to_string()));
        if failures.is_empty() { Ok(()) } else { Err(Failure::failed(failures.join("\n"))) }
    }

    /// Becomes the pinned Packer if the template is one for it. Otherwise returns the error.
    fn hand_over(&self, error: Error) -> Failure {
        let arguments = match (&error, &self.verb) {
            (Error::Unsupported(_), Verb::Inspect { template, json: false }) => vec!["inspect".into(), template.into()],
            (Error::Unsupported(_), Verb::Validate(input)) => input.arguments("validate"),
            (Error::Unsupported(_), Verb::Build { input, json: false }) => input.arguments("build"),
            (Error::Unsupported(_), _) => {
                return Failure::usage(format!("{error}\n  Packer could take it, but not with --json"));
            }
            (Error::Input(_) | Error::Failed(_), _) => return error.into(),
        };
        if SpecFile::nearest().is_none() {
            return Failure::usage(format!(
                "{error}\n  to let Packer take it, pin `packer` in a regrow.yaml here:\n\ncluster: images\n{PINNED_PACKER}"
            ));
        }
        match (SpecFile { file: None }).tool(&self.cache, "packer") {
            Ok((packer, root)) => {
                say(format!("{error}\nThe pinned Packer takes it."));
                packer.exec(&root, &arguments).into()
            }
            Err(failure) if failure.code == regrow_client::exit::Code::NotFound => {
                let hint = format!("to let Packer take it, add:\n\n{PINNED_PACKER}");
                Failure::usage(format!("{error}\n  {failure}")).with_hint(hint)
            }
            Err(failure) => Failure::usage(format!("{error}\n  Packer cannot take it: {failure}")),
        }
    }
}

impl Input {
    fn plan(&self) -> Result<Plan, Error> {
        if let Some(flag) = self.for_packer.words().first() {
            return Err(Error::Unsupported(format!("the flag {flag} needs Packer itself")));
        }
        let selection = Selection { only: &self.only, except: &self.except, replaces: self.force };
        Template::read(&self.template)?.plan(&self.var_file, &self.var, &selection)
    }

    /// The same command for Packer.
    fn arguments(&self, verb: &str) -> Vec<OsString> {
        let mut words = vec![verb.to_owned()];
        words.extend(self.var_file.iter().map(|file| format!("-var-file={}", file.display())));
        words.extend(self.var.iter().map(|(name, value)| format!("-var={name}={value}")));
        let lists = [("only", &self.only), ("except", &self.except)].into_iter().filter(|(_, all)| !all.is_empty());
        words.extend(lists.map(|(flag, all)| format!("-{flag}={}", all.join(","))));
        words.extend(self.force.then(|| "-force".to_owned()));
        words.extend(self.color.map(|color| format!("-color={color}")));
        words.extend(self.for_packer.words());
        words.into_iter().map(OsString::from).chain([self.template.clone().into()]).collect()
    }
}

impl PackerFlags {
    fn words(&self) -> Vec<String> {
        let mut words = Vec::new();
        words.extend(self.debug.then(|| "-debug".to_owned()));
        words.extend(self.machine_readable.then(|| "-machine-readable".to_owned()));
        words.extend(self.syntax_only.then(|| "-syntax-only".to_owned()));
        words.extend(self.timestamp_ui.then(|| "-timestamp-ui".to_owned()));
        words.extend(self.on_error.as_ref().map(|action| format!("-on-error={action}")));
        words.extend(self.parallel_builds.map(|count| format!("-parallel-builds={count}")));
        words
    }
}

fn inspect(template: &Template, json: bool) -> Result<(), Failure> {
    let summary = template.summary();
    if json {
        return print_json(&summary);
    }
    let variable = |(name, default): (&String, &Option<String>)| match default {
        Some(default) => format!("  {name} = {default}\n"),
        None => format!("  {name} (required)\n"),
    };
    let variables: String = summary.variables.iter().map(variable).collect();
    let (builders, provisioners) = (summary.builders.join(", "), summary.provisioners.join(", "));
    print(&format!("variables:\n{variables}builders: {builders}\nprovisioners: {provisioners}\n"))
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())).ok_or("write it as NAME=VALUE")
}
