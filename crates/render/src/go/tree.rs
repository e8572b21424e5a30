//! The processing of a parsed source before it runs.

use super::functions;
use gotmpl::parse::{ActionNode, CommandNode, Expr, ListNode, Node, Parser, PipeNode, Pos, SmolStr};
use gotmpl::{FuncMap, Value};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// An error in a source, with its position.
pub(super) struct Fault {
    /// The byte offset; `None` when it is too expensive to find.
    pub(super) offset: Option<usize>,
    pub(super) message: String,
}

/// Refuses the functions that a source may not call.
pub(super) type Known = fn(&str) -> Result<(), String>;

/// Put behind a source to see whether the parser came so far.
const END: &str = "\0end of the source\0";

/// Most bytes that are parsed to find the place of one fault.
const SEARCH_BYTES_MAX: usize = 8 << 20;

/// Refuses an `{{end}}` or `{{else}}` too many or too few: Go does, the engine takes one too many for the end of the source
/// and loses the rest. A source that is wrong in another way is left to the engine's own words.
pub(super) fn not_cut_short(source: &str) -> Result<(), Fault> {
    if reaches_end(source) != Some(false) {
        return Ok(());
    }
    let starts = |words: &'static [&str]| {
        source.rmatch_indices("{{").map(|(offset, _)| offset).filter(move |offset| {
            let word = source[offset + 2..].trim_start_matches('-').trim_start();
            words.iter().any(|start| word.starts_with(start))
        })
    };
    // The text before the faulty action is a complete source. The text before an action inside a block is not.
    let stray = starts(&["end", "else"]).map(|at| (at, "an {{end}} or {{else}} that belongs to nothing"));
    let open = starts(&["if", "range", "with", "define", "block"]).map(|at| (at, "this block has no {{end}}"));
    let mut searched = 0;
    let mut affordable = stray.chain(open).take_while(|(offset, _)| {
        searched += offset;
        searched <= SEARCH_BYTES_MAX
    });
    Err(match affordable.find(|(offset, _)| reaches_end(&source[..*offset]) == Some(true)) {
        Some((offset, message)) => Fault { offset: Some(offset), message: message.to_owned() },
        None => Fault { offset: None, message: "it has an {{end}} too many or too few".to_owned() },
    })
}

/// Whether the parser takes in the whole source; `None` when it refuses it.
fn reaches_end(source: &str) -> Option<bool> {
    let marked = format!("{source}{END}");
    let (tree, _) = Parser::new(&marked, "{{", "}}").ok()?.parse().ok()?;
    Some(matches!(tree.nodes.last(), Some(Node::Text(text)) if text.text.ends_with(END)))
}

/// Checks that every function exists, makes methods of times into calls, and lets every named template pay for its
/// run: the engine bounds the depth of such calls, and a template that calls itself twice takes 2^depth of them.
pub(super) fn prepare(tree: &mut ListNode, known: Known) -> Result<(), Fault> {
    list(tree, known)?;
    tree.nodes.insert(0, call(tree.pos, functions::STEP));
    Ok(())
}

fn list(tree: &mut ListNode, known: Known) -> Result<(), Fault> {
    for node in &mut tree.nodes {
        match node {
            Node::List(inner) => list(inner, known)?,
            Node::Action(action) => pipe(&mut action.pipe, known)?,
            Node::If(branch) | Node::Range(branch) | Node::With(branch) => {
                pipe(&mut branch.pipe, known)?;
                list(&mut branch.body, known)?;
                if let Some(other) = &mut branch.else_body {
                    list(other, known)?;
                }
            }
            Node::Template(template) => {
                if let Some(inner) = &mut template.pipe {
                    pipe(inner, known)?;
                }
            }
            Node::Text(_) | Node::Define(_) | Node::Break(_) | Node::Continue(_) => {}
        }
    }
    Ok(())
}

