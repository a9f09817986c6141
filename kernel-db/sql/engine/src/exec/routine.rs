//! Functions with LANGUAGE sql.

use std::sync::Arc;

use super::ExecCtx;
use super::arena::Pooled;
use super::checked_call::Outputs;
use super::compiled::{Rows, take};
use super::eval::within;
use super::replay::{Site, traced};
use crate::cast::{self, CastContext};
use crate::catalog::{ArgMode, Catalog, FunctionDef, Procedure, Returned};
use crate::functions::Volatility;
use crate::plan::{Expr, HomeSlots, Plan, QueryBody, Routing};
use crate::prepare::{Column, Kind, ParamScope, Prepared, prepare_syntax};
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Slot;
use kernel_sql_syntax::parser::{Syntax, parse_many};

#[derive(Debug)]
struct SqlFunction {
    statements: Vec<Prepared>,
    /// Empty unless the catalogue has `traces`.
    sites: Vec<Site>,
    /// For a body with DDL: its statements, to be planned again when DDL has invalidated them.
    source: Option<(Vec<(Syntax, String)>, ParamScope)>,
    /// Types of the result's columns; empty for void.
    returns: Vec<DataType>,
    /// The last statement may return values of other types.
    casts: bool,
    outputs: Outputs,
    set: bool,
    /// How many rows of the last statement are computed.
    rows_max: usize,
    /// The result is a record even if it has one column.
    is_row: bool,
    partition_param: Option<usize>,
    home_slots: HomeSlots,
    touches_no_table: bool,
    writes: bool,
    expression: Option<(Expr, DataType)>,
}

/// Compiles the body of a function with LANGUAGE sql.
pub(super) fn compile_sql_function(
    catalog: &Arc<Catalog>,
    def: &FunctionDef,
    mut outputs: Outputs,
) -> Result<Arc<dyn Procedure>> {
    let scope = ParamScope::of_arguments(def);
    let mut statements = Vec::new();
    let parsed = parse_many(&def.body)?;
    for (statement, text) in &parsed {
        let prepared = prepare_syntax(catalog, statement, text, &scope)?;
        if matches!(prepared.kind, Kind::Session(_)) {
            return Err(Error::unsupported(format!("{text} inside of a function")));
        }
        statements.push(prepared);
    }
    let mut returns = result_types(def);
    let mut is_row = def.has_row_type();
    if let Some([only]) = statements.last().map(|last| &last.columns[..])
        && let Some(whole) = def.returns.declared
        && is_row
        && only.data_type.is_row()
        && returns != [only.data_type]
    {
        (returns, is_row) = (vec![whole], false);
    }
    check_result(def, &returns, statements.last())?;
    let touches_no_table = statements
        .iter()
        .all(|s| matches!(s.routing(), Routing::Nothing));
    // As in PostgreSQL, a query whose WITH clause writes runs to its end.
    let ends_in_query = matches!(
        statements.last().map(|last| &last.plan),
        Some(Plan::Query(_))
    );
    let takes_first_row = ends_in_query && !def.returns.set && !returns.is_empty();
    let is_dynamic = statements.iter().any(Prepared::is_dynamic);
    let columns = statements.last().map_or(&[][..], |last| &last.columns);
    let differs = |(column, to): (&Column, &DataType)| column.data_type != *to || to.is_row();
    let is_scalar = !def.returns.set && def.returns.columns.is_empty();
    let may_inline = is_scalar && outputs.is_empty();
    if let Some(last) = statements.last().filter(|_| !is_dynamic) {
        outputs.trust(last);
    }
    let mut home_slots = HomeSlots::default();
    for statement in &statements {
        home_slots.add(statement.routing());
    }
    Ok(Arc::new(SqlFunction {
        home_slots,
        casts: is_dynamic || !outputs.is_empty() || columns.iter().zip(&returns).any(differs),
        outputs,
        sites: parsed
            .iter()
            .filter(|_| catalog.traces)
            .map(|(_, text)| site(def, text))
            .collect(),
        partition_param: common_param(&statements),
        touches_no_table,
        writes: statements.iter().any(Prepared::writes),
        set: def.returns.set,
        rows_max: if takes_first_row { 1 } else { usize::MAX },
        is_row,
        expression: match (&statements[..], &returns[..]) {
            ([statement], [_]) if may_inline => one_expression(statement),
            _ => None,
        },
        returns,
        source: is_dynamic.then_some((parsed, scope)),
        statements,
    }))
}

fn site(def: &FunctionDef, text: &str) -> Site {
    let names = def.inputs().map(|arg| arg.name.clone()).zip(0..);
    Site {
        function: def.name.clone(),
        line: None,
        text: text.trim().to_string(),
        variables: names.filter(|(name, _)| !name.is_empty()).collect(),
        is_compound: false,
    }
}

/// What a SELECT of one expression without tables computes, if that needs nothing but its parameters.
fn one_expression(statement: &Prepared) -> Option<(Expr, DataType)> {
    let (Plan::Query(query), [column]) = (&statement.plan, &statement.columns[..]) else {
        return None;
    };
    let QueryBody::Select {
        steps,
        filter: None,
        grouping: None,
        windows,
        project,
        ..
    } = &query.body
    else {
        return None;
    };
    let plain = steps.is_empty()
        && windows.is_empty()
        && query.limit.is_none()
        && query.offset.is_none()
        && statement.as_of.is_none();
    let [expr] = &project[..] else {
        return None;
    };
    let mut fine = plain;
    expr.walk(&mut |e| {
        fine &= !matches!(
            e,
            Expr::Subquery { .. } | Expr::NextVal(_) | Expr::CurrVal(_) | Expr::Lookup { .. }
        );
        if let Expr::Function { function, .. } = e {
            fine &= function.volatility != Volatility::Volatile;
        }
    });
    fine.then(|| (expr.clone(), column.data_type))
}

