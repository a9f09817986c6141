//! CALL.
//!
//! A procedure is stored as a function with the same arguments, and CALL is planned as a query that
//! calls it. Unlike that query, CALL has an argument for each OUT parameter. The type of that
//! argument takes part in the choice of the procedure, and its value is ignored.

use std::sync::Arc;

use sqlparser::ast::{self, FunctionArguments, SelectItem, SetExpr, TableFactor};
use sqlparser::tokenizer::Span;

use super::arguments::Chosen;
use super::call::{Call, parts};
use super::scope::Scope;
use super::{Binder, Typed};
use crate::DataType;
use crate::catalog::{ArgMode, FunctionDef};
use crate::exec::CALL;
use crate::plan::{Expr, Plan};
use crate::prepare::{Kind, Prepared};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::parser;

/// The procedure of a CALL statement, with the position and the name of its call.
pub(super) struct Called {
    span: Span,
    name: String,
    def: Arc<FunctionDef>,
}

/// The argument of each output parameter of `call`, where it has one. `prepared` is its plan.
pub fn output_arguments<'a>(
    prepared: &Prepared,
    call: &'a ast::Function,
) -> Result<Vec<Option<&'a ast::Expr>>> {
    let arguments = parts(call)?.args;
    let positions = prepared.output_positions.iter();
    Ok(positions.map(|at| at.map(|at| arguments[at])).collect())
}

/// The query whose columns are the outputs of `call`.
fn query_of(call: ast::Function, outputs: usize) -> Result<Box<ast::Query>> {
    let mut query = parser::parse_query(match outputs {
        0 => "SELECT FROM p()",
        1 => "SELECT p()",
        _ => "SELECT * FROM p()",
    })?;
    let SetExpr::Select(select) = &mut *query.body else {
        return Err(Error::internal("a call that is no query"));
    };
    match (
        select.from.first_mut().map(|from| &mut from.relation),
        &call.args,
    ) {
        (
            Some(TableFactor::Table {
                name,
                args: Some(args),
                ..
            }),
            FunctionArguments::List(list),
        ) => {
            args.args.clone_from(&list.args);
            *name = call.name;
        }
        _ => select.projection = vec![SelectItem::UnnamedExpr(ast::Expr::Function(call))],
    }
    Ok(query)
}

impl Binder<'_> {
    pub(super) fn call_statement(mut self, call: &ast::Function) -> Result<Prepared> {
        let mut inputs = call.clone();
        let FunctionArguments::List(list) = &mut inputs.args else {
            return Err(Error::syntax("CALL needs a list of arguments"));
        };
        let mut given = parts(call)?;
        if given.star || given.distinct || given.filter.is_some() || call.over.is_some() {
            return Err(Error::syntax("CALL takes only a list of arguments"));
        }
        given.lists_outputs = true;
        self.scopes.push(Scope::default());
        let chosen = self.without_aggregates("CALL arguments", |b| b.choose_procedure(&given));
        self.scopes.pop();
        let Some(Chosen { def, positions, .. }) = chosen? else {
            // The query fails unless the name is a function's.
            self.top_query(&*query_of(inputs, 0)?)?;
            return Err(not_a_procedure(&given));
        };
        let mut modes = positions.iter().map(|at| def.args[*at].mode);
        list.args.retain(|_| modes.next() != Some(ArgMode::Out));
        let outputs = (0..def.args.len()).filter(|at| def.args[*at].mode != ArgMode::In);
        let argument_of = |at| positions.iter().position(|position| *position == at);
        let outputs = Vec::from_iter(outputs.map(argument_of));
        self.procedure = Some(Called {
            span: given.span,
            name: given.name,
            def: Arc::clone(&def),
        });
        let (_, plan, mut columns) = self.top_query(&*query_of(inputs, outputs.len())?)?;
        let Plan::Query(query) = plan else {
            return Err(Error::internal("a call that is no query"));
        };
        for ((number, column), (name, _)) in (1..).zip(&mut columns).zip(&def.returns.columns) {
            column.name = if name.is_empty() {
                format!("column{number}")
            } else {
                name.clone()
            };
        }
        let mut prepared = self.finish(Kind::Do, Plan::Do(query, CALL), columns);
        prepared.output_positions = outputs;
        Ok(prepared)
    }

    /// Chooses by the types of all arguments. None if no routine of a user's is meant.
    fn choose_procedure(&mut self, call: &Call<'_>) -> Result<Option<Chosen>> {
        let mut args = Vec::with_capacity(call.args.len());
        for arg in &call.args {
            let arg = self.expr(arg)?;
            // JDBC gives the parameter of an OUT argument the type void.
            args.push(match (&arg.expr, arg.data_type) {
                (Expr::Param(_), DataType::Void) => {
                    Typed::new(Expr::Const(crate::Value::Null), DataType::Unknown)
                }
                _ => arg,
            });
        }
        let Some(chosen) = self.overload(call, &args)? else {
            return Ok(None);
        };
        if !chosen.def.options.is_procedure {
            return Err(not_a_procedure(call));
        }
        for (arg, at) in args.into_iter().zip(&chosen.positions) {
            let parameter = &chosen.def.args[*at];
            if parameter.mode == ArgMode::Out {
                // A literal must be valid, and a client's parameter needs a type.
                self.assign(arg, parameter.data_type, None)?;
            }
        }
        Ok(Some(chosen))
    }

    /// The procedure that CALL has chosen, if this is its call.
    pub(super) fn called_procedure(&self, call: &Call<'_>) -> Option<&Arc<FunctionDef>> {
        let called = self.procedure.as_ref()?;
        (called.span == call.span && called.name == call.name).then_some(&called.def)
    }

    /// 42809 for a procedure that is not the one which CALL names.
    pub(super) fn check_procedure(&self, def: &FunctionDef, call: &Call<'_>) -> Result<()> {
        if !def.options.is_procedure || self.called_procedure(call).is_some() {
            return Ok(());
        }
        let message = format!("{} is a procedure", def.name);
        Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message).hint("To call a procedure, use CALL."))
    }
}

fn not_a_procedure(call: &Call<'_>) -> Error {
    let message = format!("{} is not a procedure", call.name);
    Error::new(sqlstate::WRONG_OBJECT_TYPE, message).hint("To call a function, use SELECT.")
}
