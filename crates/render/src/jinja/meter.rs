//! The memory budget of one Jinja rendering: checked before a large value is built, charged once it exists.
//!
//! The engine counts steps; one step of it can take all memory. Every text or list that a source builds is at most as large
//! as a file may be, all of them together as [`BUILT_FILES_MAX`] files, results thrown away included.

use super::super::budget::Limits;
use minijinja::value::{Object, Rest, Value, ValueKind, ValueOrKwargs};
use minijinja::{Environment, Error, ErrorKind, Output, State, escape_formatter, filters, functions};
use regrow_model::limits::RENDERED_BYTES_MAX;

/// A source may build as much as so many full files. A text that grows by a piece for each of 10,000 endpoints
/// comes to some hundred MiB.
const BUILT_FILES_MAX: u64 = 16;

/// The same for what it writes, into the file and into what its macros and blocks give back.
const WRITTEN_FILES_MAX: u64 = 4;

/// How deep values may hold each other: printing or dropping deeper ones takes the stack.
const DEPTH_MAX: usize = 128;

/// Of the values that hold one other value, one in so many is looked at whole: each adds one level at most.
const LOOK_EVERY: u32 = 64;

/// Bytes that an element of a list takes.
const ELEMENT: u64 = size_of::<Value>() as u64;

/// Bytes that a value takes in print which is neither text nor holds others, about.
const SCALAR: u64 = 24;

/// Sets the left operand of an operator aside. No source can name this function, nor those below.
pub(super) const LEFT: &str = "\0left";
/// Asks for `left ~ right`.
pub(super) const CONCAT: &str = "\0concat";
/// The same where the result goes into another text at once.
pub(super) const CONCAT_PART: &str = "\0concat part";
/// Asks for `left + right`.
pub(super) const ADD: &str = "\0add";
/// The same where the result goes into another sum at once.
pub(super) const ADD_PART: &str = "\0add part";
/// Asks for `left * right`.
pub(super) const REPEAT: &str = "\0repeat";
/// Pays for a value that was built.
pub(super) const WHOLE: &str = "\0whole";
/// Looks at a value that holds others.
pub(super) const NEST: &str = "\0nest";

/// The global that has the [`Limits`].
const LIMITS: &str = "\0limits";

impl Object for Limits {}

/// The budget used so far. It is kept in the engine's state for one rendering.
#[derive(Debug)]
struct Meter {
    limits: Limits,
    built: u64,
    written: u64,
    looks: u32,
    /// Left operands whose operators have not run yet, the innermost last.
    left: Vec<Value>,
}

impl Meter {
    /// Refuses what could build more than is left.
    fn room(&self, bytes: u64) -> Result<(), Error> {
        let (most, unit) = (self.limits.files(BUILT_FILES_MAX), self.limits.unit);
        if self.built.saturating_add(bytes) <= most {
            return Ok(());
        }
        Err(refused(format!("it builds more than {most} {unit}: the source does not end, or repeats too much")))
    }

    fn pay(&mut self, bytes: u64) -> Result<(), Error> {
        self.room(bytes)?;
        self.built += bytes;
        Ok(())
    }

    /// Refuses a value that no file could hold.
    fn value(&self, bytes: u64) -> Result<(), Error> {
        fits(bytes)?;
        self.room(bytes)
    }
}

fn fits(bytes: u64) -> Result<(), Error> {
    if bytes <= RENDERED_BYTES_MAX as u64 {
        return Ok(());
    }
    Err(refused(format!("a value in it renders to more than {RENDERED_BYTES_MAX} bytes")))
}

fn meter<'a>(state: &'a mut State<'_, '_>) -> &'a mut Meter {
    if state.get_extension::<Meter>().is_none() {
        let limits = state.lookup(LIMITS).and_then(|limits| limits.downcast_object_ref().copied());
        let limits = limits.expect("the meter is installed with its limits");
        state.get_or_insert_extension(Meter { limits, built: 0, written: 0, looks: 0, left: Vec::new() });
    }
    state.get_extension_mut().expect("it was just inserted")
}

