//! CALL stores the outputs of a procedure in the variables that are their arguments.

use sqlparser::ast::{Expr, Statement, Value};

use super::Compiler;
use crate::code::{Code, IntoCode};
use crate::scope::Variable;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind::output_arguments;
use kernel_sql_syntax::ident;
use kernel_sql_syntax::parser::{self, Syntax};
use kernel_sql_syntax::plpgsql::ast::{Fragment, Name};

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
        let (statement, columns) = self.prepare_rows(text)?;
        if !statement.returns_rows() {
            return self.sql(text, None);
        }
        let mut targets = Vec::new();
        for (syntax, _) in parser::parse_many(&text.text)? {
            if let Syntax::Standard(parsed) = syntax
                && let Statement::Call(call) = &*parsed
            {
                let arguments = output_arguments(&statement, call)?.into_iter();
                targets.extend(arguments.map(|argument| variable(argument?)));
            }
        }
        let Some(names) = targets.into_iter().collect::<Option<Vec<_>>>() else {
            self.deferred = true;
            let message = "the argument of an output parameter of a procedure is not writable";
            return Err(self.syntax_error(text.at, message));
        };
        // Unlike INTO, each output is the whole value of its variable, also of a composite one.
        let whole = |name: &Name| match self.target(name)? {
            Variable::Record(_) => {
                Err(Error::unsupported("a record variable as an output of CALL")
                    .hint("declare the variable with the name of its type"))
            }
            variable => Ok(variable),
        };
        let targets = names.iter().map(whole).collect::<Result<Vec<_>>>()?;
        let into = Some(IntoCode {
            strict: false,
            single: true,
            places: self.scopes.list(&targets, &columns)?,
        });
        Ok(Code::Sql { statement, into })
    }
}
