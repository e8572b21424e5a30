//! A parsed source, rewritten so that whatever could build much asks first.
//!
//! The engine counts steps, not bytes: `x ~ x` in a loop is short and takes all memory. Its operators cannot be replaced,
//! so their operands pass through functions of [`super::meter`], which no source can name. Values, errors and places stay
//! as they are. The copy also keeps the engine from computing constants while it compiles, where nothing is counted.

use super::meter::{ADD, ADD_PART, CONCAT, CONCAT_PART, LEFT, NEST, REPEAT, WHOLE};
use minijinja::machinery::Span;
use minijinja::machinery::ast::{
    AutoEscape, BinOp, BinOpKind, Block, Call, CallArg, CallBlock, Compare, CompareOp, Const, Do, EmitExpr, Expr,
    Extends, Filter, FilterBlock, ForLoop, FromImport, GetAttr, GetItem, IfCond, IfExpr, Import, Include, List, Macro,
    Map, Set, SetBlock, Slice, Spanned, Stmt, Template, Test, Tuple, UnaryOp, UnaryOpKind, Var, WithBlock,
};
use minijinja::value::Value;

/// The same source, metered.
pub(super) fn metered<'a>(statement: &Stmt<'a>) -> Stmt<'a> {
    match statement {
        Stmt::Template(node) => Stmt::Template(same(node, Template { children: all(&node.children) })),
        Stmt::EmitExpr(node) => Stmt::EmitExpr(same(node, EmitExpr { expr: expression(&node.expr) })),
        // As an expression, so that it comes to the formatter, which counts.
        Stmt::EmitRaw(node) => {
            let value = Value::from_safe_string(node.raw.to_owned());
            Stmt::EmitExpr(same(node, EmitExpr { expr: Expr::Const(same(node, Const { value })) }))
        }
        Stmt::ForLoop(node) => Stmt::ForLoop(same(
            node,
            ForLoop {
                target: target(&node.target),
                iter: expression(&node.iter),
                filter_expr: node.filter_expr.as_ref().map(expression),
                recursive: node.recursive,
                body: all(&node.body),
                else_body: all(&node.else_body),
            },
        )),
        Stmt::IfCond(node) => {
            let (true_body, false_body) = (all(&node.true_body), all(&node.false_body));
            Stmt::IfCond(same(node, IfCond { expr: expression(&node.expr), true_body, false_body }))
        }
        Stmt::WithBlock(node) => {
            let assignments = node.assignments.iter().map(|(name, value)| (target(name), expression(value)));
            Stmt::WithBlock(same(node, WithBlock { assignments: assignments.collect(), body: all(&node.body) }))
        }
        Stmt::Set(node) => Stmt::Set(same(node, Set { target: target(&node.target), expr: expression(&node.expr) })),
        Stmt::SetBlock(node) => Stmt::SetBlock(same(
            node,
            SetBlock {
                target: target(&node.target),
                filter: node.filter.as_ref().map(expression),
                body: all(&node.body),
            },
        )),
        Stmt::AutoEscape(node) => {
            Stmt::AutoEscape(same(node, AutoEscape { enabled: expression(&node.enabled), body: all(&node.body) }))
        }
        Stmt::FilterBlock(node) => {
            Stmt::FilterBlock(same(node, FilterBlock { filter: expression(&node.filter), body: all(&node.body) }))
        }
        Stmt::Block(node) => {
            Stmt::Block(same(node, Block { name: node.name, required: node.required, body: all(&node.body) }))
        }
        Stmt::Import(node) => {
            Stmt::Import(same(node, Import { expr: expression(&node.expr), name: target(&node.name) }))
        }
        Stmt::FromImport(node) => {
            let names = node.names.iter().map(|(name, alias)| (target(name), alias.as_ref().map(target))).collect();
            Stmt::FromImport(same(node, FromImport { expr: expression(&node.expr), names }))
        }
        Stmt::Extends(node) => Stmt::Extends(same(node, Extends { name: expression(&node.name) })),
        Stmt::Include(node) => {
            Stmt::Include(same(node, Include { name: expression(&node.name), ignore_missing: node.ignore_missing }))
        }
        Stmt::Macro(node) => Stmt::Macro(declaration(node)),
        Stmt::CallBlock(node) => {
            Stmt::CallBlock(same(node, CallBlock { call: call(&node.call), macro_decl: declaration(&node.macro_decl) }))
        }
        Stmt::Continue(node) => Stmt::Continue(same(node, minijinja::machinery::ast::Continue)),
        Stmt::Break(node) => Stmt::Break(same(node, minijinja::machinery::ast::Break)),
        Stmt::Do(node) => Stmt::Do(same(node, Do { call: call(&node.call) })),
    }
}

