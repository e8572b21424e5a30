//! A template as it is written, and the plan that its variables make of it.

use super::Artifact;
use super::builder::Builder;
use super::expand::{Context, PATH, VARS};
use super::fields::{Fields, scalar};
use super::provisioner::Provisioner;
use regrow_build::Scratch;
use regrow_build::error::{Cannot, Error, Result};
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

const MASK: &str = "<sensitive>";
const SECRET_ENDINGS: [&str; 5] = ["password", "secret", "secret_access_key", "secret_key", "token"];

/// A template before its variables are filled in.
pub struct Template {
    path: PathBuf,
    /// The defaults; `None`: the variable is required.
    variables: BTreeMap<String, Option<String>>,
    sensitive: Vec<String>,
    builders: Vec<Value>,
    provisioners: Vec<Value>,
    post_processors: Vec<Value>,
}

/// The parts of a template.
#[derive(Serialize)]
pub struct Summary {
    /// The defaults as they are written; `None`: the variable is required.
    pub variables: BTreeMap<String, Option<String>>,
    /// The names of the builders.
    pub builders: Vec<String>,
    /// The types of the provisioners.
    pub provisioners: Vec<String>,
}

/// The choices of the command line.
pub struct Selection<'a> {
    /// The builders to run; all if it is empty.
    pub only: &'a [String],
    /// Those to leave out.
    pub except: &'a [String],
    /// As if each builder had `force_deregister`.
    pub replaces: bool,
}

/// A template that was checked, with its variables filled in.
pub struct Plan {
    pub(super) builders: Vec<Builder>,
    /// The files of `manifest` post-processors, each with its `custom_data`.
    manifests: Vec<(PathBuf, BTreeMap<String, String>)>,
    /// Values that are never printed, the longest first.
    secrets: Vec<String>,
}

impl Template {
    /// Reads the file, and checks its sections.
    pub fn read(path: &Path) -> Result<Template> {
        if path.is_dir() || [".hcl", ".pkr.json"].iter().any(|end| path.to_string_lossy().ends_with(end)) {
            return Err(Error::Unsupported(format!("{} is HCL: Regrow reads Packer's JSON templates", path.display())));
        }
        let document = read_json(path)?;
        let read = || {
            let mut top = Fields::of(document)?;
            let _ = (top.take("description"), top.take("min_packer_version"));
            let template = Template {
                path: path.to_owned(),
                variables: variables(top.take("variables").unwrap_or_else(|| json!({})))?,
                sensitive: top.list("sensitive-variables")?,
                builders: top.values("builders"),
                provisioners: top.values("provisioners"),
                post_processors: top.values("post-processors"),
            };
            top.end()?;
            if template.builders.is_empty() {
                Err(Error::Input("it has no `builders`".to_owned()))
            } else {
                Ok(template)
            }
        };
        read().map_err(|error| error.of(path.display()))
    }

    /// Its parts, without the defaults of sensitive variables.
    pub fn summary(&self) -> Summary {
        let mut variables = self.variables.clone();
        for (_, default) in variables.iter_mut().filter(|(name, _)| self.is_sensitive(name)) {
            default.iter_mut().filter(|text| !text.is_empty()).for_each(|text| *text = MASK.to_owned());
        }
        let builders = self.builders.iter().map(|builder| name_of(builder).to_owned()).collect();
        let provisioners = self.provisioners.iter().map(|it| it["type"].as_str().unwrap_or("?").to_owned()).collect();
        Summary { variables, builders, provisioners }
    }

