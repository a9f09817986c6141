//! Operators, casts and function calls.

use sqlparser::ast::{
    self, BinaryOperator as Op, Expr, FunctionArg, FunctionArgExpr, FunctionArguments,
    UnaryOperator,
};

use super::super::reg;
use super::{Printer, SEQUENCE_FUNCTIONS, bare, literal};
use kernel_sql_engine::catalog::PG_CATALOG;
use kernel_sql_engine::functions::{extension, resolve_function, resolve_operator};
use kernel_sql_syntax::{ident, object_name};
use kernel_sql_types::DataType;
use kernel_sql_types::cast::common_type;
use kernel_sql_types::quote::quoted_identifier;

/// Free stack for printing one level.
const LEVEL_STACK_BYTES: usize = 64 << 10;

/// What decides whether pretty mode puts an operand in parentheses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    Atom,
    Product,
    Sum,
    Operator,
    Not,
    And,
    Or,
    /// Printed as it is stored.
    Verbatim,
}

pub(super) struct Printed {
    pub text: String,
    shape: Shape,
}

fn atom(text: String) -> Printed {
    let shape = Shape::Atom;
    Printed { text, shape }
}

fn is_comparison(op: &Op) -> bool {
    matches!(
        op,
        Op::Eq | Op::NotEq | Op::Lt | Op::LtEq | Op::Gt | Op::GtEq
    )
}

/// The arguments of a call that has nothing but positional arguments.
pub(super) fn plain_arguments(call: &ast::Function) -> Option<Vec<&Expr>> {
    let FunctionArguments::List(list) = &call.args else {
        return None;
    };
    let has_clauses = call.filter.is_some() || call.over.is_some() || !call.within_group.is_empty();
    if has_clauses || list.duplicate_treatment.is_some() || !list.clauses.is_empty() {
        return None;
    }
    let plain = list.args.iter().map(|arg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(e)) => Some(e),
        _ => None,
    });
    plain.collect()
}

