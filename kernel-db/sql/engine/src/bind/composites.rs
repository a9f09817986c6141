//! Values of composite types: casts to them, assignments to their fields, and their columns in FROM.
//!
//! The whole row of a table has the type `record`, as clients of earlier releases expect. It casts
//! implicitly to any composite type, field by field.

use std::sync::Arc;

use kernel_base::error::{Error, Result};
use sqlparser::ast;

use super::coerce::{cast_expr, with_fields};
use super::record_fields::table_of;
use super::rows::{field_of, never_missing, with_names};
use super::{Binder, Typed};
use crate::cast::{CastContext, Names};
use crate::catalog::ColumnDef;
use crate::functions::set::Columns;
use crate::functions::{NAMED_RECORD, does_not_exist, records, stable_cast, unnest_fields};
use crate::plan::{Declaration, Expr, RowsCall, RowsFunction};
use crate::record::Record;
use crate::{DataType, Value};

impl Binder<'_> {
    /// The columns of a composite type.
    pub(super) fn columns_of(&self, data_type: DataType) -> Result<Columns> {
        Ok(self
            .catalog
            .fields(data_type)?
            .into_iter()
            .map(|(_, own)| (own.name.clone(), own.data_type))
            .collect())
    }

    /// Casts a value to a composite type or an array of one, and checks its domains.
    pub(super) fn composite(
        &mut self,
        value: Typed,
        to: DataType,
        context: CastContext,
    ) -> Result<Expr> {
        let is_converted =
            context == CastContext::Explicit && table_of(&value.expr) != to.user_id();
        let made = match value.expr {
            unknown if value.data_type == DataType::Unknown => self.adopt(unknown, to)?,
            Expr::Row(items) => {
                Expr::call(stable_cast(to), vec![self.fitted_row(items, to, context)?])
            }
            // The cast of a whole row cuts its strings, as that of a row constructor does.
            Expr::Function { function, mut args }
                if function.name == NAMED_RECORD && is_converted =>
            {
                if let Expr::Row(items) = &mut args[0] {
                    args[0] = self.fitted_row(std::mem::take(items), to, context)?;
                }
                Expr::call(stable_cast(to), vec![Expr::Function { function, args }])
            }
            other => Expr::call(stable_cast(to), vec![other]),
        };
        self.in_domain(made, to)
    }

    fn fitted_row(&mut self, items: Vec<Expr>, to: DataType, context: CastContext) -> Result<Expr> {
        let fields = self.catalog.fields(to)?;
        if fields.len() != items.len() {
            let message = format!("cannot cast type record to {}", self.catalog.type_name(to));
            let amount = if fields.len() < items.len() {
                "many"
            } else {
                "few"
            };
            return Err(Error::new(sqlstate::CANNOT_COERCE, message)
                .detail(format!("Input has too {amount} columns.")));
        }
        let fit = |(mut item, (_, field)): (Expr, (u16, &ColumnDef))| {
            let to = field.data_type;
            if matches!(item, Expr::Const(Value::Text(_))) && !to.is_string() {
                // The constructor has made a text of the literal, without knowing its field.
                let literal = Typed::new(item, DataType::Unknown);
                item = self.assign(with_fields(literal, to, field.max_len)?, to, None)?;
            }
            match context {
                CastContext::Explicit => cast_expr(item, to, true, field.max_len),
                _ => Ok(item),
            }
        };
        items
            .into_iter()
            .zip(fields)
            .map(fit)
            .collect::<Result<_>>()
            .map(Expr::Row)
    }

    /// Binds a value that goes into the type `to`. The parameters in a row take the fields' types.
    pub(super) fn expr_for(&mut self, value: &ast::Expr, to: DataType) -> Result<Typed> {
        if to.is_composite()
            && let Some(items) = super::rows::row_fields(value)
        {
            for (item, (_, field)) in items.into_iter().zip(self.columns_of(to)?) {
                if let ast::Expr::Value(literal) = item
                    && let parameter @ Expr::Param(_) = self.literal(literal)?.expr
                {
                    self.adopt(parameter, field)?;
                }
            }
        }
        self.expr(value)
    }

    /// The value of `column` after `SET column.path = value`.
    pub(super) fn with_field(
        &mut self,
        old: Expr,
        column: &ColumnDef,
        path: &[String],
        value: &ast::Expr,
    ) -> Result<Expr> {
        let changed = match (path, column.data_type) {
            ([], to) => self.expr_for(value, to)?,
            ([name, rest @ ..], to @ DataType::Composite(id)) => {
                let catalog = self.catalog;
                let (index, field) = catalog.field(to, name)?;
                self.count(rest.len() * node_count(&old))?;
                let inner = self.with_field(
                    field_of(old.clone(), index, field.data_type).expr,
                    field,
                    rest,
                    value,
                )?;
                let record = Expr::Coalesce(vec![
                    old,
                    Expr::Const(Value::Record(catalog.composite(id)?.empty())),
                ]);
                let args = vec![record, Expr::Const(Value::Int8(index as i64)), inner];
                Typed::new(
                    Expr::call(records::with_field(to, field.data_type), args),
                    to,
                )
            }
            ([name, ..], _) => {
                let message = format!(
                    "cannot assign to field \"{name}\" of column \"{}\", which is not composite",
                    column.name
                );
                return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
            }
        };
        self.assign_column(changed, column)
    }

    /// In FROM, a function that returns a composite type has the type's fields as its columns.
    /// Returns true for such a call.
    pub(super) fn spread_call(&self, call: &mut RowsCall) -> Result<bool> {
        let is_unnested = call.name == "unnest" || call.name.ends_with("_populate_recordset");
        let (of, columns) = match call.columns[..] {
            [(_, of @ DataType::Composite(_))] if !call.has_row_type() => {
                let fields = self.catalog.fields(of)?.into_iter();
                call.declarations = fields.map(|(_, field)| Declaration::of(field)).collect();
                (of, Some(self.columns_of(of)?))
            }
            [(_, of @ DataType::Record)] if is_unnested => (
                of,
                call.args.first().and_then(|own| self.traced_fields(own)),
            ),
            _ => return Ok(false),
        };
        let Some(columns) = columns else {
            return Ok(false);
        };
        if let RowsFunction::BuiltIn(function) = &mut call.function {
            *function = Arc::new(unnest_fields(of.array_of(), columns.clone()));
        }
        call.columns = columns;
        Ok(true)
    }

    /// Describes the record that a stored function returns, with the modifiers of its fields.
    fn with_result_fields(&self, row: Typed) -> Result<Typed> {
        let (Expr::Routine(call), DataType::Record) = (&row.expr, row.data_type) else {
            return Ok(row);
        };
        let fields = call.def.result_fields(self.catalog)?;
        let described = Record::describing(call.def.result_columns(), None)
            .with_modifiers(fields.iter().map(|field| field.max_len));
        Ok(with_names(row.expr, described))
    }

    /// `json_populate_record`, `json_populate_recordset`, and the same for `jsonb`.
    pub(super) fn populate(&mut self, name: &str, args: Vec<Typed>) -> Result<Typed> {
        let types = Vec::from_iter(args.iter().map(|arg| arg.data_type));
        let missing = || does_not_exist(name, &types);
        let [base, json] = <[Typed; 2]>::try_from(args).map_err(|_| missing())?;
        let of = base.data_type;
        if !of.is_row() {
            return Err(Error::new(
                sqlstate::DATATYPE_MISMATCH,
                format!("first argument of {name} must be a row type"),
            ));
        }
        let declared = self.declared_type(&base);
        let base = self.with_result_fields(never_missing(base))?;
        if !name.ends_with("set") {
            let filled = self.builtin(name, vec![base, json])?;
            return Ok(Typed::new(self.in_domain(filled.expr, declared)?, of));
        }
        let input = if name.starts_with("jsonb") {
            DataType::Jsonb
        } else {
            DataType::Json
        };
        let json = self
            .coerce(json, input, CastContext::Implicit)?
            .ok_or_else(missing)?;
        let all = self.in_domain(
            Expr::call(records::populate_each(of, input), vec![base.expr, json]),
            declared.array_of(),
        )?;
        let rows = self.built_in_rows("unnest", vec![Typed::new(all, of.array_of())])?;
        self.set_call(RowsCall {
            name: name.into(),
            ..rows
        })
    }
}

