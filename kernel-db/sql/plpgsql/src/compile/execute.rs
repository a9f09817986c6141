//! EXECUTE, FOR ... IN EXECUTE and RETURN QUERY EXECUTE.

use super::Compiler;
use crate::code::{Destination, ExecuteCode, ResultShape};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::Flag;
use kernel_sql_syntax::plpgsql::ast::{Execute, ExecuteFor};

impl Compiler<'_> {
    pub(super) fn execute_code(&mut self, execute: &Execute) -> Result<Box<ExecuteCode>> {
        Flag::DYNAMIC.note();
        self.note_unknown_sites();
        self.writes = true;
        let command = self.expr(&execute.command, None)?;
        let using = execute.using.iter().map(|value| self.expr(value, None));
        let using = using.collect::<Result<_>>()?;
        let destination = match &execute.result {
            ExecuteFor::Effect => Destination::Nowhere,
            ExecuteFor::Into(into) => Destination::Into {
                strict: into.strict,
                targets: self.row_targets(&into.targets)?,
            },
            ExecuteFor::Loop {
                label,
                targets,
                body,
            } => {
                let targets = self.row_targets(targets)?;
                let (target, body) = self.loop_body(label, body)?;
                Destination::Loop {
                    targets,
                    target,
                    body,
                }
            }
            ExecuteFor::Return if self.shape == ResultShape::Set => Destination::Result,
            ExecuteFor::Return => {
                let message = "cannot use RETURN QUERY in a non-SETOF function";
                return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
            }
        };
        Ok(Box::new(ExecuteCode {
            command,
            using,
            destination,
        }))
    }
}
