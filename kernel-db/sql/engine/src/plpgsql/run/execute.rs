//! Statements that are planned when they run: EXECUTE, and all statements of a procedure with DDL.

use super::{Flow, Run};
use crate::exec::ExecCtx;
use crate::plpgsql::code::{Destination, ExecuteCode, RowTarget};
use crate::plpgsql::compile::{LateBody, LateCompiler};
use crate::plpgsql::field::{Field, result_fields};
use crate::plpgsql::scope::Variable;
use crate::prepare::{Kind, prepare_syntax};
use crate::{Value, text};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::parser::parse_many;

/// Parsing and planning this much text costs one step of the budget.
const TEXT_BYTES_PER_STEP: usize = 4;
/// The steps that even the shortest statement takes to parse and plan.
const STATEMENT_STEPS: usize = 100;

/// The result of a command's last statement.
#[derive(Default)]
pub(super) struct Executed {
    /// None if the statement returns no rows.
    pub columns: Option<Vec<Field>>,
    pub rows: Vec<Vec<Value>>,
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
        let Executed { columns, rows } = self.run_command(ctx, code)?;
        let no_cursor = || {
            Error::new(
                sqlstate::INVALID_CURSOR_DEFINITION,
                "cannot open this command as a cursor",
            )
        };
        match &code.destination {
            Destination::Nowhere => {}
            Destination::Into { strict, targets } => {
                let message = "INTO used with a command that cannot return data";
                let columns = columns.ok_or_else(|| Error::syntax(message))?;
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
                let columns = columns.ok_or_else(no_cursor)?;
                let places = self.places(targets, &columns)?;
                return self.for_rows(ctx, *target, rows.into(), &places, body);
            }
            Destination::Result => {
                let columns = columns.ok_or_else(no_cursor)?;
                self.compiler()?.check_result(&columns)?;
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

    /// Runs the statements of the command. Each is planned after the one before it has run.
    pub(super) fn run_command(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        code: &ExecuteCode,
    ) -> Result<Executed> {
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
        let mut last = Executed::default();
        self.row_count = 0;
        for (statement, text) in parse_many(&command)? {
            self.compiler()?.follow(ctx.env.context.as_ref());
            let catalog = self.compiler()?.scoped(ctx.catalog());
            let prepared = prepare_syntax(&catalog, &statement, &text, &scope)?;
            if matches!(prepared.kind, Kind::Session(_)) {
                return Err(Error::unsupported("a session command in EXECUTE"));
            }
            let done = prepared.run_quiet(ctx, &params)?;
            self.row_count = i64::try_from(done.count).unwrap_or(i64::MAX);
            last = Executed {
                columns: prepared
                    .returns_rows()
                    .then(|| result_fields(&prepared, &statement, &|_| None)),
                rows: done.rows,
            };
        }
        Ok(last)
    }
}