/// The call with each argument `t.*` as an expression; none if it has no such argument.
pub(super) fn with_whole_rows(call: &ast::Function) -> Option<ast::Function> {
    use ast::{FunctionArg::Unnamed, FunctionArgExpr as Arg};
    let ast::FunctionArguments::List(list) = &call.args else {
        return None;
    };
    list.args
        .iter()
        .find(|arg| matches!(arg, Unnamed(Arg::QualifiedWildcard(_))))?;
    let mut list = list.clone();
    for arg in &mut list.args {
        if let Unnamed(Arg::QualifiedWildcard(name)) = arg {
            let star = ast::helpers::attached_token::AttachedToken::empty();
            *arg = Unnamed(Arg::Expr(ast::Expr::QualifiedWildcard(name.clone(), star)));
        }
    }
    Some(ast::Function {
        args: ast::FunctionArguments::List(list),
        ..call.clone()
    })
}

fn node_count(expr: &Expr) -> usize {
    let mut nodes = 0;
    expr.walk(&mut |_| nodes += 1);
    nodes
}

impl RowsCall {
    /// Whether the function is declared to return a composite type or the rows of a table.
    pub(super) fn has_row_type(&self) -> bool {
        matches!((&self.function, &self.args[..]), (RowsFunction::Expression, [Expr::Routine(own)]) if own.def.has_row_type())
    }
}