impl Printer<'_> {
    pub(super) fn expr(&self, e: &Expr) -> Printed {
        let known = || self.known(bare(e));
        let known = stacker::maybe_grow(LEVEL_STACK_BYTES, 16 * LEVEL_STACK_BYTES, known);
        known.unwrap_or_else(|| match bare(e) {
            e @ (Expr::Function(_)
            | Expr::Value(_)
            | Expr::Case { .. }
            | Expr::Subquery(_)
            | Expr::Tuple(_)
            | Expr::Array(_)
            | Expr::Extract { .. }
            | Expr::Substring { .. }
            | Expr::Trim { .. }) => atom(e.to_string()),
            e => self.node(e.to_string(), Shape::Verbatim),
        })
    }

    pub(super) fn list(&self, items: &[Expr]) -> String {
        let items: Vec<String> = items.iter().map(|item| self.expr(item).text).collect();
        items.join(", ")
    }

    /// Outside of pretty mode, every operator brings its own parentheses.
    fn node(&self, text: String, shape: Shape) -> Printed {
        match self.pretty {
            true => Printed { text, shape },
            false => atom(format!("({text})")),
        }
    }

    fn operand(child: Printed, parent: Shape, is_left: bool) -> String {
        use Shape::{And, Atom, Not, Operator, Or, Product, Sum};
        let is_plain = match (child.shape, parent) {
            (Atom, _) | (Product, Sum) | (Product | Sum | Operator, Not | And | Or) => true,
            (Product, Product) | (Sum, Sum) => is_left,
            (Not | And, And | Or) | (Or, Or) => true,
            _ => false,
        };
        match is_plain {
            true => child.text,
            false => format!("({})", child.text),
        }
    }

    fn known(&self, e: &Expr) -> Option<Printed> {
        if let Some(digits) = literal::number(e) {
            return Some(atom(self.number(&digits)));
        }
        if let Some(digits) = literal::bits(e) {
            return Some(atom(self.constant(Some(&digits), DataType::Bit, None)));
        }
        let test = |e: &Expr, words: &str| {
            let operand = Self::operand(self.expr(e), Shape::Operator, true);
            self.node(format!("{operand} {words}"), Shape::Operator)
        };
        Some(match e {
            Expr::Identifier(name) => {
                let (alias, column) = self.column(&ident(name))?;
                let prefix = alias.map(|alias| quoted_identifier(alias) + ".");
                atom(prefix.unwrap_or_default() + &quoted_identifier(&column.name))
            }
            Expr::CompoundIdentifier(parts) => {
                let parts = parts.iter().map(|part| quoted_identifier(&ident(part)));
                atom(parts.collect::<Vec<_>>().join("."))
            }
            Expr::BinaryOp { left, op, right } => match op {
                Op::And | Op::Or => self.connective(e, op),
                op => self.binary(left, op, right)?,
            },
            Expr::UnaryOp { op, expr } => {
                let is_not = *op == UnaryOperator::Not;
                let shape = if is_not { Shape::Not } else { Shape::Operator };
                let operand = Self::operand(self.expr(expr), shape, false);
                self.node(format!("{op} {operand}"), shape)
            }
            Expr::IsNull(e) => test(e, "IS NULL"),
            Expr::IsNotNull(e) => test(e, "IS NOT NULL"),
            Expr::IsTrue(e) => test(e, "IS TRUE"),
            Expr::IsNotTrue(e) => test(e, "IS NOT TRUE"),
            Expr::IsFalse(e) => test(e, "IS FALSE"),
            Expr::IsNotFalse(e) => test(e, "IS NOT FALSE"),
            Expr::Cast {
                expr, data_type, ..
            } => self.written_cast(expr, data_type)?,
            Expr::TypedString(typed) => {
                let (to, modifier) = self.plain_type(&typed.data_type)?;
                let text = typed.value.value.clone().into_string()?;
                atom(self.constant(Some(&text), to, modifier))
            }
            Expr::Interval(interval) if interval.leading_field.is_none() => {
                let text = literal::string(&interval.value)?;
                atom(self.constant(Some(text), DataType::Interval, None))
            }
            Expr::Array(array) if !array.elem.is_empty() => {
                self.array(&array.elem, self.type_of(e)?.element()?)?
            }
            Expr::Function(call) => self.call(e, call)?,
            _ => self.predicate(e)?,
        })
    }

    fn written_cast(&self, e: &Expr, sql: &ast::DataType) -> Option<Printed> {
        let (from, to) = (self.type_of(e)?, self.catalog.column_of_type("", sql).ok()?);
        Some(match to.domain {
            Some(domain) => self.cast_of(self.cast(e, from, to.data_type, None), domain, None),
            None => self.cast(e, from, to.data_type, to.max_len),
        })
    }

    /// None for a domain, whose literal is printed as it was written.
    fn plain_type(&self, sql: &sqlparser::ast::DataType) -> Option<(DataType, Option<u32>)> {
        let own = self.catalog.column_of_type("", sql).ok()?;
        own.domain.is_none().then_some((own.data_type, own.max_len))
    }

    /// The predicates that PostgreSQL's parser turns into operators.
    fn predicate(&self, e: &Expr) -> Option<Printed> {
        match e {
            Expr::Between {
                expr,
                negated,
                low,
                high,
            } => {
                let (lower, upper, word, shape) = match negated {
                    false => (Op::GtEq, Op::LtEq, "AND", Shape::And),
                    true => (Op::Lt, Op::Gt, "OR", Shape::Or),
                };
                let low = self.binary(expr, &lower, low)?.text;
                let high = self.binary(expr, &upper, high)?.text;
                Some(self.node(format!("{low} {word} {high}"), shape))
            }
            Expr::Like {
                negated,
                any: false,
                expr,
                pattern,
                escape_char: None,
            } => self.like(expr, if *negated { "!~~" } else { "~~" }, pattern),
            Expr::ILike {
                negated,
                any: false,
                expr,
                pattern,
                escape_char: None,
            } => self.like(expr, if *negated { "!~~*" } else { "~~*" }, pattern),
            Expr::In {
                expr,
                target: ast::InTarget::List(list),
                global: false,
                negated,
            } => self.in_list(expr, list, *negated),
            Expr::AnyOp {
                left,
                compare_op,
                right,
                ..
            } => self.quantified(left, compare_op, "ANY", right),
            Expr::AllOp {
                left,
                compare_op,
                right,
            } => self.quantified(left, compare_op, "ALL", right),
            _ => None,
        }
    }

    /// A chain of only AND or only OR is one node.
    fn connective(&self, e: &Expr, op: &Op) -> Printed {
        let shape = if *op == Op::And {
            Shape::And
        } else {
            Shape::Or
        };
        let (mut pending, mut parts) = (vec![e], Vec::new());
        while let Some(next) = pending.pop() {
            match if parts.is_empty() { bare(next) } else { next } {
                Expr::BinaryOp {
                    left,
                    op: own,
                    right,
                } if own == op => pending.extend([&**right, &**left]),
                other => parts.push(Self::operand(self.expr(other), shape, true)),
            }
        }
        self.node(parts.join(&format!(" {op} ")), shape)
    }

    fn infix(&self, left: Printed, symbol: &str, right: Printed) -> Printed {
        let shape = match symbol {
            "+" | "-" => Shape::Sum,
            "*" | "/" | "%" => Shape::Product,
            _ => Shape::Operator,
        };
        let left = Self::operand(left, shape, true);
        let right = Self::operand(right, shape, false);
        self.node(format!("{left} {symbol} {right}"), shape)
    }

    /// An extension's operator needs its schema, unless that is on the search path.
    fn symbol(&self, symbol: &str, operands: [DataType; 2]) -> String {
        let name = match extension::providing(symbol) {
            Some(own)
                if operands
                    .iter()
                    .all(|of| of.is_string() || *of == DataType::Unknown) =>
            {
                own.name
            }
            _ if operands == [DataType::Citext; 2]
                || operands[0] == DataType::Citext && symbol.contains('~') =>
            {
                extension::CITEXT
            }
            _ => return symbol.into(),
        };
        match (
            self.catalog.extension(name),
            self.catalog.extension_in(None, name),
        ) {
            (Some(hidden), None) => format!(
                "OPERATOR({}.{symbol})",
                quoted_identifier(self.catalog.extension_schema(hidden))
            ),
            _ => symbol.into(),
        }
    }

    fn binary(&self, left: &Expr, op: &Op, right: &Expr) -> Option<Printed> {
        let given = [self.type_of(left)?, self.type_of(right)?];
        let wanted = operand_types(op, given);
        let left = self.cast(left, given[0], wanted[0], None);
        let right = self.cast(right, given[1], wanted[1], None);
        Some(self.infix(left, &self.symbol(&op.to_string(), wanted), right))
    }

    fn like(&self, text: &Expr, symbol: &str, pattern: &Expr) -> Option<Printed> {
        if self.type_of(text)? == DataType::Citext {
            return self.binary(text, &Op::Custom(symbol.into()), pattern);
        }
        let side = |e: &Expr| {
            let from = self.type_of(e)?;
            let is_text = matches!(from, DataType::Unknown | DataType::Varchar);
            Some(self.cast(e, from, if is_text { DataType::Text } else { from }, None))
        };
        Some(self.infix(side(text)?, symbol, side(pattern)?))
    }

    fn in_list(&self, left: &Expr, list: &[Expr], negated: bool) -> Option<Printed> {
        let (op, word) = match negated {
            false => (Op::Eq, "ANY"),
            true => (Op::NotEq, "ALL"),
        };
        if let [only] = list {
            return self.binary(left, &op, only);
        }
        let types = [left].into_iter().chain(list).map(|e| self.type_of(e));
        let types: Vec<DataType> = types.collect::<Option<_>>()?;
        let element = common_type(&types, "IN").ok()?;
        if element.element().is_some() || element == DataType::Record {
            return None;
        }
        let wanted = operand_types(&op, [types[0], element]);
        let mut array = self.array(list, element)?;
        if wanted[1] != element {
            array = self.cast_of(array, wanted[1].array_of(), None);
        }
        let left = self.cast(left, types[0], wanted[0], None);
        Some(self.infix(
            left,
            &self.symbol(&op.to_string(), wanted),
            atom(format!("{word} ({})", array.text)),
        ))
    }

    fn quantified(&self, left: &Expr, op: &Op, word: &str, right: &Expr) -> Option<Printed> {
        let (from, array) = (self.type_of(left)?, self.type_of(right)?);
        if matches!(bare(right), Expr::Subquery(_)) {
            return None;
        }
        let wanted = operand_types(op, [from, array.scalar()]);
        let array = self.cast(right, array, wanted[1].array().ok()?, None);
        let left = self.cast(left, from, wanted[0], None);
        Some(self.infix(
            left,
            &self.symbol(&op.to_string(), wanted),
            atom(format!("{word} ({})", array.text)),
        ))
    }

    fn array(&self, items: &[Expr], element: DataType) -> Option<Printed> {
        let item = |e: &Expr| {
            let from = self.type_of(e).filter(|from| from.element().is_none())?;
            Some(self.cast(e, from, element, None).text)
        };
        let items: Vec<String> = items.iter().map(item).collect::<Option<_>>()?;
        Some(atom(format!("ARRAY[{}]", items.join(", "))))
    }

    /// `e`, of the type `from`, as a value of the type `to`.
    pub(super) fn cast(
        &self,
        e: &Expr,
        from: DataType,
        to: DataType,
        modifier: Option<u32>,
    ) -> Printed {
        match from {
            _ if from == to && modifier.is_none() => self.expr(e),
            DataType::Unknown => atom(self.constant(literal::string(bare(e)), to, modifier)),
            _ => self.cast_of(self.expr(e), to, modifier),
        }
    }

    fn cast_of(&self, operand: Printed, to: DataType, modifier: Option<u32>) -> Printed {
        let type_name = reg::type_name_with(self.catalog, to, modifier);
        atom(match self.pretty && operand.shape == Shape::Atom {
            true => format!("{}::{type_name}", operand.text),
            false => format!("({})::{type_name}", operand.text),
        })
    }

    fn call(&self, e: &Expr, call: &ast::Function) -> Option<Printed> {
        let (schema, name) = object_name(&call.name).ok()?;
        if call.args == FunctionArguments::None {
            return Some(atom(name.to_uppercase()));
        }
        let args = plain_arguments(call)?;
        let given = args.iter().map(|arg| self.type_of(arg));
        let given: Vec<DataType> = given.collect::<Option<_>>()?;
        let own = self.catalog.functions_in(schema.as_deref(), &name);
        let (shown, mut wanted) = match (&own[..], name.as_str()) {
            ([def], _) if !def.options.variadic && !def.is_polymorphic() => {
                let is_visible = self.catalog.functions_named(&name).len() == 1
                    && reg::is_function_visible(self.catalog, def);
                let shown = is_visible.then(|| quoted_identifier(&name));
                (
                    shown.unwrap_or_else(|| call.name.to_string()),
                    def.arg_types(),
                )
            }
            ([], _)
                if self
                    .catalog
                    .function_extension(schema.as_deref(), &name)
                    .is_some() =>
            {
                let wanted = extension::resolve(&name, &given).ok()?.args;
                let is_visible = self.catalog.function_extension(None, &name).is_some()
                    && self.catalog.functions_named(&name).is_empty();
                (
                    if is_visible {
                        name
                    } else {
                        call.name.to_string()
                    },
                    wanted,
                )
            }
            ([], _) if schema.is_some_and(|schema| schema != PG_CATALOG) => return None,
            ([], "nullif") if keeps_first_type(&given) => {
                (name.to_uppercase(), compared_types(&given))
            }
            ([], "coalesce" | "greatest" | "least" | "nullif") => {
                (name.to_uppercase(), vec![self.type_of(e)?; args.len()])
            }
            ([], "row") => return None,
            ([], _) if name.starts_with("regexp_") && given.contains(&DataType::Citext) => {
                return None;
            }
            ([], _) if SEQUENCE_FUNCTIONS.contains(&&*name) => (name, vec![DataType::Regclass]),
            ([], _) => {
                let wanted = resolve_function(&name, &given).map(|function| function.args);
                (quoted_identifier(&name), wanted.unwrap_or_default())
            }
            _ => (call.name.to_string(), Vec::new()),
        };
        wanted.extend(given.iter().skip(wanted.len()));
        let args = args.iter().zip(given).zip(wanted);
        let args = args.map(|((arg, from), to)| self.cast(arg, from, to, None).text);
        Some(atom(format!(
            "{shown}({})",
            args.collect::<Vec<_>>().join(", ")
        )))
    }
}