fn all<'a>(statements: &[Stmt<'a>]) -> Vec<Stmt<'a>> {
    statements.iter().map(metered).collect()
}

/// A node in the place of another.
fn same<T, U>(place: &Spanned<T>, node: U) -> Spanned<U> {
    Spanned::new(node, place.span())
}

fn declaration<'a>(node: &Spanned<Macro<'a>>) -> Spanned<Macro<'a>> {
    let args = node.args.iter().map(target).collect();
    let defaults = node.defaults.iter().map(expression).collect();
    same(node, Macro { name: node.name, args, defaults, body: all(&node.body) })
}

fn call<'a>(node: &Spanned<Call<'a>>) -> Spanned<Call<'a>> {
    same(node, Call { expr: expression(&node.expr), args: arguments(&node.args) })
}

fn arguments<'a>(args: &[CallArg<'a>]) -> Vec<CallArg<'a>> {
    let argument = |arg: &CallArg<'a>| match arg {
        CallArg::Pos(value) => CallArg::Pos(expression(value)),
        CallArg::Kwarg(name, value) => CallArg::Kwarg(name, expression(value)),
        CallArg::PosSplat(value) => CallArg::PosSplat(through(WHOLE, expression(value))),
        CallArg::KwargSplat(value) => CallArg::KwargSplat(through(WHOLE, expression(value))),
    };
    args.iter().map(argument).collect()
}

/// The target of an assignment: a name, an attribute, or several.
fn target<'a>(expression_: &Expr<'a>) -> Expr<'a> {
    match expression_ {
        Expr::List(node) => Expr::List(same(node, List { items: node.items.iter().map(target).collect() })),
        Expr::Tuple(node) => Expr::Tuple(same(node, Tuple { items: node.items.iter().map(target).collect() })),
        other => expression(other),
    }
}

