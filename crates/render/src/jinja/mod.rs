//! Jinja: the engine's settings, and what its sources find in their names.

mod meter;
mod rewrite;

use super::budget::STEPS_MAX;
use super::context::{Context, Member};
use super::error::{Position, RenderError, hint};
use meter::refused;
use minijinja::machinery::ast::Stmt;
use minijinja::machinery::{self, CodeGenerator, eval, make_string_output};
use minijinja::syntax::SyntaxConfig;
use minijinja::value::{Enumerator, Object, ObjectRepr, Serde, Value};
use minijinja::{AutoEscape, Environment, Error, ErrorKind, UndefinedBehavior};
use std::sync::{Arc, OnceLock};

/// Names that a source finds without setting them.
const ROOT_NAMES: [&str; 4] = ["services", "vars", "cluster", "node"];

/// Checks the syntax, and nothing that depends on values.
pub(super) fn validate(name: &str, text: &str) -> Result<(), RenderError> {
    parse(name, text).map(drop)
}

/// Renders one source.
pub(super) fn render(name: &str, text: &str, context: &Arc<Context>) -> Result<String, RenderError> {
    let parsed = parse(name, text)?;
    let mut environment = environment();
    functions(&mut environment, context);
    meter::install(&mut environment, context.budget.limits);
    let mut generator = CodeGenerator::new(name, text);
    generator.compile_stmt(&rewrite::metered(&parsed));
    let (instructions, blocks) = generator.finish();
    let root = Value::from_object(Root { context: context.clone(), vars: OnceLock::new() });
    let mut page = String::new();
    let output = &mut make_string_output(&mut page);
    let result = eval(&environment, &instructions, root, &blocks, output, AutoEscape::None).map(drop);
    if page.len() > context.budget.limits.file {
        return Err(context.budget.limits.too_large(name));
    }
    let told = |message: &str| context.words.without_values(message, &WITH_VALUES);
    let fault = |place, message| RenderError::Evaluation { place, message };
    result.map_err(|error| describe(name, text, &error, told, fault))?;
    Ok(page)
}

/// Nothing is escaped, lines that hold only a block leave nothing behind, and the last newline stays (HAProxy refuses a
/// file without it).
fn parse<'a>(name: &'a str, text: &'a str) -> Result<Stmt<'a>, RenderError> {
    let syntax = SyntaxConfig::builder().trim_blocks(true).lstrip_blocks(true).keep_trailing_newline(true).build();
    let syntax = syntax.expect("the default delimiters are valid");
    super::depth::jinja(name, text, syntax.clone())?;
    machinery::parse(text, name, syntax).map_err(|error| {
        describe(name, text, &error, str::to_owned, |place, message| RenderError::Syntax { place, message })
    })
}

/// The engine as every source gets it: what is undefined is an error.
fn environment() -> Environment<'static> {
    let mut environment = Environment::new();
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    // Half of the steps, at worst, are the meter's own.
    environment.set_fuel(Some(2 * STEPS_MAX));
    environment.set_debug(true);
    environment
}

fn functions(environment: &mut Environment<'_>, context: &Arc<Context>) {
    let shared = context.clone();
    environment.add_function("env", move |name: &str, default: Option<&str>| {
        match (shared.environment(name), default) {
            (Some(value), _) => Ok(value.to_owned()),
            (None, Some(default)) => Ok(default.to_owned()),
            (None, None) if shared.words.stands(name) => Err(refused(format!(
                "the agent's environment has no `{name}`: set it, or give a default, as env(\"{name}\", \"…\")"
            ))),
            (None, None) => Err(refused(
                "the agent's environment has no variable of that name: set it, or give a default".to_owned(),
            )),
        }
    });
    let shared = context.clone();
    environment
        .add_function("getv", move |key: &str, default: Option<&str>| shared.value_or(key, default).map_err(refused));
    let shared = context.clone();
    environment.add_function("gets", move |path: &str| {
        let pairs = if super::glob::is_pattern(path) { shared.pairs(path) } else { shared.folder(path) };
        let pair = |(key, value): (String, String)| Value::from_pairs([("key", key), ("value", value)]);
        Ok::<_, Error>(pairs.map_err(refused)?.into_iter().map(pair).collect::<Vec<Value>>())
    });
    let shared = context.clone();
    environment.add_function("exists", move |key: &str| shared.exists(key).map_err(refused));
    let shared = context.clone();
    environment.add_function("ls", move |path: &str| shared.list(path).map_err(refused));
}

/// The names at the top: looked up one by one, so that only what is read counts as read.
#[derive(Debug)]
struct Root {
    context: Arc<Context>,
    /// Made once, whatever a source does with them.
    vars: OnceLock<Value>,
}

