//! Plans and runs a utility statement on a connection.

use std::rc::Rc;
use std::sync::Arc;

use kernel_base::error::{Error, Result};
use kernel_sql_types::Value;
use kernel_sql_types::errors::{no_parameter, result_type_changed};

use crate::backend::{Bound, Column, Outcome, Statement};
use crate::explicit::{aborted, done};
use crate::format::Formats;
use crate::queue::{Columns, Cursor, Reply, Shape, shifted};
use crate::reader::Reader;
use crate::standing;
use kernel_sql_syntax::utility::copy::{self, Copy};
use kernel_sql_syntax::utility::{Maintenance, Utility};

/// A utility statement with the plan of the query that it contains.
pub(crate) struct Planned {
    utility: Utility,
    query: Option<Rc<Statement>>,
    /// The result columns that the client was told.
    columns: Columns,
}

impl Planned {
    pub(crate) fn shape(&self) -> Shape {
        let params = self.query.as_ref().map(|q| q.params.as_slice().into());
        Shape {
            params: params.unwrap_or_default(),
            columns: self.columns.clone(),
        }
    }
}

impl Reader {
    pub(crate) async fn plan_utility(&mut self, utility: Utility, oids: &[u32]) -> Result<Planned> {
        self.settle_names().await;
        let query = match &utility {
            Utility::Copy(copy) => Some(self.plan_copy(copy).await?),
            Utility::Declare(declare) => {
                let planned = self.plan_query(&*declare.query, oids).await;
                Some(planned.map_err(|error| shifted(error, declare.offset))?)
            }
            Utility::Standing(command) => standing::plan(self, command, oids).await?,
            _ => None,
        };
        Ok(Planned {
            columns: self.result_columns(&utility),
            query: query.map(Rc::new),
            utility,
        })
    }

