//! Portals of one connection: statements that were bound to parameters. Also the messages Describe,
//! Execute and Close, which take a cursor in place of a portal.

use std::collections::HashMap;
use std::rc::Rc;

use pgwire::messages::extendedquery::{Close, Describe, Execute};

use super::backend::{Bound, Outcome};
use super::budget::Held;
use super::format::Formats;
use super::queue::{Cursor, Reply};
use super::reader::{PREPARED_OVERHEAD, PreparedStatement, Reader, StatementKind, no_statement};
use super::utility::{PacedQuery, cursor_query};
use kernel_base::error::{Error, Result};
use kernel_sql_types::Value;
use kernel_sql_types::stream::Effects;

pub(super) struct Portal {
    pub prepared: Rc<PreparedStatement>,
    pub params: Vec<Value>,
    pub formats: Formats,
    /// Set by the first Execute.
    pub cursor: Option<Rc<Cursor>>,
    /// Present instead of `cursor` while its query runs in parts, with the rows that it has sent.
    pub paced: Option<(PacedQuery, i64)>,
    /// Of one that may outlive its message: for itself and its parameters.
    pub held: Option<Held>,
    /// Savepoints that were there before it. It ends when the transaction returns to one of them.
    pub savepoints: usize,
}

impl Portal {
    /// For the first Execute.
    pub fn take_params(&mut self) -> Result<Vec<Value>> {
        if let Some(held) = &mut self.held {
            held.resize(PREPARED_OVERHEAD)?;
        }
        Ok(std::mem::take(&mut self.params))
    }
}

/// See the module's documentation.
#[derive(Default)]
pub(super) struct Portals {
    /// The one without a name, which nearly all requests use: it is not searched for.
    unnamed: Option<Portal>,
    named: HashMap<String, Portal>,
}

impl Portals {
    pub fn get(&self, name: &str) -> Option<&Portal> {
        if name.is_empty() {
            self.unnamed.as_ref()
        } else {
            self.named.get(name)
        }
    }

    pub fn take_named(&mut self, name: &str) -> Option<Portal> {
        self.named.remove(name)
    }

    pub fn clear_named(&mut self) {
        self.named.clear();
    }

    pub fn get_mut(&mut self, name: &str) -> Option<&mut Portal> {
        match name.is_empty() {
            true => self.unnamed.as_mut(),
            false => self.named.get_mut(name),
        }
    }

    pub fn insert(&mut self, name: &str, portal: Portal) {
        match name.is_empty() {
            true => self.unnamed = Some(portal),
            false => drop(self.named.insert(name.to_owned(), portal)),
        }
    }