impl Object for Root {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        self.get_value_by_str(key.as_str()?)
    }

    fn get_value_by_str(self: &Arc<Self>, key: &str) -> Option<Value> {
        match key {
            "services" => Some(Value::from_object(Services(self.context.clone()))),
            "vars" => Some(self.vars.get_or_init(|| Value::from(Serde(self.context.vars()))).clone()),
            "cluster" => Some(Value::from(self.context.cluster())),
            "node" => Some(Value::from_object(Node(self.context.clone()))),
            _ => None,
        }
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Str(&ROOT_NAMES)
    }
}

/// `services`: a map from name to endpoints.
#[derive(Debug)]
struct Services(Arc<Context>);

impl Object for Services {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        self.get_value_by_str(key.as_str()?)
    }

    fn get_value_by_str(self: &Arc<Self>, key: &str) -> Option<Value> {
        Some(match self.0.service(key) {
            Ok(members) => Value::from_object(Members(members)),
            Err(message) => Value::from(Error::new(ErrorKind::UndefinedError, message)),
        })
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        let names = self.0.services();
        Enumerator::Values(names.into_iter().map(|name| Value::from(name.as_str())).collect())
    }
}

/// The endpoints of one service.
#[derive(Debug)]
struct Members(Arc<[Member]>);

impl Object for Members {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Seq
    }

    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        self.0.get(key.as_usize()?).map(|member| Value::from_object(member.clone()))
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Seq(self.0.len())
    }
}

impl Object for Member {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        self.get_value_by_str(key.as_str()?)
    }

    fn get_value_by_str(self: &Arc<Self>, key: &str) -> Option<Value> {
        Some(match key {
            "id" | "name" | "instance" => Value::from(self.id()),
            "node" => Value::from(self.node()),
            "address" => Value::from(self.address()),
            "port" => Value::from(self.port()),
            "tags" => self.tags().collect(),
            _ => return None,
        })
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Str(&["id", "name", "instance", "node", "address", "port", "tags"])
    }
}

/// `node`: where this is rendered.
#[derive(Debug)]
struct Node(Arc<Context>);

impl Object for Node {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        self.get_value_by_str(key.as_str()?)
    }

    fn get_value_by_str(self: &Arc<Self>, key: &str) -> Option<Value> {
        match key {
            "name" => Some(Value::from(self.0.node().as_str())),
            "address" => Some(Value::from(self.0.address())),
            _ => None,
        }
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Str(&["name", "address"])
    }
}

/// Messages of the engine that go on with a value, and what is said without it.
const WITH_VALUES: [(&str, &str); 7] = [
    ("invalid conversion type ", "invalid conversion type in the format string"),
    ("missing keyword argument ", "missing keyword argument"),
    ("template ", "the template does not exist"),
    ("tried to include non-existing template ", "tried to include non-existing template"),
    ("tried to include one of multiple templates", "tried to include one of multiple templates, none of which existed"),
    ("unable to calculate ", "unable to calculate: the result is too large"),
    ("unknown keyword argument ", "unknown keyword argument"),
];

/// Turns an error of the engine into ours: where, what, as `told`, and a name that was perhaps meant.
fn describe(
    name: &str,
    text: &str,
    error: &Error,
    told: impl Fn(&str) -> String,
    make: impl FnOnce(Position, String) -> RenderError,
) -> RenderError {
    let place = match error.range() {
        Some(range) if error.line().is_some() => {
            Position { line: error.line(), ..Position::at(name, text, range.start) }
        }
        _ => Position { line: error.line(), ..Position::file(name) },
    };
    let mut message = match (error.kind(), error.detail()) {
        (ErrorKind::OutOfFuel, _) => format!("it takes more than {STEPS_MAX} steps: the source does not end"),
        (_, Some(detail)) => told(detail),
        (kind, None) => kind.to_string(),
    };
    // The engine names what is undefined in backticks, where it knows.
    if let Some(asked) = message.strip_suffix("` is undefined").and_then(|named| named.strip_prefix('`')) {
        let hint = meant(asked);
        message.push_str(&hint);
    }
    let mut source = std::error::Error::source(error);
    while let Some(inner) = source {
        let inner_message = match inner.downcast_ref::<Error>().and_then(Error::detail) {
            Some(detail) => told(detail),
            None => inner.to_string(),
        };
        message = format!("{message}: {inner_message}");
        source = inner.source();
    }
    make(place, message)
}

/// A name that is known and close to the last part of what was asked for.
fn meant(asked: &str) -> String {
    let fields = ["name", "address", "id", "instance", "node", "port", "tags"];
    match asked.rsplit_once('.') {
        Some(("vars", _)) => String::new(),
        Some((_, field)) => hint(field, fields),
        None => hint(asked, ROOT_NAMES),
    }
}