fn pipe(pipe: &mut PipeNode, known: Known) -> Result<(), Fault> {
    for command in &mut pipe.commands {
        // Only a time has this method, and all times of a rendering are the same.
        if let [first, _] = command.args.as_mut_slice()
            && let Expr::Chain(pos, _, fields) | Expr::Variable(pos, _, fields) = first.clone()
            && without_zone(&fields) == ["Format"]
        {
            expression(first, known)?;
            *first = Expr::Identifier(pos, functions::time_method("Format").into());
        }
        for argument in &mut command.args {
            expression(argument, known)?;
        }
    }
    Ok(())
}

fn expression(expression_: &mut Expr, known: Known) -> Result<(), Fault> {
    // `datetime.Unix` is a method of a time: the engine has functions only.
    if let Expr::Chain(pos, inner, fields) = &*expression_
        && matches!(inner.as_ref(), Expr::Identifier(_, name) if name == "datetime")
    {
        let method = without_zone(fields).first().map_or("UTC", |method| method.as_str());
        *expression_ = Expr::Identifier(*pos, functions::time_method(method).into());
    }
    match expression_ {
        Expr::Identifier(pos, name) => known(name).map_err(|message| Fault { offset: Some(pos.offset), message }),
        Expr::Pipe(_, inner) => pipe(inner, known),
        Expr::Chain(_, inner, _) => expression(inner, known),
        Expr::Dot(_)
        | Expr::Field(..)
        | Expr::Variable(..)
        | Expr::String(..)
        | Expr::Number(..)
        | Expr::Bool(..)
        | Expr::Nil(_) => Ok(()),
    }
}

/// Times are always in UTC.
fn without_zone(methods: &[SmolStr]) -> &[SmolStr] {
    &methods[methods.iter().take_while(|method| matches!(method.as_str(), "UTC" | "Local")).count()..]
}

/// A copy in which each action first notes its place in `at`.
pub(super) fn traced(tree: &ListNode, at: &Arc<AtomicUsize>, functions: &mut FuncMap) -> ListNode {
    let mut nodes = Vec::with_capacity(tree.nodes.len() * 2);
    for node in &tree.nodes {
        let pos = match node {
            Node::Action(action) => Some(action.pipe.pos),
            Node::If(branch) | Node::Range(branch) | Node::With(branch) => Some(branch.pipe.pos),
            Node::Template(template) => Some(template.pos),
            _ => None,
        };
        if let Some(pos) = pos {
            let (at, offset) = (at.clone(), pos.offset);
            let name = format!("{}{offset}", functions::PLACE);
            functions.insert(
                name.clone(),
                Arc::new(move |_: &[Value]| {
                    at.store(offset, Ordering::Relaxed);
                    Ok(Value::String("".into()))
                }),
            );
            nodes.push(call(pos, &name));
        }
        nodes.push(inside(node, at, functions));
    }
    ListNode { pos: tree.pos, nodes }
}

fn inside(node: &Node, at: &Arc<AtomicUsize>, functions: &mut FuncMap) -> Node {
    let mut node = node.clone();
    match &mut node {
        Node::List(inner) => *inner = traced(inner, at, functions),
        Node::If(branch) | Node::Range(branch) | Node::With(branch) => {
            branch.body = traced(&branch.body, at, functions);
            branch.else_body = branch.else_body.as_ref().map(|other| traced(other, at, functions));
        }
        Node::Text(_) | Node::Action(_) | Node::Template(_) | Node::Define(_) | Node::Break(_) | Node::Continue(_) => {}
    }
    node
}

/// An action that calls a function without arguments.
fn call(pos: Pos, name: &str) -> Node {
    let command = CommandNode { pos, args: vec![Expr::Identifier(pos, SmolStr::new(name))] };
    Node::Action(ActionNode {
        pos,
        pipe: PipeNode { pos, decl: Vec::new(), commands: vec![command], is_assign: false },
    })
}
