//! Cursors. A cursor variable is text: the name of a cursor that the call has opened.
//!
//! Only an OPEN tells which columns a FETCH gets, so a body with cursors is compiled as it runs.

use super::Compiler;
use crate::code::{Code, CursorCode, CursorSource, OpenCode, Place, Value1};
use crate::scope::{DeclaredCursor, Variable};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::prepare::Kind;
use kernel_sql_syntax::plpgsql::ast::{
    BoundCursor, CursorAction, CursorArgument, CursorQuery, Fragment, Name,
};
use kernel_sql_types::DataType;
use kernel_sql_types::quote::plain_literal;

impl Compiler<'_> {
    /// Returns the variable with its first value, which is its name.
    pub(super) fn declare_cursor(
        &mut self,
        name: &str,
        cursor: &BoundCursor,
    ) -> Result<(Place, Option<Value1>)> {
        self.scopes.push(Some(name.to_owned()));
        let mut parameters = Vec::new();
        for (name, of) in &cursor.parameters {
            let slot = self.variable(name, self.parameter_type(of)?, false)?;
            parameters.push((name.clone(), slot));
        }
        let declared = DeclaredCursor {
            parameters,
            query: cursor.query.clone(),
            levels: self.scopes.levels.clone(),
            scrolls: cursor.scrolls,
        };
        self.scopes.pop();
        let slot = self.scopes.declare(name, DataType::Text, false)?;
        self.scopes.bound_cursors.insert(slot, declared);
        let literal = Fragment {
            text: plain_literal(name),
            at: cursor.query.at,
        };
        let value = self.value(&literal, DataType::Text)?;
        Ok((self.place(slot, DataType::Text), Some(value)))
    }

    pub(super) fn cursor(&mut self, name: &Name, action: &CursorAction) -> Result<Code> {
        let shown = name.join(".");
        let slot = match self.scopes.resolve(name) {
            Some((Variable::Scalar(slot), _))
                if self.scopes.slots[slot].of.base == DataType::Text =>
            {
                slot
            }
            Some(_) => {
                let message = format!("variable \"{shown}\" must be of type cursor or refcursor");
                return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
            }
            None => {
                return Err(Error::syntax(format!(
                    "\"{shown}\" is not a known variable"
                )));
            }
        };
        let code = match action {
            CursorAction::OpenBound(arguments) => {
                CursorCode::Open(self.open_bound(&shown, slot, arguments)?)
            }
            CursorAction::Open { .. } if self.scopes.bound_cursors.contains_key(&slot) => {
                return Err(Error::syntax(format!(
                    "cursor \"{shown}\" has a query already"
                )));
            }
            CursorAction::Open { query, scrolls } => CursorCode::Open(OpenCode {
                arguments: Vec::new(),
                query: self.cursor_source(query)?,
                scrolls: *scrolls,
            }),
            CursorAction::Fetch {
                motion,
                count,
                targets,
            } => CursorCode::Fetch {
                motion: *motion,
                count: self.value(count, DataType::Int8)?,
                targets: targets
                    .as_ref()
                    .map(|all| self.row_targets(all))
                    .transpose()?,
            },
            CursorAction::Close => CursorCode::Close,
            CursorAction::Loop {
                label,
                record,
                arguments,
                body,
            } => {
                let open = self.open_bound(&shown, slot, arguments)?;
                self.scopes.push(label.clone());
                let record = Variable::Record(self.scopes.declare_record(record)?);
                let (target, body) = self.loop_body(label, body)?;
                self.scopes.pop();
                CursorCode::Loop {
                    open,
                    record,
                    target,
                    body,
                }
            }
        };
        Ok(Code::Cursor(slot, Box::new(code)))
    }

    fn cursor_source(&mut self, query: &CursorQuery) -> Result<CursorSource> {
        match query {
            CursorQuery::Dynamic(execute) => Ok(CursorSource::Dynamic(self.execute_code(execute)?)),
            CursorQuery::Static(query) => match self.prepare_rows(query)? {
                (query, columns) if query.returns_rows() && query.kind != Kind::Do => {
                    Ok(CursorSource::Static(std::sync::Arc::new(query), columns))
                }
                _ => {
                    let message = "cannot open this command as a cursor";
                    Err(Error::new(sqlstate::INVALID_CURSOR_DEFINITION, message))
                }
            },
        }
    }

    fn open_bound(
        &mut self,
        name: &str,
        slot: usize,
        given: &[CursorArgument],
    ) -> Result<OpenCode> {
        let wrong = |problem: &str| Error::syntax(format!("cursor \"{name}\" {problem}"));
        let cursor = self.scopes.bound_cursors.get(&slot).cloned();
        let cursor = cursor.ok_or_else(|| wrong("has no query"))?;
        if given.len() != cursor.parameters.len() {
            return Err(wrong("takes another number of arguments"));
        }
        let mut arguments = Vec::new();
        for (position, (parameter, slot)) in cursor.parameters.iter().enumerate() {
            let named = given
                .iter()
                .find(|(name, _)| name.as_ref() == Some(parameter));
            let found = named.or(given.get(position).filter(|(name, _)| name.is_none()));
            let (_, value) =
                found.ok_or_else(|| wrong(&format!("needs the argument \"{parameter}\"")))?;
            let data_type = self.scopes.slots[*slot].of.base;
            arguments.push((self.place(*slot, data_type), self.value(value, data_type)?));
        }
        let levels = std::mem::replace(&mut self.scopes.levels, cursor.levels);
        let query = self.cursor_source(&CursorQuery::Static(cursor.query));
        self.scopes.levels = levels;
        Ok(OpenCode {
            arguments,
            query: query?,
            scrolls: cursor.scrolls,
        })
    }
}
