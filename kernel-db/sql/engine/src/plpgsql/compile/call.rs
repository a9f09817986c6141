//! CALL stores the outputs of a procedure in the variables that are their arguments.

use sqlparser::ast::{Expr, Statement, Value};

use super::Compiler;
use crate::bind::output_arguments;
use crate::plpgsql::code::Code;
use kernel_base::error::Result;
use kernel_sql_syntax::ident;
use kernel_sql_syntax::parser::{self, Syntax};
use kernel_sql_syntax::plpgsql::ast::{Fragment, Into, Name};

fn variable(argument: &Expr) -> Option<Name> {
    match argument {
        Expr::Identifier(name) => Some(vec![ident(name)]),
        Expr::CompoundIdentifier(parts) => Some(parts.iter().map(ident).collect()),
        Expr::Value(value) => match &value.value {
            Value::Placeholder(name) => Some(vec![name.clone()]),
            _ => None,
        },
        _ => None,
    }
}

impl Compiler<'_> {
    pub(super) fn call(&mut self, text: &Fragment) -> Result<Code> {
        if !self.prepare(text)?.returns_rows() {
            return self.sql(text, None);
        }
        let mut targets = Vec::new();
        for (statement, _) in parser::parse_many(&text.text)? {
            if let Syntax::Standard(statement) = statement
                && let Statement::Call(call) = &*statement
            {
                let arguments = output_arguments(self.catalog, call)?.into_iter();
                targets.extend(arguments.map(|argument| variable(argument?)));
            }
        }
        let Some(targets) = targets.into_iter().collect() else {
            self.deferred = true;
            let message = "the argument of an output parameter of a procedure is not writable";
            return Err(self.syntax_error(text.at, message));
        };
        let strict = false;
        self.sql(text, Some(&Into { strict, targets }))
    }
}
