//! Runs COPY FROM on a connection: inserts the decoded rows while the data arrives.
//!
//! All batches belong to one transaction, which is the client's or an implicit one. A batch that the
//! backend has encoded is one statement. Any other batch, and one that has failed, becomes INSERT
//! statements with a power of two of rows, so a load plans at most twelve.

use std::any::Any;
use std::fmt::Write;
use std::rc::Rc;
use std::sync::Arc;

use pg_wire::frame::Frontend;

use kernel_base::error::{Class, Error, Result};
use kernel_base::sequence::Drawn;
use kernel_sql_types::Value;
use kernel_sql_types::cast::{self, CastContext};
use kernel_sql_types::settings::{VERBATIM, write_in_the_past};

use super::decode::{Decoder, Rows};
use super::load::{Decoding, Load};
use crate::backend::{Access, Bound, Column, Statement};
use crate::errors::{from_wire, protocol};
use crate::explicit::done;
use crate::queue::Reply;
use crate::reader::Reader;
use kernel_sql_syntax::quote;
use kernel_sql_syntax::utility::copy::Options;

/// Parameters of one INSERT. This bounds the time that it takes on the event loop.
const INSERT_VALUES_MAX: usize = 8192;

impl Reader {
    /// Asks the client for the data. Its next messages go to `load_message`.
    pub(crate) async fn start_load(
        &mut self,
        table: &[String],
        mut columns: Rc<[Column]>,
        options: &Rc<Options>,
    ) -> Result<()> {
        if columns.is_empty() {
            return Err(Error::unsupported("COPY into a table without columns"));
        }
        self.enter_transaction().await?;
        if matches!(self.info.access.get(), Access::Past(_)) {
            return Err(write_in_the_past("execute COPY FROM"));
        }
        if self.read_only() {
            let message = "cannot execute COPY FROM in a read-only transaction";
            return Err(Error::new(sqlstate::READ_ONLY_SQL_TRANSACTION, message));
        }
        if self.info.context().setting(VERBATIM) == Some("on") {
            // With its modifier, the decoder would drop the small fields of an interval.
            let origins = Rc::make_mut(&mut columns).iter_mut();
            for origin in origins.filter_map(|column| column.origin.as_mut()) {
                origin.type_modifier = -1;
            }
        }
        let held = self.remembered.hold(0)?;
        let mut load = Load::new(table.to_vec(), &columns, Rc::clone(options), held);
        // A table that takes no inserts is refused before the client sends any data.
        let insert = self.plan_insert(&mut load, 1).await?;
        load.has_triggers = self.backend.inserts_with_triggers(&insert);
        load.encoder = self.backend.row_encoder(&self.info, &insert);
        if load.has_triggers {
            self.set_mode(&mut load, "copy_triggers DEFERRED").await?;
        }
        self.part.replies.push(Reply::CopyIn {
            options: Rc::clone(options),
            columns: columns.len(),
        });
        self.flush_part().await;
        self.load = Some(Box::new(load));
        Ok(())
    }

    /// Handles a message during COPY FROM. Returns true when the load is complete.
    pub(crate) async fn load_message(
        &mut self,
        load: &mut Load,
        message: Frontend,
    ) -> Result<bool> {
        match message {
            Frontend::CopyData(data) => {
                load.records.push(&data);
                self.insert_records(load, false).await?;
                load.hold_memory()?;
                Ok(false)
            }
            Frontend::CopyDone => {
                self.insert_records(load, true).await?;
                if load.defers_checks {
                    self.set_mode(load, "self_references IMMEDIATE").await?;
                }
                if load.has_triggers {
                    if load.rows_inserted == 0 {
                        self.insert_nothing(load).await?;
                    }
                    self.set_mode(load, "copy_triggers IMMEDIATE").await?;
                }
                let mut outcome = done(&format!("COPY {}", load.rows_inserted), None);
                outcome.notices = std::mem::take(&mut load.notices);
                self.complete(outcome);
                Ok(true)
            }
            Frontend::CopyFail(reason) => Err(load.aborted(&reason)),
            // A client may send these before it has seen that its statement is a COPY.
            Frontend::Flush | Frontend::Sync => Ok(false),
            Frontend::Refused { error, .. } | Frontend::CopyRefused(error) => Err(from_wire(error)),
            _ => Err(protocol("unexpected message type during COPY from stdin")),
        }
    }