/// True if NULLIF returns the type of its first argument, but may compare in a wider one.
fn keeps_first_type(given: &[DataType]) -> bool {
    matches!(
        given,
        [DataType::Float4 | DataType::Date | DataType::Timestamp, _]
    )
}

fn compared_types(given: &[DataType]) -> Vec<DataType> {
    operand_types(&Op::Eq, [given[0], given[1]]).to_vec()
}

/// The types that PostgreSQL's operator takes. It has operators for mixed integer types.
fn operand_types(op: &Op, given: [DataType; 2]) -> [DataType; 2] {
    use DataType::{Float4, Float8, Numeric, Text, Unknown, Varchar};
    let is_float = |side: DataType| matches!(side, Float4 | Float8);
    match given {
        [left, right] if left.is_int() && right.is_int() => given,
        [left, right]
            if left.is_number() && right.is_number() && (is_float(left) || is_float(right)) =>
        {
            given.map(|side| if is_float(side) { side } else { Float8 })
        }
        [left, right] if left.is_number() && right.is_number() => [Numeric; 2],
        // A cast to text would make the pattern heed case.
        [DataType::Citext, right] if op.to_string().contains('~') => {
            if right == Unknown {
                [DataType::Citext; 2]
            } else {
                given
            }
        }
        [left, right] if !is_comparison(op) => {
            let found = resolve_operator(op, left, right).ok();
            found.and_then(|f| f.args.try_into().ok()).unwrap_or(given)
        }
        [Unknown | Varchar | Text, Unknown | Varchar | Text] => [Text; 2],
        [Unknown, known] | [known, Unknown] => [known; 2],
        _ => given,
    }
}