/// Puts the meter into an environment: functions for the operators, its own filters and functions around the engine's,
/// and the formatter.
pub(super) fn install(environment: &mut Environment<'_>, limits: Limits) {
    environment.add_global(LIMITS, Value::from_object(limits));
    operators(environment);
    for (name, filter, growth) in table() {
        environment.add_filter(name, move |state: &mut State<'_, '_>, args: Rest<ValueOrKwargs>| {
            let args = args.into_values();
            let bytes = growth.of(&args)?;
            meter(state).room(bytes)?;
            let value = filter.call(state, &args)?;
            if matches!(growth, Growth::Free) { Ok(value) } else { whole(state, value) }
        });
    }
    for (name, function) in
        [("dict", Value::from_function(functions::dict)), ("namespace", Value::from_function(functions::namespace))]
    {
        environment.add_function(name, move |state: &mut State<'_, '_>, args: Rest<ValueOrKwargs>| {
            let value = function.call(state, &args.into_values())?;
            nest(state, value)
        });
    }
    let debug = Value::from_function(functions::debug);
    environment.add_function("debug", move |state: &mut State<'_, '_>, args: Rest<ValueOrKwargs>| {
        let args = args.into_values();
        let mut bytes = Growth::Text(PRETTY).of(&args)?;
        if args.is_empty() {
            let known: Vec<Value> = state.known_variables().iter().filter_map(|name| state.lookup(name)).collect();
            bytes = Growth::Text(PRETTY).of(&known)?;
        }
        meter(state).value(bytes)?;
        let value = debug.call(state, &args)?;
        whole(state, value)
    });
    environment.set_formatter(|out: &mut Output<'_>, state: &mut State<'_, '_>, value: &Value| {
        let plain = value.is_safe() || matches!(state.auto_escape(), minijinja::AutoEscape::None);
        let bytes = printed(value)?.saturating_mul(if plain { 1 } else { ESCAPED });
        let meter = meter(state);
        meter.written = meter.written.saturating_add(bytes);
        let (most, unit) = (meter.limits.files(WRITTEN_FILES_MAX), meter.limits.unit);
        if meter.written > most {
            return Err(refused(format!(
                "it writes more than {most} {unit}, into the file and into what macros and blocks give back"
            )));
        }
        escape_formatter(out, state, value)
    });
}

fn operators(environment: &mut Environment<'_>) {
    environment.add_function(LEFT, |state: &mut State<'_, '_>, value: ValueOrKwargs| {
        let value = value.into_value();
        meter(state).left.push(value.clone());
        value
    });
    for (name, part) in [(CONCAT, false), (CONCAT_PART, true)] {
        environment.add_function(name, move |state: &mut State<'_, '_>, right: ValueOrKwargs| {
            let (left, right) = operands(state, right);
            text(state, printed(&left)?.saturating_add(printed(&right)?), part)?;
            Ok::<Value, Error>(right)
        });
    }
    for (name, part) in [(ADD, false), (ADD_PART, true)] {
        environment.add_function(name, move |state: &mut State<'_, '_>, right: ValueOrKwargs| {
            let (left, right) = operands(state, right);
            match (left.as_str(), right.as_str()) {
                (Some(left), Some(right)) => text(state, left.len() as u64 + right.len() as u64, part)?,
                // The engine joins lists without copying them, but for some additions in a row.
                _ => {
                    let bytes = ELEMENT.saturating_mul(length(&left).saturating_add(length(&right)));
                    meter(state).value(bytes)?;
                    meter(state).pay(bytes / 16)?;
                }
            }
            Ok::<Value, Error>(right)
        });
    }
    environment.add_function(REPEAT, |state: &mut State<'_, '_>, right: ValueOrKwargs| {
        let (left, right) = operands(state, right);
        for (value, times) in [(&left, &right), (&right, &left)] {
            let Some(times) = times.as_usize() else { continue };
            match value.as_str() {
                Some(value) => text(state, (value.len() as u64).saturating_mul(times as u64), true)?,
                None => meter(state).value(ELEMENT.saturating_mul(length(value)).saturating_mul(times as u64))?,
            }
        }
        Ok::<Value, Error>(right)
    });
    environment.add_function(WHOLE, |state: &mut State<'_, '_>, value: ValueOrKwargs| whole(state, value.into_value()));
    environment.add_function(NEST, |state: &mut State<'_, '_>, value: ValueOrKwargs| nest(state, value.into_value()));
}

