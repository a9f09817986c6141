//! One call of a question, and the relations that its SQL may name.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, Result};
use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::datasource::MemTable;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::prelude::{DataFrame, SessionContext};
use dbos_client::Params;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt};

use super::arguments::Arguments;
use super::catalog::Question;
use super::file_names::FileNames;
use super::functions::{defined_score, parse, plan};
use super::lineage::{self, Direction};
use super::subject::Subject;
use super::{completeness, first_actor, past, reachable};
use crate::archive::columns::{raw_bytes, schema};
use crate::archive::fetch::to_batch;
use crate::archive::reader::Snapshot;
use crate::archive::segment::Table;
use crate::archive::{Archive, sql};

const BATCH_ROWS: usize = 8192;
const LIVE_WORKER: &str = "pool int4, worker_id int4, host text";
const LIVE_JOB: &str = "pool int4, job_id int8, name text, state text, finished_at timestamptz";
const LIVE_ATTEMPT: &str = "pool int4, job_id int8, task_index int8, attempt int4, user_name text, \
    worker_id int4, host text, started_at timestamptz, finished_at timestamptz";

#[derive(Clone)]
pub struct Scope {
    /// Private to this call.
    pub context: SessionContext,
    pub archive: Arc<Archive>,
    pub snapshot: Arc<Snapshot>,
    pub args: Arguments,
}

impl Scope {
    /// Plans a file of `sql/questions`.
    pub fn query(&self, text: &'static str) -> BoxFuture<'_, Result<DataFrame>> {
        let planned = async move {
            let statement = parse(text)?;
            for name in self.context.state().resolve_table_references(&statement)? {
                if !self.context.table_exist(name.clone())? {
                    self.define(name.table(), self.relation(name.table()).await?)?;
                }
            }
            if text.contains("file_name(") {
                self.context
                    .register_udf(FileNames::all(self).await?.into_function());
            }
            for aggregate in first_actor::aggregates() {
                self.context.register_udaf(aggregate);
            }
            let rows = plan(&self.context, statement).await?;
            Ok(rows.with_param_values(self.args.values.clone())?)
        };
        planned.boxed()
    }

    pub fn define(&self, name: &str, rows: DataFrame) -> Result<()> {
        self.context.deregister_table(name)?;
        self.context.register_table(name, rows.into_view())?;
        Ok(())
    }

    async fn relation(&self, name: &str) -> Result<DataFrame> {
        let scan = |table| self.snapshot.scan(&self.context, table, self.args.since);
        let subject = || Subject::resolve(self, "node");
        match name {
            "event" => scan(Table::Events),
            "access" => scan(Table::Accesses),
            "job" => scan(Table::Jobs),
            "attempt" => scan(Table::Attempts),
            "access_ever" => self.snapshot.scan(&self.context, Table::Accesses, i64::MIN),
            "event_of_node" => Ok(scan(Table::Events)?.filter(subject().await?.of_events())?),
            "access_of_node" => {
                completeness::require(self, None, &BTreeMap::new()).await?;
                Ok(scan(Table::Accesses)?.filter(subject().await?.of_accesses())?)
            }
            "live_worker" => {
                self.live(LIVE_WORKER, sql!("questions/kernel/workers"), &[])
                    .await
            }
            "live_job" => {
                self.live(LIVE_JOB, sql!("questions/kernel/jobs"), &[])
                    .await
            }
            "live_attempt" => {
                self.live(LIVE_ATTEMPT, sql!("questions/kernel/attempts"), &[])
                    .await
            }
            "live_right" => {
                self.live(
                    "object text",
                    sql!("questions/kernel/rights"),
                    &[&self.args.text("holder")],
                )
                .await
            }
            "runs" => self.query(sql!("questions/runs")).await,
            "jobs" => self.query(sql!("questions/jobs")).await,
            "trace_forwards" => lineage::trace(self, Direction::Forwards).await,
            "trace_backwards" => lineage::trace(self, Direction::Backwards).await,
            "shortest_path" => lineage::shortest_path(self).await,
            "reached" => reachable::search(self).await,
            "past_table" => {
                past::table(self, self.args.text("name"), self.args.text("key_part")).await
            }
            "past_file" => past::file(self).await,
            "defined_score" => defined_score(self).await,
            _ => {
                let question =
                    Question::named(name).with_context(|| format!("no relation {name}"))?;
                self.query(question.sql).await
            }
        }
    }

    /// Memory that counts against the query's bound.
    pub fn reserve(&self, purpose: &str) -> MemoryReservation {
        MemoryConsumer::new(purpose).register(&self.context.runtime_env().memory_pool)
    }

    /// Runs a query in the kernel, as the caller.
    pub async fn fetch(
        &self,
        columns: &str,
        query: &'static str,
        params: Params<'_>,
    ) -> Result<Vec<RecordBatch>> {
        let (schema, memory) = (schema(columns), self.reserve("live rows"));
        let rows = self
            .archive
            .caller
            .query_raw(query, params.to_vec())
            .await?;
        let (mut chunks, mut batches) = (Box::pin(rows.chunks(BATCH_ROWS)), Vec::new());
        while let Some(chunk) = chunks.next().await {
            let batch = to_batch(&schema, &chunk.into_iter().collect::<Result<Vec<_>, _>>()?)?;
            memory.try_grow(raw_bytes(&batch))?;
            batches.push(batch);
        }
        Ok(batches)
    }

    pub async fn live(
        &self,
        columns: &str,
        query: &'static str,
        params: Params<'_>,
    ) -> Result<DataFrame> {
        let table = MemTable::try_new(
            schema(columns),
            vec![self.fetch(columns, query, params).await?],
        )?;
        Ok(self.context.read_table(Arc::new(table))?)
    }

    pub fn rows(&self, columns: &str, values: Vec<ArrayRef>) -> Result<DataFrame> {
        Ok(self
            .context
            .read_batch(RecordBatch::try_new(schema(columns), values)?)?)
    }
}
