//! CALL.
//!
//! A procedure is stored as a function with the same arguments, and CALL is planned as a query that
//! calls it. Unlike that query, CALL has an argument for each OUT parameter, whose value it ignores.

use sqlparser::ast::{self, FunctionArguments, SelectItem, SetExpr, TableFactor};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::call::{Call, parts};
use crate::DataType;
use crate::catalog::{ArgMode, Catalog, FunctionDef};
use crate::exec::CALL;
use crate::plan::Plan;
use crate::prepare::{Kind, Prepared};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::parser;

/// An OUT or INOUT parameter in one call.
#[derive(PartialEq)]
struct Output {
    /// The index of its argument. None if it has its default.
    argument: Option<usize>,
    is_input: bool,
}

/// The outputs of each procedure that takes so many arguments with these names. They must agree,
/// because the types choose among the procedures only after the OUT arguments are left out.
fn outputs(catalog: &Catalog, call: &ast::Function) -> Result<Vec<Output>> {
    let call = parts(call)?;
    let of = |def: &FunctionDef| {
        let parameters = def
            .args
            .iter()
            .map(|arg| (&*arg.name, arg.default.is_some()));
        let mut count = call.args.len();
        if def.options.variadic && call.is_positional() {
            count = count.min(def.args.len());
        }
        let positions = call.positions(count, &Vec::from_iter(parameters))?;
        let all = def.args.iter().enumerate();
        let outputs = all.filter(|(_, arg)| arg.mode != ArgMode::In);
        Some(Vec::from_iter(outputs.map(|(at, arg)| Output {
            argument: positions.iter().position(|position| *position == at),
            is_input: arg.mode == ArgMode::InOut,
        })))
    };
    let named = catalog.functions_in(call.written.0.as_deref(), &call.written.1);
    let procedures = Vec::from_iter(named.iter().filter(|def| def.options.is_procedure));
    let mut all = procedures.iter().filter_map(|def| of(def));
    match all.next() {
        Some(first) if all.all(|other| other == first) => Ok(first),
        Some(_) => Err(Error::unsupported(
            "a call that fits procedures with different output parameters",
        )),
        None if procedures.is_empty() => Ok(Vec::new()),
        None => Err(kernel_sql_types::errors::no_function(&call.name)),
    }
}

/// The argument of each output parameter, where the call has one.
pub(crate) fn output_arguments<'a>(
    catalog: &Catalog,
    call: &'a ast::Function,
) -> Result<Vec<Option<&'a ast::Expr>>> {
    let arguments = parts(call)?.args;
    let outputs = outputs(catalog, call)?.into_iter();
    Ok(outputs
        .map(|output| Some(arguments[output.argument?]))
        .collect())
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
        let given = parts(call)?;
        if given.star || given.distinct || given.filter.is_some() || call.over.is_some() {
            return Err(Error::syntax("CALL takes only a list of arguments"));
        }
        let outputs = outputs(self.catalog, call)?;
        let ignored = outputs.iter().filter(|output| !output.is_input);
        let mut ignored = Vec::from_iter(ignored.filter_map(|output| output.argument));
        ignored.sort_unstable();
        for at in ignored.into_iter().rev() {
            // A client's parameter needs a type, even if its value is ignored.
            let value = self.expr(given.args[at])?;
            if value.data_type == DataType::Unknown {
                self.settle(value)?;
            }
            list.args.remove(at);
        }
        self.procedure = Some((given.span, given.name));
        let (_, plan, mut columns) = self.top_query(&*query_of(inputs, outputs.len())?)?;
        let Plan::Query(query) = plan else {
            return Err(Error::internal("a call that is no query"));
        };
        let mut called = self
            .uses
            .iter()
            .filter_map(|oid| self.catalog.object(*oid)?.as_function());
        let Some(def) = called.find(|def| def.options.is_procedure) else {
            let message = format!("{} is not a procedure", call.name);
            return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message)
                .hint("To call a function, use SELECT."));
        };
        for ((number, column), (name, _)) in (1..).zip(&mut columns).zip(&def.returns.columns) {
            column.name = if name.is_empty() {
                format!("column{number}")
            } else {
                name.clone()
            };
        }
        Ok(self.finish(Kind::Do, Plan::Do(query, CALL), columns))
    }

    /// 42809 for a procedure that is not the one which CALL names.
    pub(super) fn check_procedure(&self, def: &FunctionDef, call: &Call<'_>) -> Result<()> {
        let is_called = |(span, name): &(Span, String)| (*span, name) == (call.span, &call.name);
        if !def.options.is_procedure || self.procedure.as_ref().is_some_and(is_called) {
            return Ok(());
        }
        let message = format!("{} is a procedure", def.name);
        Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message).hint("To call a procedure, use CALL."))
    }
}
