//! The expressions that a partition can evaluate, and their encoding.
//!
//! A node is encoded as its attributes, the first of which is its kind, and then its children. A
//! function travels as its name and argument types, and the receiver resolves it again.

use std::sync::Arc;

use bytes::Bytes;
use kernel_sql_engine::exec::eval::eval;
use kernel_sql_engine::exec::spill::has_record;
use kernel_sql_engine::exec::{ExecCtx, Frame};
use kernel_sql_engine::functions::{Function, STABLE_CAST, Volatility, extension, stable_cast};
use kernel_sql_engine::plan::{AnyOf, CompareOp, Expr, InList};
use kernel_sql_types::codec::value;
use kernel_sql_types::{DataType, Value};

/// Bounds the stack that a scan thread needs.
const DEPTH_MAX: usize = 48;

/// Stable functions that depend only on the settings and the time, which a fragment carries.
#[rustfmt::skip]
const STABLE_FUNCTIONS: [&str; 11] = [
    "+", "-", "age", "concat", "concat_ws", "date", "date_part", "date_trunc", "extract", "timezone",
    "to_char",
];

const OPERATORS: [CompareOp; 6] = {
    use CompareOp::*;
    [Eq, Ne, Lt, Le, Gt, Ge]
};

mod kind {
    pub const CONST: i64 = 0;
    pub const COLUMN: i64 = 1;
    pub const COMPARE: i64 = 2;
    pub const AND: i64 = 3;
    pub const OR: i64 = 4;
    pub const NOT: i64 = 5;
    pub const IS_NULL: i64 = 6;
    pub const IS_BOOL: i64 = 7;
    pub const DISTINCT: i64 = 8;
    pub const FUNCTION: i64 = 9;
    pub const CASE: i64 = 10;
    pub const SWITCH: i64 = 11;
    pub const OPERAND: i64 = 12;
    pub const COALESCE: i64 = 13;
    pub const NULL_IF: i64 = 14;
    pub const EXTREME: i64 = 15;
    pub const IN: i64 = 16;
    pub const LIKE: i64 = 17;
    pub const CAST: i64 = 18;
    pub const ELEMENT: i64 = 19;
    pub const ANY: i64 = 20;
}

/// True if the expression has one value for the whole statement, and evaluating it has no effect.
pub fn is_constant(expr: &Expr) -> bool {
    let mut constant = !expr.is_volatile();
    expr.walk(&mut |e| {
        constant &= !matches!(
            e,
            Expr::Column(_) | Expr::Outer { .. } | Expr::Operand | Expr::Subquery { .. }
        );
    });
    constant
}

/// True if a partition can evaluate the expression once [`bind`] has replaced its constant parts.
pub fn is_portable(expr: &Expr) -> bool {
    is_portable_at(expr, 0)
}

fn is_portable_at(expr: &Expr, depth: usize) -> bool {
    if is_constant(expr) {
        return true;
    }
    let mut portable = depth < DEPTH_MAX && attributes(expr).is_some();
    expr.children(&mut |child| portable = portable && is_portable_at(child, depth + 1));
    portable
}

