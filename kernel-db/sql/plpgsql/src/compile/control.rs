//! Conditions and loops.

use super::{Compiler, Enclosing};
use crate::assignments::Reaching;
use crate::code::{Code, ForRangeCode};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::prepare::PreparedExpr;
use kernel_sql_syntax::plpgsql::ast::{ForRange, Fragment, Name, Statement, StatementKind};
use kernel_sql_syntax::plpgsql::syntax_error;
use kernel_sql_types::DataType;

type Arm = (Fragment, Vec<Statement>);

/// The arms of IF or CASE, and what runs if none of their conditions holds.
type Branches = (Vec<(PreparedExpr, Vec<Code>)>, Option<Vec<Code>>);

impl Compiler<'_> {
    pub(super) fn condition(&mut self, fragment: &Fragment) -> Result<PreparedExpr> {
        self.expr(fragment, Some(DataType::Bool))
    }

    pub(super) fn branches(
        &mut self,
        arms: &[Arm],
        otherwise: Option<&Vec<Statement>>,
    ) -> Result<Branches> {
        let start = self.scopes.assignments.start();
        let mut ends = Reaching::unreachable();
        let mut codes = Vec::with_capacity(arms.len());
        for (condition, body) in arms {
            let condition = match self.condition(condition) {
                // An earlier arm may keep the run from this condition.
                Err(error) if self.deferred => {
                    let failure = self.failure(error);
                    self.scopes.assignments.join(ends);
                    return Ok((codes, Some(vec![failure])));
                }
                condition => condition?,
            };
            codes.push((condition, self.statements(body)?));
            ends.join(self.scopes.assignments.end_path());
            self.scopes.assignments.restart(&start);
        }
        let otherwise = otherwise.map(|body| self.statements(body)).transpose()?;
        if otherwise.is_none() {
            self.scopes.assignments.end_path();
        }
        self.scopes.assignments.join(ends);
        Ok((codes, otherwise))
    }

    /// With an operand, each arm's list of values becomes `operand IN (list)` over a variable that holds the operand.
    pub(super) fn case(
        &mut self,
        operand: &Option<Fragment>,
        arms: &[Arm],
        otherwise: &Option<Vec<Statement>>,
    ) -> Result<Code> {
        let Some(fragment) = operand else {
            let (arms, otherwise) = self.branches(arms, otherwise.as_ref())?;
            return Ok(Code::Case {
                operand: None,
                arms,
                otherwise,
            });
        };
        let expr = self.expr(fragment, None)?;
        self.scopes.push(None);
        let name = format!("__case_operand_{}", fragment.at);
        let slot = self.scopes.declare(&name, expr.data_type, false)?;
        let mut tests: Vec<Arm> = Vec::with_capacity(arms.len());
        for (values, body) in arms {
            let text = format!("{name} IN ({})", values.text);
            tests.push((
                Fragment {
                    text,
                    at: values.at,
                },
                body.clone(),
            ));
        }
        let (arms, otherwise) = self.branches(&tests, otherwise.as_ref())?;
        self.scopes.pop();
        Ok(Code::Case {
            operand: Some((slot, expr)),
            arms,
            otherwise,
        })
    }

    /// Compiles a loop's body, which EXIT and CONTINUE can leave.
    pub(super) fn loop_body(
        &mut self,
        label: &Option<String>,
        body: &[Statement],
    ) -> Result<(usize, Vec<Code>)> {
        let target = self.new_target();
        self.enclosing.push(Enclosing {
            label: label.clone(),
            target,
            is_loop: true,
        });
        let body = self.repeated(body);
        self.enclosing.pop();
        Ok((target, body?))
    }

    pub(super) fn plain_loop(
        &mut self,
        label: &Option<String>,
        condition: Option<&Fragment>,
        body: &[Statement],
    ) -> Result<Code> {
        // The body may give a record other fields, so such a condition becomes its first statement.
        if let Some(condition) = condition
            && !self.scopes.records_named_in(&condition.text).is_empty()
        {
            let made_up = |kind| Statement { kind, span: 0..0 };
            let exit = StatementKind::Leave {
                again: false,
                label: None,
                when: None,
            };
            let mut statements = vec![made_up(StatementKind::If {
                arms: vec![(condition.clone(), Vec::new())],
                otherwise: vec![made_up(exit)],
            })];
            statements.extend_from_slice(body);
            return self.plain_loop(label, None, &statements);
        }
        let condition = condition.map(|c| self.condition(c)).transpose()?;
        let (target, body) = self.loop_body(label, body)?;
        Ok(Code::Loop {
            target,
            condition,
            body,
        })
    }

    /// The loop's variable is its own, an int4.
    pub(super) fn for_range(&mut self, range: &ForRange) -> Result<Code> {
        let from = self.value(&range.from, DataType::Int4)?;
        let to = self.value(&range.to, DataType::Int4)?;
        let by = range
            .by
            .as_ref()
            .map(|by| self.value(by, DataType::Int4))
            .transpose()?;
        self.scopes.push(range.label.clone());
        let slot = self
            .scopes
            .declare(&range.variable, DataType::Int4, false)?;
        let (target, body) = self.loop_body(&range.label, &range.body)?;
        self.scopes.pop();
        Ok(Code::ForRange(Box::new(ForRangeCode {
            target,
            slot,
            reverse: range.reverse,
            from,
            to,
            by,
            body,
        })))
    }

    pub(super) fn for_query(
        &mut self,
        label: &Option<String>,
        targets: &[Name],
        query: &Fragment,
        body: &[Statement],
    ) -> Result<Code> {
        let (query, columns) = self.prepare_rows(query)?;
        if query.columns.is_empty() {
            return Err(Error::syntax("FOR needs a query that returns rows"));
        }
        let into = self.row_places(targets, &columns)?;
        let (target, body) = self.loop_body(label, body)?;
        Ok(Code::ForQuery {
            target,
            query,
            into,
            body,
        })
    }

    pub(super) fn leave(
        &mut self,
        again: bool,
        label: Option<&str>,
        when: Option<&Fragment>,
    ) -> Result<Code> {
        let word = if again { "CONTINUE" } else { "EXIT" };
        let target = match label {
            None => {
                let innermost = self.enclosing.iter().rev().find(|e| e.is_loop);
                let outside = match again {
                    true => "CONTINUE cannot be used outside a loop".to_string(),
                    false => {
                        "EXIT cannot be used outside a loop, unless it has a label".to_string()
                    }
                };
                innermost.ok_or_else(|| Error::syntax(outside))?
            }
            Some(label) => {
                let named = self
                    .enclosing
                    .iter()
                    .rev()
                    .find(|e| e.label.as_deref() == Some(label));
                let missing = || {
                    let message = format!(
                        "there is no label \"{label}\" attached to any block or loop enclosing this statement"
                    );
                    Error::syntax(message)
                };
                named.ok_or_else(missing)?
            }
        };
        if again && !target.is_loop {
            let message = format!(
                "block label \"{}\" cannot be used in {word}",
                label.unwrap_or_default()
            );
            return Err(Error::syntax(message));
        }
        let target = target.target;
        let when = when.map(|w| self.condition(w)).transpose()?;
        Ok(Code::Leave {
            again,
            target,
            when,
        })
    }

    /// 42601 at a place of the body.
    pub(super) fn syntax_error(&self, at: usize, message: &str) -> Error {
        syntax_error(&self.def.body, at, message)
    }
}
