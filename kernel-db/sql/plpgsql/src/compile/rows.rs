//! Values of row types: their assignment to a whole variable, and their use as a result.

use sqlparser::ast::{self, Expr};

use super::Compiler;
use super::fragment::parse_expression;
use crate::assignments::UNASSIGNED;
use crate::code::{Code, Place, RowTarget, Value1};
use crate::field::Field;
use crate::scope::Variable;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Dependencies, upgrade};
use kernel_sql_engine::plan;
use kernel_sql_engine::prepare::PreparedExpr;
use kernel_sql_syntax::plpgsql::ast::Fragment;
use kernel_sql_syntax::{ident, object_name};
use kernel_sql_types::DataType;

/// An expression whose value may be a row.
struct RowValue {
    syntax: Expr,
    expr: PreparedExpr,
    /// None unless it is a variable or a row constructor, or has a composite type.
    fields: Option<Vec<Field>>,
}

impl RowValue {
    fn into_value(self) -> Value1 {
        Value1 {
            expr: self.expr,
            convert: None,
        }
    }
}

impl Compiler<'_> {
    fn row_value(&mut self, fragment: &Fragment) -> Result<RowValue> {
        let mut syntax = parse_expression(&fragment.text).map_err(|e| self.locate(e, fragment))?;
        if self.calls_set_function(&syntax) {
            syntax = parse_expression(&format!("(SELECT {syntax})"))?;
        }
        let expr = self.expr_of(&syntax, fragment, None)?;
        while let Expr::Nested(inner) = syntax {
            syntax = *inner;
        }
        let data_type = match &expr.expr {
            plan::Expr::Routine(call) => self.catalog.base_type(call.def.returns.declared_type()),
            _ => expr.data_type,
        };
        let fields = if let Some(record) = self.record_named(&syntax) {
            Some(self.scopes.fields(record))
        } else if data_type.is_composite() {
            Some(self.fields_of_type(data_type)?)
        } else if let Some(items) = constructor_items(&syntax) {
            let text = format!("SELECT {}", items.join(", "));
            let at = fragment.at;
            let (_, mut fields) = self.prepare_rows(&Fragment { text, at })?;
            for (field, number) in fields.iter_mut().zip(1..) {
                field.name = format!("f{number}");
            }
            Some(fields)
        } else {
            None
        };
        Ok(RowValue {
            syntax,
            expr,
            fields,
        })
    }

    fn calls_set_function(&self, value: &Expr) -> bool {
        let Expr::Function(call) = value else {
            return false;
        };
        object_name(&call.name).is_ok_and(|(_, name)| {
            let functions = self.catalog.functions_named(&name);
            functions.iter().any(|def| def.returns.set)
        })
    }

    pub(super) fn fields_of_type(&self, composite: DataType) -> Result<Vec<Field>> {
        let columns = self.catalog.fields(composite)?.into_iter();
        Ok(columns.map(|(_, column)| Field::of(column)).collect())
    }

    /// The record variable that an expression is.
    fn record_named(&self, expr: &Expr) -> Option<usize> {
        let name = match expr {
            Expr::Identifier(name) => vec![ident(name)],
            Expr::CompoundIdentifier(parts) => parts.iter().map(ident).collect(),
            _ => return None,
        };
        match self.scopes.resolve(&name)? {
            (Variable::Record(record), _) => Some(record),
            _ => None,
        }
    }

    /// `variable := value` for a composite variable. None unless the value is a row of another type.
    pub(super) fn assign_composite(
        &mut self,
        slot: usize,
        value: &Fragment,
    ) -> Result<Option<Code>> {
        let row = self.row_value(value)?;
        let from = row.expr.data_type;
        if !from.is_row() || from == self.scopes.slots[slot].of.base || !self.spread(slot)? {
            return Ok(None);
        }
        let fields = row.fields.as_deref().unwrap_or_default();
        let into = self.scopes.places(&[Variable::Scalar(slot)], fields)?;
        Ok(Some(Code::AssignRow(row.into_value(), Box::new(into))))
    }

    /// `variable := value` for a variable that was declared with the row type of a table.
    pub(super) fn assign_row(&mut self, record: usize, value: &Fragment) -> Result<Code> {
        let row = self.row_value(value)?;
        let fields = row.fields.as_deref().unwrap_or_default();
        let into = Box::new(self.scopes.places(&[Variable::Record(record)], fields)?);
        if row.expr.data_type.is_row() {
            return Ok(Code::AssignRow(row.into_value(), into));
        }
        let row_type = self.scopes.row_type(record);
        let value = self.value(
            value,
            row_type.map_or(DataType::Record, DataType::Composite),
        )?;
        Ok(Code::AssignRow(value, into))
    }

    /// `variable := value` for a variable of type `record`.
    pub(super) fn assign_record(&mut self, record: usize, value: &Fragment) -> Result<Code> {
        let mut row = self.row_value(value)?;
        let source = self.record_named(&row.syntax);
        let source = source.filter(|source| !self.scopes.is_row(*source));
        let is_null = match source {
            Some(source) => self.scopes.assignments.latest_shape(source) == UNASSIGNED,
            None => matches!(&row.syntax, Expr::Value(it) if it.value == ast::Value::Null),
        };
        if is_null {
            self.scopes.assignments.assign(record, UNASSIGNED);
            let mark = Place::plain(self.scopes.mark(record));
            return Ok(Code::Assign(mark, row.into_value()));
        }
        let fields = match row.fields.take() {
            Some(fields) => fields,
            None if row.expr.data_type.is_row() => {
                let syntax = &row.syntax;
                let text =
                    format!("SELECT (\"*row*\").* FROM (SELECT {syntax} AS \"*row*\") \"*value*\"");
                let at = value.at;
                self.prepare_rows(&Fragment { text, at })?.1
            }
            None => {
                self.deferred = true;
                return Err(Error::unsupported("input of an anonymous composite type"));
            }
        };
        let into = self.scopes.places(&[Variable::Record(record)], &fields)?;
        if let RowTarget::Record { shape, .. } = &into {
            self.scopes.assignments.assign(record, *shape);
        }
        if source.is_none() && constructor_items(&row.syntax).is_none() {
            self.scopes.assignments.may_assign(record, UNASSIGNED);
        }
        Ok(Code::AssignRow(row.into_value(), Box::new(into)))
    }

    /// The error for a row whose fields differ from those of the result. PostgreSQL casts none of them.
    pub(super) fn result_mismatch(
        &mut self,
        value: &Fragment,
        result: DataType,
    ) -> Result<Option<Error>> {
        let result = self.catalog.base_type(result);
        if !result.is_composite() {
            return Ok(None);
        }
        let (row, read) = Dependencies::record(self.catalog, || self.row_value(value));
        let row = row?;
        let Some(found) = &row.fields else {
            return Ok(None);
        };
        let mismatch = |detail: String| {
            let message = "returned record type does not match expected record type";
            Ok(Some(
                Error::new(sqlstate::DATATYPE_MISMATCH, message).detail(detail),
            ))
        };
        let wanted = self.fields_of_type(result)?;
        if found.len() != wanted.len() {
            return mismatch(format!(
                "Number of returned columns ({}) does not match expected column count ({}).",
                found.len(),
                wanted.len()
            ));
        }
        let items = constructor_items(&row.syntax).filter(|items| items.len() == found.len());
        for (index, (found, wanted)) in found.iter().zip(&wanted).enumerate() {
            let item = items.as_ref().map(|items| parse_expression(&items[index]));
            let item = item.and_then(Result::ok);
            let mut found = found.of;
            let wanted = wanted.of;
            if item.as_ref().is_some_and(is_untyped) {
                found.base = DataType::Unknown;
            }
            let has_type = found.base == wanted.base
                || found.base == DataType::Record && wanted.base.is_composite()
                || upgrade::returns_as(found.base, wanted.base, &read);
            // The plan does not keep the modifier of every expression.
            let knows_modifier = found.modifier.is_some()
                || matches!(
                    item,
                    Some(Expr::Value(_) | Expr::BinaryOp { .. } | Expr::Identifier(_))
                );
            let lacks_modifier =
                knows_modifier && wanted.modifier.is_some() && found.modifier != wanted.modifier;
            if !has_type || lacks_modifier {
                return mismatch(format!(
                    "Returned type {} does not match expected type {} in column {}.",
                    found.base.name_with(found.modifier),
                    wanted.base.name_with(wanted.modifier),
                    index + 1
                ));
            }
        }
        Ok(None)
    }
}

/// True for NULL and for a string without a type.
fn is_untyped(item: &Expr) -> bool {
    matches!(item, Expr::Value(it)
        if matches!(it.value, ast::Value::Null | ast::Value::SingleQuotedString(_)))
}

/// The texts of the items of `ROW(...)` or `(a, b)`.
fn constructor_items(value: &Expr) -> Option<Vec<String>> {
    match value {
        Expr::Tuple(items) => Some(items.iter().map(Expr::to_string).collect()),
        Expr::Function(call) => {
            let ast::FunctionArguments::List(list) = &call.args else {
                return None;
            };
            let is_row = object_name(&call.name).ok()?.1 == "row";
            is_row.then(|| list.args.iter().map(ToString::to_string).collect())
        }
        _ => None,
    }
}
