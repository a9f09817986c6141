//! Statements that are planned when they run: EXECUTE, and all statements of a procedure with DDL.

use super::loops::LoopRows;
use super::{Flow, Run};
use crate::code::{Destination, ExecuteCode, RowTarget};
use crate::compile::{LateBody, LateCompiler};
use crate::field::{Field, result_fields};
use crate::scope::Variable;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::prepare::{Kind, Prepared, prepare_syntax};
use kernel_sql_syntax::parser::parse_many;
use kernel_sql_types::{Value, text};

/// Parsing and planning this much text costs one step of the budget.
const TEXT_BYTES_PER_STEP: usize = 4;
/// The steps that even the shortest statement takes to parse and plan.
const STATEMENT_STEPS: usize = 100;

/// The last statement of a command, which has not run yet.
pub(super) struct Command {
    pub statement: Prepared,
    pub columns: Vec<Field>,
    pub params: Vec<Value>,
}

/// 42P11 unless the command returns rows.
pub(super) fn as_query(command: Option<Command>) -> Result<Command> {
    let query = command.filter(|command| command.statement.returns_rows());
    query.ok_or_else(|| {
        let message = "cannot open this command as a cursor";
        Error::new(sqlstate::INVALID_CURSOR_DEFINITION, message)
    })
}

fn not_late() -> Error {
    Error::internal("a dynamic statement in a compiled procedure")
}

impl<'p> Run<'p> {
    fn compiler(&mut self) -> Result<&mut LateCompiler<'p>> {
        self.late.as_deref_mut().ok_or_else(not_late)
    }

    fn extend_frame(&mut self) -> Result<()> {
        let slots = self.compiler()?.slots();
        self.frame.resize(slots, Value::Null);
        Ok(())
    }

    pub(super) fn late(&mut self, ctx: &mut ExecCtx<'_>, body: &LateBody) -> Result<Flow> {
        for n in 0..body.count() {
            let compiler = self.late.as_deref_mut().ok_or_else(not_late)?;
            compiler.follow(ctx.env.context.as_ref());
            let Some(code) = compiler.statement(ctx.catalog(), body, n, &self.frame)? else {
                continue;
            };
            self.extend_frame()?;
            let flow = self.statements(ctx, std::slice::from_ref(&code))?;
            if flow != Flow::Next {
                return Ok(flow);
            }
        }
        Ok(Flow::Next)
    }

    pub(super) fn execute(&mut self, ctx: &mut ExecCtx<'_>, code: &ExecuteCode) -> Result<Flow> {
        let command = self.prepare_command(ctx, code)?;
        match &code.destination {
            Destination::Nowhere => {
                self.run_command(ctx, command.as_ref())?;
            }
            Destination::Into { strict, targets } => {
                // As in PostgreSQL, and unlike SELECT INTO, it computes all rows.
                let rows = self.run_command(ctx, command.as_ref())?;
                let query = command.filter(|command| command.statement.returns_rows());
                let message = "INTO used with a command that cannot return data";
                let query = query.ok_or_else(|| Error::syntax(message))?;
                let columns = query.columns;
                match rows.len() {
                    0 if *strict => {
                        return Err(Error::new(
                            sqlstate::NO_DATA_FOUND,
                            "query returned no rows",
                        ));
                    }
                    2.. if *strict => {
                        return Err(Error::new(
                            sqlstate::TOO_MANY_ROWS,
                            "query returned more than one row",
                        ));
                    }
                    _ => {}
                }
                let places = self.places(targets, &columns)?;
                let mut first = rows.into_iter().next().unwrap_or_default();
                self.store_result(ctx, &places, &mut first)?;
            }
            Destination::Loop {
                targets,
                target,
                body,
            } => {
                let query = as_query(command)?;
                let rows = LoopRows::open(&query.statement, &query.params, ctx)?;
                let places = self.places(targets, &query.columns)?;
                return self.for_loop_rows(ctx, *target, rows, &places, body);
            }
            Destination::Result => {
                let query = as_query(command)?;
                let rows = self.run_command(ctx, Some(&query))?;
                self.compiler()?.check_result(&query.columns)?;
                self.return_rows(ctx, rows.into())?;
            }
        }
        Ok(Flow::Next)
    }

    pub(super) fn places(&mut self, targets: &[Variable], columns: &[Field]) -> Result<RowTarget> {
        let places = self.compiler()?.places(targets, columns)?;
        self.extend_frame()?;
        Ok(places)
    }

    fn run_command(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        command: Option<&Command>,
    ) -> Result<Vec<Vec<Value>>> {
        let Some(command) = command else {
            self.row_count = 0;
            return Ok(Vec::new());
        };
        let done = command.statement.run_quiet(ctx, &command.params)?;
        self.row_count = i64::try_from(done.count).unwrap_or(i64::MAX);
        Ok(done.rows)
    }

    /// Runs the statements of the command but the last. Each is planned after the one before it
    /// has run. None if there is no statement.
    pub(super) fn prepare_command(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        code: &ExecuteCode,
    ) -> Result<Option<Command>> {
        let command = text::to_text(&code.command.eval(ctx, &self.frame)?);
        let command = command.ok_or_else(|| {
            Error::new(
                sqlstate::NULL_VALUE_NOT_ALLOWED,
                "query string argument of EXECUTE is null",
            )
        })?;
        let params = code.using.iter().map(|value| value.eval(ctx, &self.frame));
        let params = params.collect::<Result<Vec<Value>>>()?;
        let types: Vec<_> = code.using.iter().map(|v| Some(v.data_type)).collect();
        let scope = self.compiler()?.command_scope(&types);
        let steps = STATEMENT_STEPS + command.len() / TEXT_BYTES_PER_STEP;
        ctx.env.budget.step(steps as u64)?;
        let mut last: Option<(Prepared, _)> = None;
        for (statement, text) in parse_many(&command)? {
            if let Some((earlier, _)) = &last {
                earlier.run_quiet(ctx, &params)?;
            }
            self.compiler()?.follow(ctx.env.context.as_ref());
            let catalog = self.compiler()?.scoped(ctx.catalog());
            let prepared = prepare_syntax(&catalog, &statement, &text, &scope)?;
            if matches!(prepared.kind, Kind::Session(_)) {
                return Err(Error::unsupported("a session command in EXECUTE"));
            }
            last = Some((prepared, statement));
        }
        Ok(last.map(|(statement, syntax)| Command {
            columns: result_fields(&statement, &syntax, &|_| None),
            statement,
            params,
        }))
    }
}
