//! Assignments, SQL statements, and what a procedure gives back.

use super::Compiler;
use crate::code::{Code, IntoCode, Item, NextRow, RaiseCode, ResultShape, UsingOption};
use crate::field::FullType;
use crate::scope::Variable;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Dependencies, FunctionDef, upgrade};
use kernel_sql_engine::prepare::Kind;
use kernel_sql_syntax::plpgsql::ast::{Fragment, Into, Name, Raise};
use kernel_sql_types::DataType;

impl Compiler<'_> {
    pub(super) fn assign(&mut self, target: &Name, value: &Fragment) -> Result<Code> {
        let slot = match self.target(target)? {
            Variable::Scalar(slot) => slot,
            Variable::Record(row) if self.scopes.is_row(row) => return self.assign_row(row, value),
            Variable::Record(record) => return self.assign_record(record, value),
        };
        let of = self.scopes.slots[slot].of;
        if of.base.is_composite()
            && let Some(code) = self.assign_composite(slot, value)?
        {
            return Ok(code);
        }
        let value = self.fitted_value(value, of.base, of.modifier)?;
        Ok(Code::Assign(self.place(slot, of.base), value))
    }

    pub(super) fn sql(&mut self, text: &Fragment, into: Option<&Into>) -> Result<Code> {
        let (statement, columns) = self.prepare_rows(text)?;
        let Some(into) = into else {
            if statement.returns_rows() {
                self.deferred = true;
                let error = self.syntax_error(text.at, "query has no destination for result data");
                return Err(error
                    .hint("If you want to discard the results of a SELECT, use PERFORM instead."));
            }
            return Ok(Code::Sql {
                statement,
                into: None,
            });
        };
        if !statement.returns_rows() {
            self.deferred = true;
            return Err(
                self.syntax_error(text.at, "INTO used with a command that cannot return data")
            );
        }
        let places = self.row_places(&into.targets, &columns)?;
        let single = statement.kind != Kind::Select;
        Ok(Code::Sql {
            statement,
            into: Some(IntoCode {
                strict: into.strict,
                single,
                places,
            }),
        })
    }

    pub(super) fn return_value(&mut self, value: Option<&Fragment>) -> Result<Code> {
        let refuse = |what: &str| {
            Err(Error::new(
                sqlstate::DATATYPE_MISMATCH,
                format!("RETURN cannot have a parameter in function {what}"),
            ))
        };
        let want = match (&self.shape, value) {
            (ResultShape::Scalar(want), Some(_)) => *want,
            (ResultShape::Scalar(_), None) => {
                return Err(Error::syntax("missing expression at or near \";\""));
            }
            (_, None) => return Ok(Code::Return(None)),
            (ResultShape::Void, Some(_)) => return refuse("returning void"),
            (ResultShape::Out(_), Some(_)) => return refuse("with OUT parameters"),
            (ResultShape::Set, Some(_)) => {
                let error = Error::new(
                    sqlstate::DATATYPE_MISMATCH,
                    "RETURN cannot have a parameter in function returning set",
                );
                return Err(error.hint("Use RETURN NEXT or RETURN QUERY."));
            }
        };
        if let Some(value) = value
            && let Some(error) = self.result_mismatch(value, want)?
        {
            return Ok(Code::ReturnMismatch(
                self.value(value, DataType::Record)?,
                error,
            ));
        }
        let value = value.map(|v| self.value(v, want)).transpose()?;
        Ok(Code::Return(value))
    }

    pub(super) fn return_next(&mut self, value: Option<&Fragment>) -> Result<Code> {
        if self.shape != ResultShape::Set {
            return Err(Error::new(
                sqlstate::DATATYPE_MISMATCH,
                "cannot use RETURN NEXT in a non-SETOF function",
            ));
        }
        let Some(fragment) = value else {
            if self.outs.is_empty() {
                return Err(Error::syntax("missing expression at or near \";\""));
            }
            return Ok(Code::ReturnNext(NextRow::Slots(self.outs.clone())));
        };
        if !self.outs.is_empty() {
            return Err(Error::new(
                sqlstate::DATATYPE_MISMATCH,
                "RETURN NEXT cannot have a parameter in function with OUT parameters",
            ));
        }
        if self.def.returns.columns.is_empty() {
            return self.return_next_scalar(fragment);
        }
        let name: Name = fragment
            .text
            .trim()
            .to_lowercase()
            .split('.')
            .map(str::to_string)
            .collect();
        let Some((Variable::Record(record), _)) = self.scopes.resolve(&name) else {
            if let Some(row) = self.def.returns.declared {
                if let Some(error) = self.result_mismatch(fragment, row)? {
                    self.deferred = true;
                    return Err(error);
                }
                return Ok(Code::ReturnNext(NextRow::Value(self.value(fragment, row)?)));
            }
            return Err(Error::new(
                sqlstate::DATATYPE_MISMATCH,
                "cannot return non-composite value from function returning composite type",
            ));
        };
        self.require_fields(record)?;
        let slots = self.scopes.record_slots(record);
        let types: Vec<DataType> = slots
            .iter()
            .map(|s| self.scopes.slots[*s].of.base)
            .collect();
        self.deferred = true;
        check_row(self.def, &types)?;
        self.deferred = false;
        Ok(Code::ReturnNext(NextRow::Slots(slots)))
    }

    /// A value of a domain passes through a variable, whose assignment checks it.
    fn return_next_scalar(&mut self, value: &Fragment) -> Result<Code> {
        let of = FullType::declared(self.catalog, self.def.returns.declared_type());
        let value = self.fitted_value(value, of.base, of.modifier)?;
        if of.declared == of.base {
            return Ok(Code::ReturnNext(NextRow::Value(value)));
        }
        let slot = self.variable("", of, false)?;
        let assign = Code::Assign(self.place(slot, of.base), value);
        Ok(Code::If {
            arms: Vec::new(),
            otherwise: vec![assign, Code::ReturnNext(NextRow::Slots(vec![slot]))],
        })
    }

    pub(super) fn return_query(&mut self, query: &Fragment) -> Result<Code> {
        if self.shape != ResultShape::Set {
            return Err(Error::new(
                sqlstate::DATATYPE_MISMATCH,
                "cannot use RETURN QUERY in a non-SETOF function",
            ));
        }
        let (prepared, read) = Dependencies::record(self.catalog, || self.prepare(query));
        let prepared = prepared?;
        let mut types: Vec<DataType> = prepared.columns.iter().map(|c| c.data_type).collect();
        for (found, wanted) in types.iter_mut().zip(result_types(self.def)) {
            if upgrade::returns_as(*found, wanted, &read) {
                *found = wanted;
            }
        }
        self.deferred = true;
        check_row(self.def, &types)?;
        self.deferred = false;
        Ok(Code::ReturnQuery(prepared))
    }

    pub(super) fn raise(&mut self, raise: &Raise) -> Result<Code> {
        if raise.again && self.handling == 0 {
            let message = "RAISE without parameters cannot be used outside an exception handler";
            return Err(Error::new(
                sqlstate::STACKED_DIAGNOSTICS_ACCESSED_WITHOUT_ACTIVE_HANDLER,
                message,
            ));
        }
        let mut arguments = Vec::with_capacity(raise.arguments.len());
        for argument in &raise.arguments {
            arguments.push(self.expr(argument, None)?);
        }
        let mut using = Vec::with_capacity(raise.using.len());
        for (option, value) in &raise.using {
            let option = match option.as_str() {
                "message" => UsingOption::Message,
                "detail" => UsingOption::Detail,
                "hint" => UsingOption::Hint,
                "errcode" => UsingOption::Errcode,
                "table" => UsingOption::Table,
                "column" => UsingOption::Column,
                "constraint" => UsingOption::Constraint,
                _ => UsingOption::Other,
            };
            using.push((option, self.expr(value, None)?));
        }
        Ok(Code::Raise(Box::new(RaiseCode {
            level: raise.level,
            format: raise.format.clone(),
            arguments,
            state: raise.state.clone(),
            name: raise.name.clone(),
            using,
            again: raise.again,
        })))
    }

    pub(super) fn assert(
        &mut self,
        condition: &Fragment,
        message: Option<&Fragment>,
    ) -> Result<Code> {
        let condition = self.condition(condition)?;
        let message = message.map(|m| self.expr(m, None)).transpose()?;
        Ok(Code::Assert { condition, message })
    }

    pub(super) fn diagnostics(&mut self, stacked: bool, items: &[(Name, String)]) -> Result<Code> {
        if stacked && self.handling == 0 {
            let message = "GET STACKED DIAGNOSTICS cannot be used outside an exception handler";
            return Err(Error::new(
                sqlstate::STACKED_DIAGNOSTICS_ACCESSED_WITHOUT_ACTIVE_HANDLER,
                message,
            ));
        }
        let mut codes = Vec::with_capacity(items.len());
        for (target, item) in items {
            let Variable::Scalar(slot) = self.target(target)? else {
                return Err(Error::syntax(format!(
                    "\"{}\" is not a scalar variable",
                    target.join(".")
                )));
            };
            let (item, from) = match item.as_str() {
                "returned_sqlstate" => (Item::State, DataType::Text),
                "message_text" => (Item::Message, DataType::Text),
                "pg_exception_detail" => (Item::Detail, DataType::Text),
                "pg_exception_hint" => (Item::Hint, DataType::Text),
                "schema_name" => (Item::Schema, DataType::Text),
                "table_name" => (Item::Table, DataType::Text),
                "column_name" => (Item::Column, DataType::Text),
                "constraint_name" => (Item::Constraint, DataType::Text),
                _ => (Item::RowCount, DataType::Int8),
            };
            codes.push((self.place(slot, from), item));
        }
        Ok(Code::Diagnostics(codes))
    }
}

/// 42804 unless a row of these types is a row of the result.
pub(super) fn check_row(def: &FunctionDef, types: &[DataType]) -> Result<()> {
    let wanted = result_types(def);
    let mismatch = |detail: String| {
        let error = Error::new(
            sqlstate::DATATYPE_MISMATCH,
            "structure of query does not match function result type",
        );
        Err(error.detail(detail))
    };
    if wanted.len() != types.len() {
        let detail = format!(
            "Number of returned columns ({}) does not match expected column count ({}).",
            types.len(),
            wanted.len()
        );
        return mismatch(detail);
    }
    match types
        .iter()
        .zip(&wanted)
        .position(|(t, w)| t != w && (*t != DataType::Record || !w.is_composite()))
    {
        None => Ok(()),
        Some(i) => mismatch(format!(
            "Returned type {} does not match expected type {} in column {}.",
            types[i].name(),
            wanted[i].name(),
            i + 1
        )),
    }
}

fn result_types(def: &FunctionDef) -> Vec<DataType> {
    let returns = &def.returns;
    if returns.columns.is_empty() {
        return vec![returns.data_type];
    }
    returns.columns.iter().map(|(_, of)| of.0).collect()
}