fn result_types(def: &FunctionDef) -> Vec<DataType> {
    let outs: Vec<DataType> = def
        .args
        .iter()
        .filter(|a| a.mode != ArgMode::In)
        .map(|a| a.data_type)
        .collect();
    match def.returns.data_type {
        DataType::Void => Vec::new(),
        _ if !def.returns.columns.is_empty() => {
            def.returns.columns.iter().map(|(_, t)| t.0).collect()
        }
        _ if !outs.is_empty() => outs,
        other => vec![other],
    }
}

fn check_result(def: &FunctionDef, returns: &[DataType], last: Option<&Prepared>) -> Result<()> {
    if returns.is_empty() {
        return Ok(());
    }
    let mismatch = |detail: String| {
        let message = format!(
            "return type mismatch in function declared to return {}",
            def.returns.data_type.name()
        );
        Err(Error::new(sqlstate::INVALID_FUNCTION_DEFINITION, message).detail(detail))
    };
    let Some(last) = last.filter(|l| !l.columns.is_empty()) else {
        return mismatch(
            "Function's final statement must be SELECT or INSERT/UPDATE/DELETE RETURNING."
                .to_string(),
        );
    };
    if last.columns.len() != returns.len() {
        return mismatch(format!(
            "Final statement returns {} columns instead of {}.",
            last.columns.len(),
            returns.len()
        ));
    }
    for (column, to) in last.columns.iter().zip(returns) {
        if column.data_type != *to
            && !cast::can_cast(column.data_type, *to, CastContext::Assignment)
        {
            return mismatch(format!(
                "Final statement returns {} instead of {}.",
                column.data_type.name(),
                to.name()
            ));
        }
    }
    Ok(())
}

/// The input that every statement touching a table routes by.
fn common_param(statements: &[Prepared]) -> Option<usize> {
    let mut found = None;
    for statement in statements.iter().filter(|s| !s.routing().is_free()) {
        let param = statement.routing().single_param()?;
        if found.is_some_and(|f| f != param) {
            return None;
        }
        found = Some(param);
    }
    found
}

impl Procedure for SqlFunction {
    fn call(&self, ctx: &mut ExecCtx<'_>, args: Vec<Value>) -> Result<Returned> {
        let (args, mut rows) = (Pooled::from(args), Rows::none());
        for (n, statement) in self.statements.iter().enumerate() {
            let is_last = n + 1 == self.statements.len();
            let rows_max = if is_last { self.rows_max } else { usize::MAX };
            let run = |ctx: &mut ExecCtx<'_>| match &self.source {
                Some((parsed, scope)) if !statement.dependencies.hold_in(ctx.catalog()) => {
                    let catalog = ctx.catalog().scoped(statement.catalog().scope());
                    let (syntax, text) = &parsed[n];
                    prepare_syntax(&catalog, syntax, text, scope)?
                        .run_first::<Rows>(rows_max, ctx, &args)
                }
                _ => statement.run_first(rows_max, ctx, &args),
            };
            let done = match self.sites.get(n) {
                Some(site) => traced(site, (&mut args.to_vec(), Vec::as_slice), ctx, |_, ctx| {
                    run(ctx)
                }),
                None => run(ctx),
            };
            rows = done?;
        }
        if self.returns.is_empty() {
            return Ok(match self.set {
                true => Returned::Set(Vec::new()),
                false => Returned::One(Value::Null),
            });
        }
        let cast_rows = match (self.casts, self.set) {
            (false, _) => 0,
            (true, true) => rows.len(),
            (true, false) => rows.len().min(1),
        };
        for n in 0..cast_rows {
            for (value, to) in rows.row(n).iter_mut().zip(&self.returns) {
                if value.data_type() != *to && !value.is_null() {
                    *value = cast::cast_in(
                        value,
                        *to,
                        CastContext::Assignment,
                        Some(ctx.functions().session()),
                    )?;
                }
            }
            self.outputs.conform_row(rows.row(n), ctx)?;
        }
        if self.set {
            return Ok(Returned::Set(vec![rows]));
        }
        Ok(Returned::One(match rows.first() {
            [] => Value::Null,
            [only] if !self.is_row => take(only),
            row => Value::Record(row.iter_mut().map(take).collect::<Vec<_>>().into()),
        }))
    }

    fn partition_param(&self) -> Option<usize> {
        self.partition_param
    }

    fn partition_key(&self) -> Option<&Expr> {
        match &self.statements[..] {
            [only] => only.routing().single_key(),
            _ => None,
        }
    }

    fn home_slots(&self) -> Option<&[Slot]> {
        self.home_slots.get()
    }

    fn may_leave(&self) -> bool {
        self.statements.iter().any(Prepared::may_leave_route)
    }

    fn touches_no_table(&self) -> bool {
        self.touches_no_table
    }

    fn writes(&self) -> bool {
        self.writes
    }

    fn run_in_place(
        &self,
        def: &Arc<FunctionDef>,
        ctx: &mut ExecCtx<'_>,
        args: &[Value],
    ) -> Option<Result<Rows>> {
        let is_plain = self.set && self.returns.len() > 1 && !self.casts && self.sites.is_empty();
        let ([only], true) = (&self.statements[..], is_plain) else {
            return None;
        };
        Some(within(def, ctx, |ctx| {
            ctx.step()?;
            only.run_first(usize::MAX, ctx, args)
        }))
    }

    fn expression(&self) -> Option<&(Expr, DataType)> {
        self.expression.as_ref()
    }
}