fn operands(state: &mut State<'_, '_>, right: ValueOrKwargs) -> (Value, Value) {
    (meter(state).left.pop().unwrap_or_default(), right.into_value())
}

/// Asks for a text, and pays for it unless it is only a part of the next one.
fn text(state: &mut State<'_, '_>, bytes: u64, part: bool) -> Result<(), Error> {
    let meter = meter(state);
    meter.value(bytes)?;
    if part { Ok(()) } else { meter.pay(bytes) }
}

/// Pays for a value that was built. One that would be computed anew each time that it is read becomes a list: such values
/// can be stacked without end.
fn whole(state: &mut State<'_, '_>, value: Value) -> Result<Value, Error> {
    let length = length(&value);
    let bytes = value.as_str().map_or(ELEMENT.saturating_mul(length), |text| text.len() as u64);
    fits(bytes)?;
    meter(state).pay(bytes)?;
    let value = match value.kind() {
        ValueKind::Iterable if value.len().is_some() => {
            let elements: Vec<Value> = value.try_iter()?.collect();
            Value::make_object_iterable(elements, |elements| Box::new(elements.iter().cloned()))
        }
        _ => value,
    };
    if length > 0 { look(state, value) } else { Ok(value) }
}

/// Looks at a value that holds others: at each that could double, at some of those that only go one deeper.
fn nest(state: &mut State<'_, '_>, value: Value) -> Result<Value, Error> {
    let holders = |value: &Value| value.try_iter().map_or(0, |held| held.filter(holds).take(2).count());
    let held = match value.kind() {
        ValueKind::Map => {
            let values = value.try_iter()?.filter_map(|key| value.get_item(&key).ok());
            values.filter(holds).take(2).count()
        }
        _ => holders(&value),
    };
    match held {
        0 => Ok(value),
        1 => look(state, value),
        _ => printed(&value).map(|_| value),
    }
}

/// Looks at one in [`LOOK_EVERY`], in an order that no loop of a source keeps step with.
fn look(state: &mut State<'_, '_>, value: Value) -> Result<Value, Error> {
    let meter = meter(state);
    meter.looks = meter.looks.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
    if (meter.looks >> 16).is_multiple_of(LOOK_EVERY) {
        printed(&value)?;
    }
    Ok(value)
}

fn holds(value: &Value) -> bool {
    matches!(value.kind(), ValueKind::Seq | ValueKind::Iterable | ValueKind::Map)
}

/// Elements of a list or a map; 0 of anything else.
fn length(value: &Value) -> u64 {
    if holds(value) { value.len().unwrap_or(0) as u64 } else { 0 }
}

/// Bytes that a value takes in print, about.
///
/// Errors: values that hold each other deeper than [`DEPTH_MAX`], or are more than a file could hold.
fn printed(value: &Value) -> Result<u64, Error> {
    let mut bytes = 0;
    count(value, 0, &mut bytes)?;
    Ok(bytes)
}

fn count(value: &Value, depth: usize, bytes: &mut u64) -> Result<(), Error> {
    if let Some(text) = value.as_str() {
        *bytes += text.len() as u64 + if depth > 0 { 4 } else { 0 };
        return Ok(());
    }
    *bytes += value.as_bytes().map_or(SCALAR, |raw| 4 * raw.len() as u64);
    if !holds(value) {
        return Ok(());
    }
    if depth == DEPTH_MAX {
        return Err(refused(format!("its values hold each other more than {DEPTH_MAX} deep")));
    }
    let is_map = value.kind() == ValueKind::Map;
    for held in value.try_iter()? {
        fits(*bytes)?;
        if is_map && let Ok(inner) = value.get_item(&held) {
            count(&inner, depth + 1, bytes)?;
        }
        count(&held, depth + 1, bytes)?;
    }
    Ok(())
}

