//! DDL is planned without looking up its names: it resolves them when it runs.

use std::sync::Arc;

use sqlparser::ast::Statement;

use super::{Binder, do_block};
use crate::catalog::Flag;
use crate::ddl::{DdlPlan, Syntax};
use crate::plan::{Plan, Routing, Site};
use crate::prepare::{Kind, ParamScope, Prepared};
use kernel_base::error::Result;

impl Binder<'_> {
    pub(crate) fn syntax(self, syntax: &Syntax, text: &str) -> Result<Prepared> {
        match syntax {
            Syntax::Standard(statement) if !syntax.is_ddl() || is_do(statement) => {
                self.statement(statement, text)
            }
            _ => self.ddl(syntax, text),
        }
    }

    fn ddl(mut self, syntax: &Syntax, text: &str) -> Result<Prepared> {
        Flag::DYNAMIC.note();
        let query = syntax.ddl_query();
        // Binding the query finds the number and the types of a client's parameters.
        if let Some(query) = query.filter(|_| self.growable && text.contains('$')) {
            self.query(query)?;
        }
        let (names, positional) = (self.names.clone(), self.positional.clone());
        let (columns_win, scope) = (self.columns_win, Arc::clone(self.catalog.scope()));
        let whole_text = self.text.unwrap_or(text).to_string();
        self.writes = true;
        let mut prepared = self.finish(Kind::Ddl(text.to_string()), Plan::Nothing, Vec::new());
        prepared.routing = Routing::Sites(vec![Site::Unknown]);
        prepared.ddl = Some(Box::new(DdlPlan {
            statement: syntax.clone(),
            text: whole_text,
            params: ParamScope {
                types: prepared.params.iter().copied().map(Some).collect(),
                names,
                positional,
                columns_win,
            },
            scope,
        }));
        Ok(prepared)
    }
}

fn is_do(statement: &Statement) -> bool {
    matches!(statement, Statement::CreateFunction(create) if do_block::is_do(create))
}