    async fn insert_records(&mut self, load: &mut Load, is_last: bool) -> Result<()> {
        loop {
            let filled = load.fill(is_last);
            // An error in an earlier row is reported before a bad record.
            let ends = filled.is_err() || is_last && filled == Ok(false);
            if ends || filled == Ok(true) {
                load.end_batch(self.info.context());
            }
            while let Some(decoding) = load.next_due(ends) {
                self.insert_batch(load, decoding).await?;
            }
            if !filled? {
                return Ok(());
            }
            tokio::task::yield_now().await;
        }
    }

    async fn insert_batch(&mut self, load: &mut Load, mut decoding: Decoding) -> Result<()> {
        let mut failure = None;
        loop {
            let Decoding { batch, rows } = decoding;
            let rows = rows.await;
            let handle = match rows.map_err(|_| Error::internal("a thread of COPY has panicked"))? {
                Rows::Encoded(handle) => handle,
                Rows::Values(values, ended) => {
                    self.insert_values(load, &values, &batch.lines, failure)
                        .await?;
                    return ended;
                }
            };
            match self.insert_encoded(load, handle).await {
                Ok(()) => return Ok(()),
                Err(error) if is_about_a_row(&error) => failure = Some(error),
                Err(error) if error.sqlstate() == sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE => {
                    load.inserts.clear();
                    let insert = self.plan_insert(load, 1).await?;
                    load.encoder = self.backend.row_encoder(&self.info, &insert);
                }
                Err(error) => return Err(error.context(load.decoder.context(batch.lines[0]))),
            }
            decoding = load.decode(batch, None, self.info.context());
        }
    }

    async fn insert_encoded(
        &mut self,
        load: &mut Load,
        handle: Arc<dyn Any + Send + Sync>,
    ) -> Result<()> {
        let insert = Statement::clone(&*self.plan_insert(load, 1).await?);
        let bound = Bound {
            statement: Rc::new(Statement { handle, ..insert }),
            params: Vec::new(),
        };
        self.run_insert(load, bound).await
    }

    /// `failure` is the error of an earlier attempt at these rows.
    async fn insert_values(
        &mut self,
        load: &mut Load,
        values: &[Value],
        lines: &[u64],
        mut failure: Option<Error>,
    ) -> Result<()> {
        let width = load.decoder.columns.len();
        let (mut next, count) = (0, values.len() / width);
        let mut rows_max = (INSERT_VALUES_MAX / width).max(1);
        while next < count {
            let rows = 1 << rows_max.min(count - next).ilog2();
            let values = &values[next * width..(next + rows) * width];
            match self.insert_rows(load, rows, values).await {
                Ok(()) => next += rows,
                // A row may refer to a later row of the same COPY.
                Err(error)
                    if error.sqlstate() == sqlstate::FOREIGN_KEY_VIOLATION
                        && !load.defers_checks =>
                {
                    load.defers_checks = true;
                    failure.take_if(|first| first.sqlstate() == error.sqlstate());
                    self.set_mode(load, "self_references DEFERRED").await?;
                }
                // A failed statement has no effect, so halving the batch finds the bad row.
                Err(error) if is_about_a_row(&error) && rows > 1 => {
                    rows_max = rows / 2;
                    failure.get_or_insert(error);
                }
                Err(error) if is_about_a_row(&error) => {
                    let context = row_context(&load.decoder, lines[next], values, &error);
                    return Err(error.context(context));
                }
                Err(error) => return Err(error.context(load.decoder.context(lines[next]))),
            }
        }
        // The search has given the rows other sequence values than those that failed.
        match failure.filter(has_used_a_sequence) {
            Some(error) => Err(error.said(Vec::new())),
            None => Ok(()),
        }
    }