    pub fn remove(&mut self, name: &str) {
        match name.is_empty() {
            true => self.unnamed = None,
            false => drop(self.named.remove(name)),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.unnamed.is_none() && self.named.is_empty()
    }

    pub fn clear(&mut self) {
        self.unnamed = None;
        self.named.clear();
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Portal> {
        self.unnamed.iter_mut().chain(self.named.values_mut())
    }

    pub fn retain(&mut self, keep: impl Fn(&Portal) -> bool) {
        drop(self.unnamed.take_if(|portal| !keep(portal)));
        self.named.retain(|_, portal| keep(portal));
    }
}

impl Reader {
    pub(super) async fn describe(&mut self, describe: Describe) -> Result<()> {
        let name = describe.name.unwrap_or_default();
        if describe.target_type == b'S' {
            self.settle_name(&name).await;
            let prepared = self
                .prepared
                .get(&name)
                .ok_or_else(|| no_statement(&name))?;
            self.part
                .replies
                .push(Reply::ParameterDescription(prepared.shape.params.clone()));
            self.part.replies.push(Reply::Rows {
                columns: prepared.shape.columns.clone(),
                formats: Formats::TEXT,
            });
        } else if let Some(cursor) = self.cursors.get(&name) {
            self.part.replies.push(Reply::Rows {
                columns: Some(Rc::clone(&cursor.columns)),
                formats: cursor.formats.clone(),
            });
        } else {
            self.describe_portal(&name)?;
        }
        Ok(())
    }

    pub(super) fn describe_portal(&mut self, name: &str) -> Result<()> {
        let portal = self.portals.get(name).ok_or_else(|| no_portal(name))?;
        self.part.replies.push(Reply::Rows {
            columns: portal.prepared.shape.columns.clone(),
            formats: portal.formats.clone(),
        });
        Ok(())
    }

    pub(super) async fn execute(&mut self, execute: Execute) -> Result<()> {
        let name = execute.name.unwrap_or_default();
        let max_rows = usize::try_from(execute.max_rows).unwrap_or(0);
        if self.is_paced(&name, max_rows) && Box::pin(self.execute_paced(&name, max_rows)).await? {
            return Ok(());
        }
        if !name.is_empty() && max_rows > 0 {
            Box::pin(self.stream_portal(&name, max_rows)).await?;
        }
        if !name.is_empty() && self.cursors.get(&name).is_some() {
            return Box::pin(self.execute_cursor(&name, max_rows)).await;
        }
        let portal = self
            .portals
            .get_mut(&name)
            .ok_or_else(|| no_portal(&name))?;
        let prepared = portal.prepared.clone();
        let formats = portal.formats.clone();
        if let Some(cursor) = portal.cursor.clone() {
            if prepared.shape.columns.is_none() {
                return Err(Error::new(
                    sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                    format!("portal \"{name}\" cannot be run"),
                ));
            }
            self.result(&prepared, cursor, formats, max_rows, false);
            return Ok(());
        }
        let params = portal.take_params()?;
        let cursor = self.run_portal(&prepared, params, max_rows).await?;
        if let Some(cursor) = &cursor {
            cursor.keep_rest(max_rows, &self.remembered)?;
        }
        if let (Some(cursor), Some(portal)) = (&cursor, self.portals.get_mut(&name)) {
            portal.cursor = Some(cursor.clone());
        }
        match cursor {
            Some(cursor) => self.result(&prepared, cursor, formats, max_rows, false),
            None if matches!(prepared.kind, StatementKind::Empty) => {
                self.part.replies.push(Reply::EmptyQuery);
            }
            None => {}
        }
        Ok(())
    }

    /// True if the portal's query runs in parts, or should begin to.
    fn is_paced(&self, name: &str, max_rows: usize) -> bool {
        let Some(portal) = self.portals.get(name) else {
            return false;
        };
        if max_rows == 0 || portal.paced.is_some() || portal.cursor.is_some() {
            return portal.paced.is_some();
        }
        // An implicit transaction releases its locks at once, and keeps its faster path for them.
        let least = match self.explicit {
            Some(_) => Effects::Locks,
            None => Effects::Calls,
        };
        matches!(&portal.prepared.kind, StatementKind::Query(statement)
            if PacedQuery::suits(statement, least, self))
    }

    /// Returns false if the portal must run in another way after all.
    async fn execute_paced(&mut self, name: &str, max_rows: usize) -> Result<bool> {
        let portal = self.portals.get_mut(name).ok_or_else(|| no_portal(name))?;
        let prepared = Rc::clone(&portal.prepared);
        let count = if max_rows == 0 { usize::MAX } else { max_rows };
        let (query, sent, outcome) = match (portal.paced.clone(), &prepared.kind) {
            (Some((query, sent)), _) => match query.fetch(count, self).await {
                Ok(outcome) => (query, sent, outcome),
                Err(error) => {
                    self.portals.remove(name);
                    return Err(error);
                }
            },
            (None, StatementKind::Query(statement)) => {
                prepared.allow_reshape(false);
                let bound = Bound {
                    statement: Rc::clone(statement),
                    params: portal.params.clone(),
                };
                self.enter_transaction().await?;
                let query = PacedQuery::new(self.in_context(bound).await?, prepared.sql.clone());
                match query.open(count, self).await? {
                    Some(outcome) => (query, 0, outcome),
                    None => return Ok(false),
                }
            }
            (None, _) => return Ok(false),
        };
        let portal = self.portals.get_mut(name).ok_or_else(|| no_portal(name))?;
        let formats = portal.formats.clone();
        portal.paced = Some((query, sent + outcome.rows.len() as i64));
        if outcome.rows.len() < count {
            portal.paced = None;
            portal.cursor = Some(Cursor::done(Outcome {
                tag: outcome.tag.clone(),
                ..Outcome::default()
            }));
        }
        self.result(&prepared, Cursor::done(outcome), formats, max_rows, false);
        Ok(true)
    }

    pub(super) async fn close(&mut self, close: Close) -> Result<()> {
        let name = close.name.unwrap_or_default();
        // Closing what does not exist is no error.
        if close.target_type == b'S' {
            self.settle_name(&name).await;
            self.set_name(&name, None);
        } else {
            Box::pin(self.run_before_cursor(Some(&name))).await?;
            self.portals.remove(&name);
            self.cursors.close(Some(&name));
            cursor_query::stop_if_closed(self).await?;
        }
        self.part.replies.push(Reply::CloseComplete);
        Ok(())
    }
}

fn no_portal(name: &str) -> Error {
    Error::new(
        sqlstate::INVALID_CURSOR_NAME,
        format!("portal \"{name}\" does not exist"),
    )
}