    /// Checks all that needs no connection to AWS. Later `files` and then `given` override the defaults.
    pub fn plan(&self, files: &[PathBuf], given: &[(String, String)], selection: &Selection<'_>) -> Result<Plan> {
        let mut values = BTreeMap::new();
        for file in files {
            let read = variables(read_json(file)?).map_err(|error| error.of(file.display()))?;
            values.extend(read.into_iter().filter_map(|(name, value)| Some((name, value?))));
        }
        values.extend(given.iter().cloned());
        let context = self.context(values).map_err(|error| error.of(self.path.display()))?;
        let secrets =
            context.variables.iter().filter(|(name, _)| self.is_sensitive(name)).flat_map(|(_, it)| it.lines());
        let mut secrets: Vec<String> = secrets.filter(|line| !line.trim().is_empty()).map(str::to_owned).collect();
        secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        let mut plan = Plan { builders: Vec::new(), manifests: Vec::new(), secrets };
        match self.fill(&mut plan, &context, selection) {
            Ok(()) => Ok(plan),
            Err(error) => Err(error.of(self.path.display()).map(|text| plan.masked(text))),
        }
    }

    fn fill(&self, plan: &mut Plan, context: &Context, selection: &Selection<'_>) -> Result<()> {
        let Selection { only, except, replaces } = *selection;
        let names = self.builders.iter().map(|it| context.text(name_of(it))).collect::<Result<Vec<String>>>()?;
        let known = |name: &String| match names.iter().filter(|known| *known == name).count() {
            1 => Ok(()),
            0 => Err(Error::Input(format!("there is no builder `{name}`; the builders are: {}", names.join(", ")))),
            _ => Err(Error::Input(format!("two builders are called `{name}`: give each a `name`"))),
        };
        names.iter().chain(only).chain(except).try_for_each(known)?;
        for (name, written) in names.iter().zip(&self.builders).filter(|(name, _)| is_chosen(name, only, except)) {
            let mut context = context.clone();
            context.constants.extend([("build_name", name.clone()), ("build_type", "amazon-ebs".to_owned())]);
            let mut builder = Builder::read(name, written, &context).map_err(|it| it.of(format!("builder {name}")))?;
            builder.image.replaces |= replaces;
            context.constants.extend([(".Vars", VARS.to_owned()), (".Path", PATH.to_owned())]);
            for (number, written) in (1..).zip(&self.provisioners) {
                let mut read = || {
                    let mut fields = Fields::of(context.value(written)?)?;
                    let (only, except) = (fields.list("only")?, fields.list("except")?);
                    only.iter().chain(&except).try_for_each(known)?;
                    fields.override_for(name)?;
                    if is_chosen(name, &only, &except) {
                        builder.provisioners.push(Provisioner::read(fields)?);
                    }
                    Ok(())
                };
                read().map_err(|error: Error| error.of(format!("provisioner {number}")))?;
            }
            if builder.ssh.is_none() && !builder.provisioners.is_empty() {
                return Err(Error::Unsupported(format!(
                    "builder {name} has provisioners, and `communicator` is `none`"
                )));
            }
            plan.builders.push(builder);
        }
        // A post-processor is a type, an object, or a list of these.
        for written in self.post_processors.iter().flat_map(|it| it.as_array().cloned().unwrap_or(vec![it.clone()])) {
            let written = if written.is_string() { json!({"type": written}) } else { written };
            plan.manifests.push(manifest(context, &written).map_err(|error| error.of("post-processors"))?);
        }
        Ok(())
    }

    /// A default can use other variables, in any order.
    fn context(&self, given: BTreeMap<String, String>) -> Result<Context> {
        let here = std::env::current_dir().cannot("find", Path::new("."))?;
        let folder = here.join(&self.path).parent().map(|folder| folder.display().to_string()).unwrap_or_default();
        let uuid = regrow_text::read(Path::new("/proc/sys/kernel/random/uuid"))?.trim().to_owned();
        let constants = [("pwd", here.display().to_string()), ("template_dir", folder), ("uuid", uuid)].into();
        let mut context = Context { variables: given, constants, now: SystemTime::now(), has_all_variables: false };
        loop {
            let (before, mut failure) = (context.variables.len(), None);
            for (name, default) in &self.variables {
                match default {
                    _ if context.variables.contains_key(name) => {}
                    None => return Err(Error::Input(format!("the variable `{name}` is required: give it with --var"))),
                    Some(default) => match context.text(default) {
                        Ok(value) => drop(context.variables.insert(name.clone(), value)),
                        Err(error) => failure = Some(error.of(format!("variable {name}"))),
                    },
                }
            }
            match failure {
                None => return Ok(Context { has_all_variables: true, ..context }),
                Some(error) if context.variables.len() == before => return Err(error),
                Some(_) => {}
            }
        }
    }