    /// Sets when foreign keys from a table to itself are checked, or when triggers fire.
    async fn set_mode(&mut self, load: &mut Load, mode: &str) -> Result<()> {
        let sql = format!("SET CONSTRAINTS pg_catalog.{mode}");
        let bound = Bound {
            statement: Rc::new(self.plan_generated(&sql).await?),
            params: Vec::new(),
        };
        load.keep_notices(self.run_in_explicit(bound, sql.into()).await?.notices);
        Ok(())
    }

    async fn insert_rows(&mut self, load: &mut Load, rows: usize, values: &[Value]) -> Result<()> {
        let bound = Bound {
            statement: self.plan_insert(load, rows).await?,
            params: values.to_vec(),
        };
        self.run_insert(load, bound).await
    }

    /// Fires the statement triggers of a load without rows.
    async fn insert_nothing(&mut self, load: &mut Load) -> Result<()> {
        let table = quote(&load.decoder.table, ".");
        let column = quote(std::slice::from_ref(&load.decoder.columns[0].name), ", ");
        let sql = format!(
            "INSERT INTO {table} ({column}) OVERRIDING SYSTEM VALUE SELECT NULL WHERE false"
        );
        let bound = Bound {
            statement: Rc::new(self.plan_generated(&sql).await?),
            params: Vec::new(),
        };
        self.run_insert(load, bound).await
    }

    async fn run_insert(&mut self, load: &mut Load, bound: Bound) -> Result<()> {
        let rows = bound.params.len() / load.decoder.columns.len();
        let text = format!("COPY {} FROM STDIN", load.decoder.table.join("."));
        let outcome = self.run_in_explicit(bound, text.into()).await?;
        // A trigger may have skipped rows.
        let count = outcome.tag.rsplit(' ').next();
        load.rows_inserted += count.and_then(|n| n.parse().ok()).unwrap_or(rows as u64);
        load.keep_notices(outcome.notices);
        Ok(())
    }

    async fn plan_insert(&mut self, load: &mut Load, rows: usize) -> Result<Rc<Statement>> {
        if let Some((_, statement)) = load.inserts.iter().find(|(count, _)| *count == rows) {
            return Ok(Rc::clone(statement));
        }
        let Decoder { table, columns, .. } = &*load.decoder;
        let names: Vec<String> = columns.iter().map(|c| c.name.clone()).collect();
        let (table, columns) = (quote(table, "."), quote(&names, ", "));
        let mut sql = format!("INSERT INTO {table} ({columns}) OVERRIDING SYSTEM VALUE VALUES (");
        for n in 0..rows * names.len() {
            let separator = match n {
                0 => "",
                n if n % names.len() == 0 => "), (",
                _ => ", ",
            };
            let _ = write!(sql, "{separator}${}", n + 1);
        }
        sql.push(')');
        let statement = Rc::new(self.plan_generated(&sql).await?);
        load.inserts.push((rows, Rc::clone(&statement)));
        Ok(statement)
    }
}

/// True for a data exception or a violated constraint.
fn is_about_a_row(error: &Error) -> bool {
    error.class() == Class::Request && matches!(&error.sqlstate()[..2], "22" | "23")
}

fn has_used_a_sequence(error: &Error) -> bool {
    let mut notices = error.notices().iter();
    notices.any(|notice| Drawn::from_notice(notice).is_some())
}

/// Names the line of a row that the table refused, and the column if the error concerns one.
fn row_context(decoder: &Decoder, line: u64, row: &[Value], error: &Error) -> String {
    let named = error.subject().and_then(|subject| subject.column.as_ref());
    let is_cause = |(column, value): (&Column, &Value)| match named {
        Some(name) => column.name == *name,
        None => error.sqlstate().starts_with("22") && !fits(column, value),
    };
    match decoder.columns.iter().zip(row).position(is_cause) {
        Some(column) => decoder.column_context(line, column),
        None => decoder.context(line),
    }
}

/// False if the value exceeds the column's length or precision.
fn fits(column: &Column, value: &Value) -> bool {
    let typmod = column.origin.map_or(-1, |origin| origin.type_modifier);
    let modifier = column.data_type.modifier_of(typmod);
    modifier.is_none_or(|m| cast::fit(value.clone(), m, CastContext::Assignment).is_ok())
}
