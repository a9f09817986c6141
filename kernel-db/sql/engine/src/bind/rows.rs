//! Row constructors, `(a, b)` and `ROW(a, b)`: their comparisons, and selection of a field.
//!
//! Two constructors are compared field by field, so a NULL field can make the result NULL. Any
//! other pair of records is compared as values, where NULL equals NULL and sorts last.

use std::sync::Arc;

use sqlparser::ast::{self, FunctionArg, FunctionArgExpr, FunctionArguments};

use super::subquery::check_width;
use super::{Binder, Typed};
use crate::functions::{self, NAMED_RECORD, named_record};
use crate::plan::{CompareOp, Expr, SubqueryKind};
use crate::record::Record;
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::ident;

/// The expression without the parentheses around it.
pub(super) fn unnested(mut e: &ast::Expr) -> &ast::Expr {
    while let ast::Expr::Nested(inner) = e {
        e = inner;
    }
    e
}

/// The fields of a row constructor; none for any other expression.
pub(super) fn row_fields(e: &ast::Expr) -> Option<Vec<&ast::Expr>> {
    let call = match unnested(e) {
        ast::Expr::Tuple(fields) => return Some(fields.iter().collect()),
        ast::Expr::Function(call) if call.over.is_none() && call.filter.is_none() => call,
        _ => return None,
    };
    let ([name], FunctionArguments::List(list)) = (call.name.0.as_slice(), &call.args) else {
        return None;
    };
    let plain = list.clauses.is_empty() && list.duplicate_treatment.is_none();
    if !plain || ident(name.as_ident()?) != "row" {
        return None;
    }
    let fields = list.args.iter().map(|arg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(field)) => Some(field),
        _ => None,
    });
    fields.collect()
}

/// As [`row_fields`], for an expression that is known to be a row constructor.
pub(super) fn row_fields_mut(e: &mut ast::Expr) -> Vec<&mut ast::Expr> {
    match e {
        ast::Expr::Nested(inner) => row_fields_mut(inner),
        ast::Expr::Tuple(fields) => fields.iter_mut().collect(),
        ast::Expr::Function(ast::Function {
            args: FunctionArguments::List(list),
            ..
        }) => {
            let fields = list.args.iter_mut().filter_map(|arg| match arg {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(field)) => Some(field),
                _ => None,
            });
            fields.collect()
        }
        _ => Vec::new(),
    }
}