/// How many times larger a text may become when it is escaped.
const ESCAPED: u64 = 6;

/// The same with each value on a line of its own.
const PRETTY: u64 = 12;

/// How much a filter may build.
#[derive(Clone, Copy)]
enum Growth {
    /// A number, or something that is there already.
    Free,
    /// So many times what its arguments are in print.
    Text(u64),
    /// So many bytes for each element of its first argument, which may be a text.
    Elements(u64),
    /// By its arguments.
    By(fn(&[Value]) -> Result<u64, Error>),
}

impl Growth {
    fn of(self, args: &[Value]) -> Result<u64, Error> {
        match self {
            Growth::Free => Ok(0),
            Growth::Text(times) => {
                let all = args.iter().map(printed).try_fold(0u64, |sum, one| Ok::<_, Error>(sum.saturating_add(one?)));
                Ok(all?.saturating_mul(times))
            }
            Growth::Elements(bytes) => {
                let first = args
                    .first()
                    .map_or(0, |first| first.as_str().map_or_else(|| length(first), |text| text.len() as u64));
                let rest: u64 = args.iter().skip(1).map(length).sum();
                Ok(bytes.saturating_mul(first.saturating_add(rest)))
            }
            Growth::By(bytes) => bytes(args),
        }
    }
}

/// Every filter of the engine. One that a new version brings has to be added with its growth: until then it is not there.
fn table() -> Vec<(&'static str, Value, Growth)> {
    use Growth::{By, Elements, Free, Text};
    let pair = 4 * ELEMENT;
    macro_rules! filters {
        ($($name:literal $function:ident $growth:expr),* $(,)?) => {
            vec![$(($name, Value::from_function(filters::$function), $growth)),*]
        };
    }
    filters![
        "abs" abs Free, "attr" attr Free, "bool" bool Free, "count" length Free, "d" default Free, "default" default Free,
        "first" first Free, "float" float Free, "int" int Free, "last" last Free, "length" length Free, "max" max Free,
        "min" min Free, "round" round Free,
        "capitalize" capitalize Text(3), "e" escape Text(ESCAPED), "escape" escape Text(ESCAPED), "lower" lower Text(3),
        "pprint" pprint Text(PRETTY), "safe" safe Text(1), "string" string Text(1), "title" title Text(3),
        "trim" trim Text(1), "upper" upper Text(3),
        "chain" chain Elements(ELEMENT), "dictsort" dictsort Elements(pair), "groupby" groupby Elements(pair),
        "items" items Elements(pair), "list" list Elements(ELEMENT), "map" map Elements(ELEMENT),
        "reject" reject Elements(ELEMENT), "rejectattr" rejectattr Elements(ELEMENT), "reverse" reverse Elements(ELEMENT),
        "select" select Elements(ELEMENT), "selectattr" selectattr Elements(ELEMENT), "sort" sort Elements(ELEMENT),
        "sum" sum Text(1), "unique" unique Elements(2 * ELEMENT), "zip" zip Elements(pair),
        "batch" batch By(groups), "slice" slice By(groups), "format" format By(formatted), "indent" indent By(indented),
        "join" join By(joined), "lines" lines By(pieces), "replace" replace By(replaced), "split" split By(pieces),
        "tojson" tojson By(json),
    ]
}

/// An argument by its place after the value, or by its name.
fn argument(args: &[Value], place: usize, name: &str) -> Option<Value> {
    let named = args.last().filter(|last| last.is_kwargs()).and_then(|named| named.get_attr(name).ok());
    let placed = args.get(place).filter(|value| !value.is_kwargs()).cloned();
    placed.or(named).filter(|value| !value.is_undefined() && !value.is_none())
}

fn number(args: &[Value], place: usize, name: &str) -> Option<u64> {
    argument(args, place, name)?.as_usize().map(|number| number as u64)
}

fn size(args: &[Value], place: usize, name: &str) -> Result<u64, Error> {
    argument(args, place, name).map_or(Ok(0), |value| printed(&value))
}

