//! Schema changes in the in-memory database, through the same rows as on a node.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::Database;
use crate::Value;
use crate::catalog::Catalog;
use crate::cluster::SinglePartition;
use crate::exec::backfill::Backfill;
use crate::exec::{StatementResult, before_commit, rebuild};
use crate::prepare::Prepared;
use crate::run::{Input, Progress, Run};
use crate::schema::{
    Garbage, Refresh, SchemaAccess, SchemaWork, Uncommitted, commit_rows, decode, end_backfill,
};
use crate::transaction::schema_version_key;
use kernel_base::Result;
use kernel_base::transaction::{Budget, RowWrite, Store, Transaction};

impl Database {
    pub fn in_system_group(&mut self, work: &SchemaWork) -> Result<Bytes> {
        let mut env = self.env();
        work.run(&mut self.system, &mut env)
    }

    /// Brings `catalog` up to date. Also returns the bytes that this has fetched.
    pub fn refreshed(&mut self, catalog: &Catalog) -> Result<(Catalog, usize)> {
        let (mut refresh, mut bytes) = (Refresh::of(catalog), 0);
        loop {
            let response = self.in_system_group(&refresh.request())?;
            bytes += response.len();
            if let Some(catalog) = refresh.receive(&response)? {
                return Ok((catalog, bytes));
            }
        }
    }

    /// Runs a statement that may change the schema, as a transaction of its own. The index of a
    /// CREATE INDEX is left unfilled.
    pub fn run_dynamic(
        &mut self,
        prepared: &Prepared,
        params: &[Value],
    ) -> Result<StatementResult> {
        let ids: Range<u32> = decode(&self.in_system_group(&SchemaWork::ReserveIds(0))?)?;
        let mut access = SchemaAccess::single_user(ids.start);
        (access.is_alone, access.history_s) = (true, self.history_s);
        access.protocol = u32::MAX;
        let (mut env, mark) = (self.env(), self.rows.savepoint());
        env.context = self.context.clone().or(env.context);
        let run = Run {
            system: Some(&SinglePartition),
            schema_access: Some(&mut access),
            ..Run::new(&mut self.rows, &mut env, prepared.catalog())
        };
        let outcome = run.statement(prepared, Input::Params(params), Progress::default());
        let outcome = outcome.and_then(|(done, progress)| {
            Run::new(&mut self.rows, &mut env, prepared.catalog()).enter(|ctx| {
                ctx.state = progress.state;
                before_commit(ctx).map(|()| (done, ctx.state.schema.take()))
            })
        });
        self.in_system_group(&SchemaWork::ReserveIds(access.ids.start - ids.start))?;
        self.rows.end(mark, outcome.as_ref().err());
        let (done, schema) = outcome?;
        if let Some(mut schema) = schema {
            // A single database has no past.
            schema.start_rights(None);
            self.commit_schema(&schema)?;
        }
        Ok(done)
    }

    fn commit_schema(&mut self, schema: &Uncommitted) -> Result<()> {
        let (key, committed) = (schema_version_key(), Arc::clone(&self.catalog));
        let due_us = Garbage::due_after(self.wall_us, self.history_s);
        let rows = commit_rows(
            schema,
            &committed,
            self.system.get(&key, None)?.as_deref(),
            due_us,
        )?;
        for (key, value) in rows.writes {
            match value {
                Some(value) => self.system.write(&key, None, RowWrite::Put(value))?,
                None => self.system.write(&key, None, RowWrite::Delete)?,
            }
        }
        self.system
            .write(&key, None, RowWrite::Put(rows.version_row.clone()))?;
        self.rows
            .write(&key, None, RowWrite::Put(rows.version_row))?;
        self.catalog = Arc::new(self.refreshed(&committed)?.0);
        self.collect_garbage()
    }

    /// Removes the dropped and truncated rows that are due.
    pub fn collect_garbage(&mut self) -> Result<()> {
        let due: Vec<Garbage> = decode(&self.in_system_group(&SchemaWork::DueGarbage)?)?;
        self.transact(&SchemaWork::Purge(due.clone()))?;
        self.in_system_group(&SchemaWork::Forget(due)).map(drop)
    }

    /// Fills all unfinished indexes. An index that cannot be filled is removed.
    pub fn fill_indexes(&mut self) -> Result<()> {
        for (table, index) in self.catalog.unfinished_indexes() {
            let mut env = self.env();
            // A node builds them on a thread.
            env.budget = Budget::new(u64::MAX);
            let backfill = Backfill::new(&self.catalog, table.id, index);
            let filled = backfill.run(&mut self.rows, &mut env, rebuild::build_index);
            let end = end_backfill(&self.catalog, table.id, index, filled.is_err())?;
            self.run_dynamic(&end, &[])?;
            filled?;
        }
        Ok(())
    }
}
