use super::CacheFolder;
use crate::packer::{self, Plan, Template};
use clap::{Args, Subcommand};
use regrow_client::exit::{Failure, print, print_json, say};
use std::path::PathBuf;
use tokio::runtime::Handle;

/// Build machine images on EC2 from Packer's JSON templates
///
/// It has the builder amazon-ebs, the provisioners shell, file and ansible, and the
/// post-processor manifest. Packer itself is not needed.
///
/// Examples:
///   regrow packer inspect web.json
///   regrow packer validate web.json --var version=1.4
///   regrow packer build web.json --var-file production.json --only frankfurt
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Packer {
    #[command(subcommand)]
    verb: Verb,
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
    /// Build the images. The temporary machines are removed after any end
    Build {
        #[command(flatten)]
        input: Input,
        #[command(flatten)]
        cache: CacheFolder,
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
    /// Remove the temporary machine, key pair and security group of a build
    ///
    /// A build does this by itself. Use it if the machine that ran the build is lost.
    Remove {
        /// The build's region
        region: String,
        /// The name of its key pair, and the value of its machine's tag regrow:temporary
        name: String,
        /// Leave its image, even if EC2 lists it with that tag
        #[arg(long)]
        keep_image: bool,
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
}

impl Packer {
    /// Runs the command.
    pub async fn run(self) -> Result<(), Failure> {
        let runtime = Handle::current();
        tokio::task::spawn_blocking(move || self.verb.run(&runtime)).await.map_err(Failure::failed)?
    }
}

impl Verb {
    fn run(self, runtime: &Handle) -> Result<(), Failure> {
        match self {
            Verb::Inspect { template, json } => inspect(&Template::read(&template)?, json),
            Verb::Validate(input) => input.plan().map(|_| say("The template is valid.")),
            Verb::Remove { region, name, keep_image } => Ok(packer::remove(&region, &name, keep_image, runtime)?),
            Verb::Build { input, cache, json } => {
                let (plan, scratch) = (input.plan()?, cache.scratch()?);
                let artifacts = packer::build(&scratch, &plan, runtime)?;
                let line =
                    |it: &packer::Artifact| Some(format!("{}: {} {}\n", it.builder, it.region, it.image.as_ref()?));
                if json {
                    print_json(&artifacts)?
                } else {
                    print(&artifacts.iter().filter_map(line).collect::<String>())?
                }
                plan.write_manifests(&scratch, &artifacts)?;
                let failure = |it: &packer::Artifact| Some(format!("builder {}: {}", it.builder, it.error.as_ref()?));
                let mut failures: Vec<String> = artifacts.iter().filter_map(failure).collect();
                failures.extend(scratch.close().err().map(|error| error.to_string()));
                if failures.is_empty() { Ok(()) } else { Err(Failure::failed(failures.join("\n"))) }
            }
        }
    }
}

impl Input {
    fn plan(&self) -> Result<Plan, Failure> {
        Ok(Template::read(&self.template)?.plan(&self.var_file, &self.var, &self.only)?)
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