fn expression<'a>(expression_: &Expr<'a>) -> Expr<'a> {
    match expression_ {
        Expr::Var(node) => Expr::Var(same(node, Var { id: node.id })),
        Expr::Const(node) => Expr::Const(same(node, Const { value: node.value.clone() })),
        Expr::Slice(node) => {
            let [start, stop, step] = [&node.start, &node.stop, &node.step].map(|part| part.as_ref().map(expression));
            through(WHOLE, Expr::Slice(same(node, Slice { expr: expression(&node.expr), start, stop, step })))
        }
        Expr::UnaryOp(node) => {
            let with = |op| Expr::UnaryOp(same(node, UnaryOp { op, expr: expression(&node.expr) }));
            match node.op {
                UnaryOpKind::Not => with(UnaryOpKind::Not),
                UnaryOpKind::Neg => with(UnaryOpKind::Neg),
            }
        }
        Expr::BinOp(node) => operation(node, false),
        Expr::Compare(node) => {
            let compare = |op: &CompareOp<'a>| CompareOp { op: op.op, expr: expression(&op.expr) };
            let ops = node.ops.iter().map(compare).collect();
            Expr::Compare(same(node, Compare { expr: expression(&node.expr), ops }))
        }
        Expr::IfExpr(node) => Expr::IfExpr(same(
            node,
            IfExpr {
                test_expr: expression(&node.test_expr),
                true_expr: expression(&node.true_expr),
                false_expr: node.false_expr.as_ref().map(expression),
            },
        )),
        Expr::Filter(node) => {
            let (expr, args) = (node.expr.as_ref().map(expression), arguments(&node.args));
            Expr::Filter(same(node, Filter { name: node.name, expr, args }))
        }
        Expr::Test(node) => {
            let (expr, args) = (expression(&node.expr), arguments(&node.args));
            Expr::Test(same(node, Test { name: node.name, expr, args }))
        }
        Expr::GetAttr(node) => Expr::GetAttr(same(node, GetAttr { expr: expression(&node.expr), name: node.name })),
        Expr::GetItem(node) => {
            let (expr, subscript_expr) = (expression(&node.expr), expression(&node.subscript_expr));
            Expr::GetItem(same(node, GetItem { expr, subscript_expr }))
        }
        Expr::Call(node) => Expr::Call(call(node)),
        Expr::List(node) => {
            let list = Expr::List(same(node, List { items: node.items.iter().map(expression).collect() }));
            nested(list, &node.items)
        }
        Expr::Tuple(node) => {
            let tuple = Expr::Tuple(same(node, Tuple { items: node.items.iter().map(expression).collect() }));
            nested(tuple, &node.items)
        }
        Expr::Map(node) => {
            let [keys, values] = [&node.keys, &node.values].map(|part| part.iter().map(expression).collect());
            nested(Expr::Map(same(node, Map { keys, values })), &node.values)
        }
    }
}

/// `part`: the result goes into another text at once, and is gone after that.
fn operation<'a>(node: &Spanned<BinOp<'a>>, part: bool) -> Expr<'a> {
    let number = |side: &Expr<'_>| matches!(side, Expr::Const(constant) if constant.value.is_number());
    let asked = match node.op {
        BinOpKind::Concat => Some(if part { CONCAT_PART } else { CONCAT }),
        // A number can only be added to a number.
        BinOpKind::Add if number(&node.left) || number(&node.right) => None,
        BinOpKind::Add => Some(if part { ADD_PART } else { ADD }),
        BinOpKind::Mul if number(&node.left) && number(&node.right) => None,
        BinOpKind::Mul => Some(REPEAT),
        BinOpKind::Eq
        | BinOpKind::Ne
        | BinOpKind::Lt
        | BinOpKind::Lte
        | BinOpKind::Gt
        | BinOpKind::Gte
        | BinOpKind::ScAnd
        | BinOpKind::ScOr
        | BinOpKind::Sub
        | BinOpKind::Div
        | BinOpKind::FloorDiv
        | BinOpKind::Rem
        | BinOpKind::Pow
        | BinOpKind::In => None,
    };
    let left = match &node.left {
        Expr::BinOp(inner) if matches!(node.op, BinOpKind::Concat | BinOpKind::Add) => operation(inner, true),
        other => expression(other),
    };
    let right = expression(&node.right);
    let (left, right) = match asked {
        Some(function) => (through(LEFT, left), through(function, right)),
        None => (left, right),
    };
    let operation = Expr::BinOp(same(node, BinOp { op: node.op, left, right }));
    if asked == Some(REPEAT) { through(WHOLE, operation) } else { operation }
}

/// A literal that holds more than constants may hold others.
fn nested<'a>(literal: Expr<'a>, values: &[Expr<'a>]) -> Expr<'a> {
    if values.iter().all(|value| matches!(value, Expr::Const(_))) { literal } else { through(NEST, literal) }
}

/// The value of an expression, passed through a function of the meter.
fn through<'a>(function: &'static str, value: Expr<'a>) -> Expr<'a> {
    let span: Span = value.span();
    let expr = Expr::Var(Spanned::new(Var { id: function }, span));
    Expr::Call(Spanned::new(Call { expr, args: vec![CallArg::Pos(value)] }, span))
}