    async fn plan_copy(&mut self, copy: &Copy) -> Result<Statement> {
        let mut query = self.plan_copied(copy, &copy.query).await?;
        let is_generated = |column: &&Column| column.origin.is_some_and(|o| o.is_generated);
        let (generated, stored): (Vec<_>, Vec<_>) =
            query.columns.iter().flatten().partition(is_generated);
        if let (Some(table), Some(column)) = (&copy.table, generated.first()) {
            if copy.query != copy::select(table, &[])? {
                let message = format!("column \"{}\" is a generated column", column.name);
                return Err(Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message));
            }
            let names: Vec<String> = stored.iter().map(|column| column.name.clone()).collect();
            query = self
                .plan_copied(copy, &copy::select(table, &names)?)
                .await?;
        }
        let Some(columns) = &query.columns else {
            return Err(Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                "COPY query must have a RETURNING clause",
            ));
        };
        if !query.params.is_empty() {
            return Err(no_parameter("$1"));
        }
        let names: Vec<&str> = columns.iter().map(|column| &*column.name).collect();
        copy.options.check_columns(&names)?;
        Ok(query)
    }

    /// COPY FROM needs only the query's columns, and no privilege to read them.
    async fn plan_copied(&mut self, copy: &Copy, query: &str) -> Result<Statement> {
        if !copy.is_load {
            return self.plan_generated(query).await;
        }
        let described = format!("{query} AS \"{}\"", copy::TARGET_ALIAS);
        self.plan_generated(&described).await
    }

    /// Plans a statement that the client did not write, so an error has no position.
    pub(crate) async fn plan_generated(&mut self, sql: &str) -> Result<Statement> {
        self.plan_query(sql, &[]).await.map_err(|error| {
            let plain = error.bare();
            error.get_hint().into_iter().fold(plain, Error::hint)
        })
    }

    fn result_columns(&self, utility: &Utility) -> Columns {
        match utility {
            Utility::Fetch(fetch) if !fetch.is_move => match self.cursors.get(&fetch.name) {
                Some(cursor) => Some(Rc::clone(&cursor.columns)),
                None => self
                    .portals
                    .get(&fetch.name)?
                    .prepared
                    .shape
                    .columns
                    .clone(),
            },
            Utility::Execute(execute) => self.prepared.get(&execute.name)?.shape.columns.clone(),
            Utility::Standing(command) => standing::columns(self, command),
            _ => None,
        }
    }

    /// The format of the result in a simple query, which is text unless a cursor is BINARY.
    pub(crate) fn default_formats(&self, planned: &Planned) -> Formats {
        let Utility::Fetch(fetch) = &planned.utility else {
            return Formats::TEXT;
        };
        Formats::All(self.cursors.get(&fetch.name).is_some_and(|c| c.is_binary))
    }

    /// Returns the result, or `None` for COPY, which sends its own replies.
    pub(crate) async fn run_utility(
        &mut self,
        planned: &Planned,
        params: Vec<Value>,
        text: Arc<str>,
    ) -> Result<Option<Rc<Cursor>>> {
        if self.explicit_failed() {
            return Err(aborted());
        }
        self.settle_names().await;
        let columns = self.result_columns(&planned.utility);
        if columns.is_some() && columns != planned.columns {
            return Err(result_type_changed());
        }
        let query = planned.query.clone();
        let query = query.map(|statement| Bound { statement, params });
        let query = query.ok_or_else(|| Error::internal("a utility statement has no query"));
        let outcome = match &planned.utility {
            Utility::Copy(copy) => return self.copy(copy, query?, text).await.map(|()| None),
            Utility::Execute(execute) => return self.execute_named(execute).await.map(Some),
            Utility::Standing(command) => {
                return standing::run(self, command, query, text).await.map(Some);
            }
            Utility::Declare(declare) => self.declare(declare, query?).await?,
            Utility::Fetch(fetch) => self.fetch(fetch).await?,
            Utility::Close(name) => self.close_cursor(name.as_deref()).await?,
            Utility::Prepare(prepare) => self.prepare_named(prepare).await?,
            Utility::Maintenance(maintenance) => self.maintain(maintenance).await?,
        };
        Ok(Some(Cursor::done(outcome)))
    }

    async fn copy(&mut self, copy: &Copy, query: Bound, text: Arc<str>) -> Result<()> {
        let Some(table) = copy.table.as_ref().filter(|_| copy.is_load) else {
            return crate::copy::unload(self, query, &copy.options, text).await;
        };
        let columns = Rc::from(query.statement.columns.as_deref().unwrap_or_default());
        self.start_load(table, columns, &copy.options).await
    }

    /// ANALYZE gathers statistics, outside an explicit transaction. VACUUM only checks its arguments,
    /// because the state store removes old row versions by itself.
    async fn maintain(&mut self, maintenance: &Maintenance) -> Result<Outcome> {
        if maintenance.is_vacuum && self.in_transaction() {
            let message = "VACUUM cannot run inside a transaction block";
            return Err(Error::new(sqlstate::ACTIVE_SQL_TRANSACTION, message));
        }
        for query in &maintenance.queries {
            self.plan_generated(query).await?;
        }
        if maintenance.analyzes && self.explicit.is_none() {
            let named = maintenance.queries.iter();
            let named = named.map(|query| format!("EXPLAIN (STATISTICS) {query}"));
            let all = maintenance
                .queries
                .is_empty()
                .then(|| "EXPLAIN (STATISTICS 'all') SELECT 1".to_string());
            for sql in named.chain(all) {
                let (statement, params) = (Rc::new(self.plan_generated(&sql).await?), Vec::new());
                self.run_query(Bound { statement, params }, sql.into())
                    .await?;
            }
        }
        let tag = if maintenance.is_vacuum {
            "VACUUM"
        } else {
            "ANALYZE"
        };
        Ok(done(tag, None))
    }

    /// Reports the end of a statement that returns no rows.
    pub(crate) fn complete(&mut self, outcome: Outcome) {
        self.part.replies.push(Reply::Result {
            cursor: Cursor::done(outcome),
            columns: None,
            formats: Formats::TEXT,
            max_rows: 0,
            describe: false,
            context: self.info.context(),
        });
    }
}