impl Binder<'_> {
    /// A row constructor as a record value.
    pub(super) fn row<'e>(&mut self, list: impl Iterator<Item = &'e ast::Expr>) -> Result<Typed> {
        let mut fields = Vec::new();
        for item in list {
            // The alias of a function may stand for one column, and not for a row.
            if let ast::Expr::QualifiedWildcard(name, _) = item
                && let Some(columns) =
                    self.columns_of_alias(&kernel_sql_syntax::object_name(name)?.1)?
            {
                fields.extend(columns.into_iter().map(|(_, field)| self.row_field(field)));
                continue;
            }
            let whole = match item {
                ast::Expr::QualifiedWildcard(..) => Some(item),
                _ => super::record_fields::expanded_record(item),
            };
            if let Some(record) = whole {
                let all = self.all_fields(record)?;
                fields.extend(all.into_iter().map(|(_, field)| self.row_field(field)));
                continue;
            }
            let bound = self.expr(item)?;
            let field = self.settle(bound)?;
            fields.push(self.row_field(field));
        }
        Ok(Typed::new(Expr::Row(fields), DataType::Record))
    }

    /// Compares a row constructor with another one or with a subquery; none for other operands.
    pub(super) fn row_comparison(
        &mut self,
        op: CompareOp,
        left: &ast::Expr,
        right: &ast::Expr,
    ) -> Result<Option<Expr>> {
        let Some(left) = row_fields(left) else {
            return Ok(None);
        };
        if let ast::Expr::Subquery(query) = unnested(right) {
            return self.compare_with_query(op, &left, query).map(Some);
        }
        let compared = row_fields(right).map(|right| self.compare_rows(op, &left, &right));
        compared.transpose()
    }

    fn compare_rows(
        &mut self,
        op: CompareOp,
        left: &[&ast::Expr],
        right: &[&ast::Expr],
    ) -> Result<Expr> {
        let before = self.nodes_left;
        let pairs = self.field_pairs(op.symbol(), left, right)?;
        self.field_by_field(op, &pairs, before - self.nodes_left)
    }

    /// `(a, b) op (SELECT x, y)`. The subquery runs once, as the operand of a `Switch`.
    fn compare_with_query(
        &mut self,
        op: CompareOp,
        left: &[&ast::Expr],
        query: &ast::Query,
    ) -> Result<Expr> {
        let query = self.subquery(query)?;
        check_width(&query, left.len())?;
        let before = self.nodes_left;
        let mut pairs = Vec::with_capacity(left.len());
        for (index, (field, column)) in left.iter().zip(&query.columns).enumerate() {
            let right = match left.len() {
                1 => Typed::new(Expr::Operand, column.data_type),
                _ => field_of(Expr::Operand, index, column.data_type),
            };
            let field = self.expr(field)?;
            pairs.push(self.comparable(op.symbol(), field, right)?);
        }
        let compared = self.field_by_field(op, &pairs, before - self.nodes_left)?;
        let row = Expr::subquery(SubqueryKind::Scalar, query);
        Ok(Expr::Switch(Box::new((row, compared))))
    }

    /// The corresponding fields of two rows, cast to types that compare.
    fn field_pairs(
        &mut self,
        symbol: &str,
        left: &[&ast::Expr],
        right: &[&ast::Expr],
    ) -> Result<Vec<(Expr, Expr)>> {
        if left.len() != right.len() {
            let message = "unequal number of entries in row expressions";
            return Err(Error::syntax(message));
        }
        let mut pairs = Vec::with_capacity(left.len());
        for (l, r) in left.iter().zip(right) {
            let (l, r) = (self.expr(l)?, self.expr(r)?);
            pairs.push(self.comparable(symbol, l, r)?);
        }
        Ok(pairs)
    }

    /// The comparison of two rows from their pairs of fields, which have `nodes` plan nodes.
    fn field_by_field(
        &mut self,
        op: CompareOp,
        pairs: &[(Expr, Expr)],
        nodes: usize,
    ) -> Result<Expr> {
        let Some((last, leading)) = pairs.split_last() else {
            return Err(Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                "cannot compare rows of zero length",
            ));
        };
        let compare = |op, (l, r): &(Expr, Expr)| Expr::Compare {
            op,
            left: Box::new(l.clone()),
            right: Box::new(r.clone()),
        };
        let each = pairs.iter().map(|pair| compare(op, pair));
        let strict = match op {
            CompareOp::Eq => return Ok(Expr::And(each.collect())),
            CompareOp::Ne => return Ok(Expr::Or(each.collect())),
            CompareOp::Lt | CompareOp::Le => CompareOp::Lt,
            CompareOp::Gt | CompareOp::Ge => CompareOp::Gt,
        };
        // a < x OR (a = x AND (b < y OR ...)) holds each field twice.
        self.count(nodes)?;
        Ok(leading.iter().rfold(compare(op, last), |rest, pair| {
            let tie = Expr::And(vec![compare(CompareOp::Eq, pair), rest]);
            Expr::Or(vec![compare(strict, pair), tie])
        }))
    }

    /// `(a, b) IS [NOT] DISTINCT FROM (x, y)`.
    pub(super) fn rows_distinct(
        &mut self,
        left: &[&ast::Expr],
        right: &[&ast::Expr],
        negated: bool,
    ) -> Result<Typed> {
        let pairs = self.field_pairs("IS DISTINCT FROM", left, right)?;
        let each = pairs.into_iter().map(|(left, right)| Expr::Distinct {
            left: Box::new(left),
            right: Box::new(right),
            negated,
        });
        let expr = match negated {
            true => Expr::And(each.collect()),
            false => Expr::Or(each.collect()),
        };
        Ok(Typed::new(expr, DataType::Bool))
    }

    /// `row IN (...)`, where `row` is a constructor with these fields, is a chain of comparisons.
    pub(super) fn row_in_list(
        &mut self,
        row: &ast::Expr,
        fields: &[&ast::Expr],
        list: &[ast::Expr],
        negated: bool,
    ) -> Result<Typed> {
        let mut any = Vec::with_capacity(list.len());
        super::lists::each_item(self, list, &mut |binder, item| {
            any.push(match row_fields(item) {
                Some(right) => binder.compare_rows(CompareOp::Eq, fields, &right)?,
                None => {
                    let (row, item) = (binder.expr(row)?, binder.expr(item)?);
                    binder.compare(CompareOp::Eq, row, item)?
                }
            });
            Ok(())
        })?;
        let expr = match negated {
            true => Expr::Not(Box::new(Expr::Or(any))),
            false => Expr::Or(any),
        };
        Ok(Typed::new(expr, DataType::Bool))
    }

    /// `(record).field`, where the record is a table's row, a variable or a function's result.
    pub(super) fn field(&mut self, record: &ast::Expr, field: &ast::Ident) -> Result<Typed> {
        let bound = self.expr(record)?;
        if let ast::Expr::Identifier(table) = unnested(record)
            && is_whole_row(&bound.expr)
        {
            return self.qualified_name(&[table.clone(), field.clone()]);
        }
        self.select_field(bound, field)
    }

    pub(super) fn select_field(&mut self, bound: Typed, field: &ast::Ident) -> Result<Typed> {
        if kernel_sql_syntax::clauses::is_all_fields(field) {
            return Err(Error::unsupported(
                "expanding a row with \"*\" in this place",
            ));
        }
        let name = ident(field);
        if !bound.data_type.is_row() {
            self.refuse_call_as_field(&name, bound.data_type)?;
            let message = format!(
                "column notation .{name} applied to type {}, which is not a composite type",
                bound.data_type
            );
            return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
        }
        let fields = self.fields_of(&bound)?;
        let Some(index) = fields.iter().position(|(column, _)| *column == name) else {
            let message = format!(
                "could not identify column \"{name}\" in data type {}",
                self.catalog.type_name(bound.data_type)
            );
            return Err(self.at(Error::new(sqlstate::UNDEFINED_COLUMN, message), field.span));
        };
        Ok(field_of(bound.expr, index, fields[index].1))
    }
}