    /// Older templates have keys of AWS without marking them.
    fn is_sensitive(&self, name: &str) -> bool {
        self.sensitive.iter().any(|it| it == name)
            || SECRET_ENDINGS.iter().any(|end| name.to_lowercase().ends_with(end))
    }
}

impl Plan {
    pub(super) fn masked(&self, text: &str) -> String {
        self.secrets.iter().fold(text.to_owned(), |text, secret| text.replace(secret, MASK))
    }

    /// Adds the images to the files of its `manifest` post-processors.
    pub fn write_manifests(&self, scratch: &Scratch, artifacts: &[Artifact]) -> Result<()> {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let entry = |it: &Artifact, custom: &BTreeMap<String, String>| {
            let ids = Vec::from_iter(it.images().map(|(region, id)| format!("{region}:{id}"))).join(",");
            json!({"name": it.builder, "builder_type": "amazon-ebs", "build_time": now, "artifact_id": ids,
                "packer_run_uuid": scratch.id(), "custom_data": custom})
        };
        let succeeded = || artifacts.iter().filter(|it| it.error.is_none());
        for (path, custom) in self.manifests.iter().filter(|_| succeeded().next().is_some()) {
            let earlier = if path.exists() { read_json(path)?["builds"].as_array().cloned() } else { None };
            let builds: Vec<Value> =
                earlier.into_iter().flatten().chain(succeeded().map(|it| entry(it, custom))).collect();
            let text = format!("{:#}\n", json!({"builds": builds, "last_run_uuid": scratch.id()}));
            scratch.replace_file(path, |new| std::fs::write(new, text).cannot("write", path))?;
        }
        Ok(())
    }
}

fn is_chosen(builder: &String, only: &[String], except: &[String]) -> bool {
    (only.is_empty() || only.contains(builder)) && !except.contains(builder)
}

fn manifest(context: &Context, written: &Value) -> Result<(PathBuf, BTreeMap<String, String>)> {
    let mut fields = Fields::of(context.value(written)?)?;
    let kind = fields.required("type")?;
    if kind != "manifest" {
        return Err(Error::Unsupported(format!("the type `{kind}` is not supported: Regrow has only `manifest`")));
    }
    // An image of EC2 has no files.
    fields.take("strip_path");
    let output = fields.text("output")?.unwrap_or_else(|| "packer-manifest.json".to_owned());
    let custom = fields.map("custom_data")?;
    fields.end().map(|()| (output.into(), custom))
}

fn name_of(builder: &Value) -> &str {
    builder["name"].as_str().or(builder["type"].as_str()).unwrap_or("?")
}

fn variables(written: Value) -> Result<BTreeMap<String, Option<String>>> {
    let Value::Object(map) = written else { return Err(Error::Input("the variables are not an object".to_owned())) };
    let entry = |(name, value): (String, Value)| {
        let value = (!value.is_null()).then(|| scalar(&name, value)).transpose()?;
        Ok((name, value))
    };
    map.into_iter().map(entry).collect()
}

fn read_json(path: &Path) -> Result<Value> {
    let text = regrow_text::read(path)?;
    let wrong = |why: String| Error::Input(format!("{} is not a valid JSON file: {why}", path.display()));
    if text.replace(r"\\", "").contains(r"\u0000") {
        return Err(wrong("it has a NUL character".to_owned()));
    }
    serde_json::from_str(&text).map_err(|error| wrong(error.to_string()))
}