/// A copy of a portable expression with values for its constant parts. None if one of them fails:
/// the query then runs without pushdown, and fails only if it needs that part.
pub fn bind(expr: &Expr, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Option<Expr> {
    if is_constant(expr) {
        let value = eval(expr, frame, ctx).ok();
        return value.filter(|value| !has_record(value)).map(Expr::Const);
    }
    // The executor caches values by the address of an expression, so only the plan is evaluated.
    let mut children = Vec::new();
    expr.children(&mut |child| children.push(bind(child, frame, ctx)));
    with_children(expr, children.into_iter().collect::<Option<_>>()?)
}

/// A node like `expr` over other operands. None if the node is not portable.
pub fn with_children(expr: &Expr, children: Vec<Expr>) -> Option<Expr> {
    build(&attributes(expr)?, children)
}

/// Appends an expression that [`bind`] has returned.
pub fn put(out: &mut Vec<u8>, expr: &Expr) {
    value::put_all(out, &attributes(expr).unwrap_or_default());
    let mut count = 0;
    expr.children(&mut |_| count += 1);
    value::put_len(out, count);
    expr.children(&mut |child| put(out, child));
}

pub fn take(whole: &Bytes, rest: &mut &[u8]) -> Option<Expr> {
    take_at(whole, rest, 0)
}

fn take_at(whole: &Bytes, rest: &mut &[u8], depth: usize) -> Option<Expr> {
    let attributes = value::take_all(whole, rest)?;
    // One more level joins the conditions of a filter.
    let count = value::take_count(rest).filter(|_| depth <= DEPTH_MAX + 1)?;
    let children = (0..count).map(|_| take_at(whole, rest, depth + 1));
    build(&attributes, children.collect::<Option<_>>()?)
}

/// None if the node is not portable.
fn attributes(expr: &Expr) -> Option<Vec<Value>> {
    let operator = |op: &CompareOp| {
        OPERATORS
            .iter()
            .position(|own| own == op)
            .map(|at| at as i64)
    };
    let flag = |flag: &bool| i64::from(*flag);
    let numbers = match expr {
        Expr::Const(value) => return Some(vec![kind::CONST.into(), value.clone()]),
        Expr::Function { function, .. } => return function_attributes(function),
        Expr::Column(place) => vec![kind::COLUMN, *place as i64],
        Expr::Compare { op, .. } => vec![kind::COMPARE, operator(op)?],
        Expr::And(_) => vec![kind::AND],
        Expr::Or(_) => vec![kind::OR],
        Expr::Not(_) => vec![kind::NOT],
        Expr::IsNull { negated, .. } => vec![kind::IS_NULL, flag(negated)],
        Expr::IsBool { want, negated, .. } => vec![kind::IS_BOOL, flag(want), flag(negated)],
        Expr::Distinct { negated, .. } => vec![kind::DISTINCT, flag(negated)],
        Expr::Case { .. } => vec![kind::CASE],
        Expr::Switch(_) => vec![kind::SWITCH],
        Expr::Operand => vec![kind::OPERAND],
        Expr::Coalesce(_) => vec![kind::COALESCE],
        Expr::NullIf(..) => vec![kind::NULL_IF],
        Expr::Extreme { greatest, .. } => vec![kind::EXTREME, flag(greatest)],
        Expr::In(list) => vec![kind::IN, flag(&list.negated)],
        Expr::Like {
            escape,
            insensitive,
            negated,
            ..
        } => {
            let escape = escape.map_or(-1, |escape| u32::from(escape).into());
            vec![kind::LIKE, escape, flag(insensitive), flag(negated)]
        }
        Expr::Cast {
            to,
            explicit,
            max_len,
            ..
        } if needs_no_catalog(*to) => {
            let max_len = max_len.map_or(-1, i64::from);
            vec![kind::CAST, to.oid().into(), flag(explicit), max_len]
        }
        Expr::Element { .. } => vec![kind::ELEMENT],
        Expr::Any(any) => vec![kind::ANY, operator(&any.op)?, flag(&any.all)],
        _ => return None,
    };
    Some(numbers.into_iter().map(Value::Int8).collect())
}

/// True if a value of the type can be made without the catalogue.
fn needs_no_catalog(data_type: DataType) -> bool {
    let scalar = data_type.element().unwrap_or(data_type);
    // A node that is not upgraded yet may lack the last two types.
    let stays = matches!(
        scalar,
        DataType::Record | DataType::Cstring | DataType::PgLsn
    );
    let is_plain = !stays && !scalar.needs_catalog();
    is_plain && DataType::from_oid(data_type.oid()) == Some(data_type)
}

fn function_attributes(function: &Function) -> Option<Vec<Value>> {
    let name = function.name;
    let is_allowed = match function.volatility {
        Volatility::Immutable => true,
        Volatility::Stable => name == STABLE_CAST || STABLE_FUNCTIONS.contains(&name),
        Volatility::Volatile => false,
    };
    if !is_allowed || !needs_no_catalog(function.ret) {
        return None;
    }
    let types = [&function.ret].into_iter().chain(&function.args);
    let mut attributes = vec![kind::FUNCTION.into(), name.into()];
    attributes.extend(types.map(|data_type| Value::Oid(data_type.oid())));
    // The binder also makes functions that no name resolves to.
    let found = resolve(&attributes)?;
    let is_same = std::ptr::fn_addr_eq(found.eval, function.eval)
        && (found.ret, found.strict) == (function.ret, function.strict);
    is_same.then_some(attributes)
}

pub fn data_type(oid: &Value) -> Option<DataType> {
    DataType::from_oid(oid.as_int()?.try_into().ok()?)
}

fn resolve(attributes: &[Value]) -> Option<Function> {
    let [_, name, ret, args @ ..] = attributes else {
        return None;
    };
    let args: Vec<DataType> = args.iter().map(data_type).collect::<Option<_>>()?;
    match name.as_str()? {
        STABLE_CAST => Some(stable_cast(data_type(ret)?)),
        name => extension::resolve_bound(name, &args).ok(),
    }
}

fn build(attributes: &[Value], children: Vec<Expr>) -> Option<Expr> {
    let number = |at: usize| attributes.get(at).and_then(Value::as_int);
    let flag = |at: usize| number(at) == Some(1);
    let operator = || OPERATORS.get(usize::try_from(number(1)?).ok()?).copied();
    let mut rest = children.into_iter();
    let mut child = || rest.next().map(Box::new);
    Some(match number(0)? {
        kind::CONST => Expr::Const(attributes.get(1)?.clone()),
        kind::COLUMN => Expr::Column(number(1)?.try_into().ok()?),
        kind::COMPARE => Expr::Compare {
            op: operator()?,
            left: child()?,
            right: child()?,
        },
        kind::NOT => Expr::Not(child()?),
        kind::IS_NULL => Expr::IsNull {
            expr: child()?,
            negated: flag(1),
        },
        kind::IS_BOOL => Expr::IsBool {
            expr: child()?,
            want: flag(1),
            negated: flag(2),
        },
        kind::DISTINCT => Expr::Distinct {
            left: child()?,
            right: child()?,
            negated: flag(1),
        },
        kind::SWITCH => Expr::Switch(Box::new((*child()?, *child()?))),
        kind::OPERAND => Expr::Operand,
        kind::NULL_IF => Expr::NullIf(child()?, child()?),
        kind::LIKE => Expr::Like {
            expr: child()?,
            pattern: child()?,
            escape: u32::try_from(number(1)?).ok().and_then(char::from_u32),
            insensitive: flag(2),
            negated: flag(3),
        },
        kind::CAST => Expr::Cast {
            expr: child()?,
            to: data_type(attributes.get(1)?)?,
            explicit: flag(2),
            max_len: number(3)?.try_into().ok(),
            keeps_slot: false,
        },
        kind::ELEMENT => Expr::Element {
            array: child()?,
            index: child()?,
        },
        kind::ANY => Expr::Any(Box::new(AnyOf {
            op: operator()?,
            expr: *child()?,
            array: *child()?,
            all: flag(2),
        })),
        kind => return build_list(kind, attributes, rest),
    })
}

/// The nodes with any number of children.
fn build_list(kind: i64, attributes: &[Value], mut rest: std::vec::IntoIter<Expr>) -> Option<Expr> {
    let flag = attributes.get(1).and_then(Value::as_int) == Some(1);
    Some(match kind {
        kind::AND => Expr::And(rest.collect()),
        kind::OR => Expr::Or(rest.collect()),
        kind::COALESCE => Expr::Coalesce(rest.collect()),
        kind::EXTREME => Expr::Extreme {
            greatest: flag,
            args: rest.collect(),
        },
        kind::FUNCTION => Expr::Function {
            function: Arc::new(resolve(attributes)?),
            args: rest.collect(),
        },
        kind::IN => Expr::In(Box::new(InList {
            expr: rest.next()?,
            list: rest.collect(),
            negated: flag,
        })),
        kind::CASE => {
            let pairs = (0..rest.len() / 2).map(|_| Some((rest.next()?, rest.next()?)));
            Expr::Case {
                whens: pairs.collect::<Option<_>>()?,
                otherwise: rest.next().map(Box::new),
            }
        }
        _ => return None,
    })
}