pub(super) fn field_of(record: Expr, index: usize, data_type: DataType) -> Typed {
    let function = Arc::new(functions::record_field(data_type));
    let args = vec![record, Expr::Const(Value::Int8(index as i64))];
    Typed::new(Expr::Function { function, args }, data_type)
}

/// Gives the fields of a record their names.
pub(super) fn with_names(record: Expr, names: Record) -> Typed {
    with_names_unless(record, names, Expr::Const(Value::Bool(false)))
}

/// As [`with_names`]. Where `may_be_missing` is true, a record whose fields are all NULL is NULL.
pub(super) fn with_names_unless(record: Expr, names: Record, may_be_missing: Expr) -> Typed {
    let names = Expr::Const(Value::Record(names));
    let args = vec![record, names, may_be_missing];
    Typed::new(Expr::call(named_record(), args), DataType::Record)
}

/// Turns a whole row that is NULL into a row of NULLs, which still describes its fields.
pub(super) fn never_missing(mut row: Typed) -> Typed {
    if let Expr::Function { function, args } = &mut row.expr
        && function.name == NAMED_RECORD
    {
        args[2] = Expr::Const(Value::Bool(false));
    }
    row
}

/// Whether this is the whole row of a table or of a record variable.
fn is_whole_row(expr: &Expr) -> bool {
    matches!(expr, Expr::Function { function, .. } if function.name == NAMED_RECORD)
}

/// Names the fields of the result of a function with several OUT arguments.
pub(super) fn with_result_names(arg: Typed) -> Typed {
    match &arg.expr {
        Expr::Routine(call) if call.def.returns.data_type == DataType::Record => with_names(
            arg.expr.clone(),
            Record::describing(call.def.result_columns(), None),
        ),
        _ => arg,
    }
}