fn at_most(bytes: u64) -> Result<u64, Error> {
    fits(bytes).map(|()| bytes)
}

/// `batch(count, fill_with)` and `slice(count, fill_with)`.
fn groups(args: &[Value]) -> Result<u64, Error> {
    let elements = args.first().map_or(0, length).saturating_add(number(args, 1, "count").unwrap_or(0));
    Ok(elements.saturating_mul(4 * ELEMENT))
}

/// `format(args…)`: each `%` shows an argument, with the width that stands there or comes as an argument.
fn formatted(args: &[Value]) -> Result<u64, Error> {
    let Some(format) = args.first().and_then(Value::as_str) else { return Ok(0) };
    let (mut largest, mut widest) = (0, 0);
    for argument in args.iter().skip(1) {
        largest = printed(argument)?.max(largest);
        widest = argument.as_i64().map_or(0, i64::unsigned_abs).max(widest);
    }
    let widths = format.split('%').skip(1).map(|verb| {
        let digits = verb.trim_start_matches(|c: char| !c.is_ascii_digit() && !c.is_ascii_alphabetic());
        let written = |text: &str| {
            let text = &text[..text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len())];
            if text.is_empty() { 0 } else { text.parse::<u64>().unwrap_or(u64::MAX) }
        };
        let precision = digits.split_once('.').map_or(0, |(_, precision)| written(precision));
        let taken = if verb.split(char::is_alphabetic).next().unwrap_or("").contains('*') { widest } else { 0 };
        written(digits).max(precision).max(taken)
    });
    let one = largest.saturating_mul(ESCAPED).saturating_add(400);
    let all = widths.fold(0u64, |sum, width| sum.saturating_add(width).saturating_add(one));
    Ok(all.saturating_add(format.len() as u64))
}

/// `indent(width, first, blank)`.
fn indented(args: &[Value]) -> Result<u64, Error> {
    let Some(text) = args.first().and_then(Value::as_str) else { return Ok(0) };
    let lines = text.matches('\n').count() as u64 + 2;
    at_most(lines.saturating_mul(number(args, 1, "width").unwrap_or(4)).saturating_add(text.len() as u64))
}

/// `join(d, attribute)`.
fn joined(args: &[Value]) -> Result<u64, Error> {
    let Some(first) = args.first() else { return Ok(0) };
    let elements = first.len().unwrap_or(0) as u64;
    at_most(elements.saturating_mul(size(args, 1, "d")?).saturating_add(printed(first)?))
}

/// `split(separator)` and `lines`.
fn pieces(args: &[Value]) -> Result<u64, Error> {
    let Some(text) = args.first().and_then(Value::as_str) else { return Ok(0) };
    let separator = argument(args, 1, "split");
    let pieces = match separator.as_ref().and_then(Value::as_str) {
        Some("") => text.len() + 2,
        Some(separator) => text.matches(separator).count() + 1,
        None => text.split(char::is_whitespace).count(),
    };
    Ok((2 * ELEMENT).saturating_mul(pieces as u64).saturating_add(text.len() as u64))
}

/// `replace(old, new)`.
fn replaced(args: &[Value]) -> Result<u64, Error> {
    let [text, old, new, ..] = args else { return Ok(0) };
    printed(text)?;
    printed(old)?;
    let (text, old) = (text.to_string(), old.to_string());
    let places = if old.is_empty() { text.chars().count() + 1 } else { text.matches(&*old).count() } as u64;
    at_most(places.saturating_mul(printed(new)?).saturating_add(text.len() as u64))
}

/// `tojson(indent)`: each value may stand on a line of its own.
fn json(args: &[Value]) -> Result<u64, Error> {
    let bytes = size(args, 0, "")?;
    let indent = argument(args, 1, "indent").map_or(0, |indent| indent.as_usize().unwrap_or(2) as u64);
    let lines = bytes / 4 + 2;
    Ok(bytes.saturating_mul(ESCAPED).saturating_add(lines.saturating_mul(indent).saturating_mul(4)))
}

pub(super) fn refused(message: String) -> Error {
    Error::new(ErrorKind::InvalidOperation, message)
}
