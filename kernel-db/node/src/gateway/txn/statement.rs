//! One statement of an open transaction, as the body that the transaction manager runs.
//!
//! A leader on another node gets its text, its parameters and its environment, and plans it again.
//! That is possible while the transaction's executor state is only counters: no schema change,
//! deferred check, notification, advisory lock or cursor.

use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use prost::Message as _;

use super::super::plans::CachedPlan;
use super::super::{BranchGateways, Gateway};
use crate::gateway::SystemView;
use crate::protocol::{self as peer, decode_values, encode_values};
use kernel_base::context::Context;
use kernel_base::error::{Error, Result};
use kernel_base::overlay_record::OverlayRecord;
use kernel_base::transaction::{Budget, Slot, Store, TxnEnv};
use kernel_host::resources::statement::charged;
use kernel_replication::partition::Task;
use kernel_replication::txn_manager::{Body, Received, declined, gone};
use kernel_sql::Value;
use kernel_sql::catalog::{Catalog, Dependencies, NameScope};
use kernel_sql::exec::advisory::Answers;
use kernel_sql::exec::cursor::Fetch;
use kernel_sql::exec::encoded::EncodedRows;
use kernel_sql::exec::{StatementResult, Stream, TxnCounters};
use kernel_sql::run::{Input, Progress, Run};
use kernel_sql::schema::SchemaAccess;
use kernel_sql::stream::RowStream;
use kernel_sql::transaction::Outcomes;

/// What a run of a dynamic statement leaves, whether or not it succeeds.
pub(super) type Report = Arc<Mutex<(SchemaAccess, Dependencies)>>;

pub(super) struct Statement {
    pub plan: Arc<CachedPlan>,
    pub params: Arc<[Value]>,
    pub encoded: Option<Arc<EncodedRows>>,
    pub system: Arc<dyn SystemView>,
    pub env: TxnEnv,
    /// One that the job may read.
    pub partition: u32,
    pub progress: Progress,
    /// The committed catalogue.
    pub committed: Arc<Catalog>,
    pub dynamic: Option<(SchemaAccess, Report)>,
    /// The group whose leader may run it.
    pub group: Option<u32>,
    pub stream: Option<Arc<dyn RowStream>>,
    /// As [`Stream::homes`].
    pub stream_homes: Vec<Slot>,
    pub fetch: Option<Fetch>,
}

impl Statement {
    fn execute(&self, store: &mut dyn Store, budget: Budget) -> Result<<Self as Body>::Output> {
        let mut env = TxnEnv {
            budget,
            ..self.env.clone()
        };
        let mut access = self.dynamic.as_ref().map(|(access, _)| access.clone());
        let planned = Some(self.committed.version);
        let run = Run {
            partition: Some(self.partition),
            system: Some(&*self.system),
            stream: self.stream.clone().map(|rows| Stream {
                rows,
                planned,
                homes: self.stream_homes.clone(),
            }),
            schema_access: access.as_mut(),
            ..Run::new(store, &mut env, &self.plan.catalog)
        };
        let input = match (&self.encoded, &self.fetch) {
            (Some(rows), _) => Input::Rows(rows),
            (None, Some(fetch)) => Input::Fetch(&self.params, fetch),
            (None, None) => Input::Params(&self.params),
        };
        let execute = || {
            run.statement(&self.plan.prepared, input, self.progress.clone())
                .map(Box::new)
        };
        let Some((_, report)) = &self.dynamic else {
            return execute();
        };
        let (output, read) = Dependencies::record(&self.committed, execute);
        let mut report = report.lock().unwrap_or_else(PoisonError::into_inner);
        *report = (access.unwrap_or_default(), read);
        output
    }
}

impl Body for Statement {
    /// It passes many layers, each of which would copy it.
    type Output = Box<(StatementResult, Progress)>;

    fn writes(&self) -> bool {
        self.plan.prepared.writes()
    }

    fn pushes_down(&self) -> bool {
        true
    }

    fn streams(&self) -> bool {
        self.stream.is_some()
    }

    fn group(&self) -> Option<u32> {
        self.group
            .filter(|_| self.stream.is_none() && self.encoded.is_none() && self.fetch.is_none())
    }

    fn overlay_record(&self) -> Option<&OverlayRecord> {
        let record = self.plan.overlay_record(&self.env);
        record.filter(|_| self.stream.is_none() && self.fetch.is_none())
    }

    fn run(&self, store: &mut dyn Store, budget: Budget) -> Result<Self::Output> {
        let context = self.env.context.as_deref();
        charged(
            Some(&self.committed),
            context,
            (budget, self.plan.prepared.is_large),
            |budget| self.execute(store, budget),
        )
    }

    fn encode_body(&self) -> Option<Bytes> {
        if !self.progress.answers.given.is_empty() {
            return None;
        }
        let encoded = Encoded {
            schema_version: self.committed.version,
            statement: peer::Statement {
                text: self.plan.text.to_string(),
                param_oids: self.plan.param_oids.clone(),
                params: encode_values(&self.params),
            },
            context: self.env.context.as_ref()?.to_bytes(),
            wall_us: self.env.wall_us,
            statement_us: self.env.clock.statement_us,
            seed: self.env.random.seed,
            partition: self.env.partition,
            counters: self.progress.state.counters()?,
        };
        Some(encoded.encode_to_vec().into())
    }

    fn encode_output(&self, output: &Self::Output) -> Option<Bytes> {
        let (result, progress) = &**output;
        let encoded = EncodedOutput {
            counters: progress.state.counters()?,
            result: Outcomes::encode(std::slice::from_ref(result)),
        };
        Some(encoded.encode_to_vec().into())
    }

    fn decode_output(&self, bytes: Bytes) -> Result<Self::Output> {
        let malformed = || Error::internal("malformed result of a forwarded statement");
        let encoded = EncodedOutput::decode(bytes).map_err(|_| malformed())?;
        let result = Outcomes::decode(&encoded.result)?.pop();
        let result = result.ok_or_else(malformed)?;
        Ok(Box::new((result, progress_of(encoded.counters))))
    }
}

fn progress_of(counters: TxnCounters) -> Progress {
    Progress {
        state: counters.into(),
        answers: Answers::default(),
    }
}

/// A [`Statement`] between nodes.
#[derive(prost::Message)]
struct Encoded {
    #[prost(uint64, tag = "1")]
    schema_version: u64,
    #[prost(message, required, tag = "2")]
    statement: peer::Statement,
    #[prost(bytes = "bytes", tag = "3")]
    context: Bytes,
    #[prost(int64, tag = "4")]
    wall_us: i64,
    #[prost(int64, optional, tag = "5")]
    statement_us: Option<i64>,
    #[prost(fixed64, tag = "6")]
    seed: u64,
    #[prost(uint32, tag = "7")]
    partition: u32,
    #[prost(message, required, tag = "8")]
    counters: TxnCounters,
}

#[derive(prost::Message)]
struct EncodedOutput {
    #[prost(bytes = "bytes", tag = "1")]
    result: Bytes,
    #[prost(message, required, tag = "2")]
    counters: TxnCounters,
}

impl Gateway {
    /// Runs a statement of another gateway's transaction at the leader of `group` here.
    pub fn run_forwarded_statement(
        &self,
        group: u32,
        request: Bytes,
        branches: &Rc<BranchGateways>,
    ) -> impl Future<Output = Result<Bytes>> + use<> {
        let (config, now) = (self.txns.config(), Instant::now());
        let mut serving = None;
        let received = Received::decode(config, (group, request), now, |body| {
            let encoded = Encoded::decode(body).ok()?;
            let (context, scope) = self.contexts.borrow_mut().decode(&encoded.context).ok()?;
            let gateway = serving.insert(branches.for_statement(&context)?);
            gateway.rebuild(group, encoded, (context, &scope))
        });
        // Submitted before this returns, so that a later withdrawal cannot overtake it.
        let submitted = received.map(|received| {
            let received = received?;
            let task = Task::Shipped(received.statement());
            Some((self.event_loop.submit_task(group, task, None), received))
        });
        async move {
            let Some((reply, received)) = submitted? else {
                return Ok(declined());
            };
            reply.await.unwrap_or_else(|_| Err(gone()))?;
            drop(serving);
            received.into_response()
        }
    }

    /// None unless this node has the sender's catalogue, and so makes the sender's plan.
    fn rebuild(
        &self,
        group: u32,
        encoded: Encoded,
        (context, scope): (Arc<Context>, &Arc<NameScope>),
    ) -> Option<Statement> {
        let committed = self.schema.catalog();
        if encoded.schema_version != committed.version {
            return None;
        }
        let sent = encoded.statement;
        let mut env = self.cluster.txn_env(Some(context));
        (env.wall_us, env.random.seed) = (encoded.wall_us, encoded.seed);
        (env.partition, env.clock.statement_us) = (encoded.partition, encoded.statement_us);
        Some(Statement {
            plan: self.plan(scope, &sent.text, &sent.param_oids).ok()?,
            params: decode_values(sent.params).ok()?.into(),
            encoded: None,
            system: Arc::clone(&self.views.plain),
            env,
            partition: group - 1,
            progress: progress_of(encoded.counters),
            committed,
            dynamic: None,
            group: None,
            stream: None,
            stream_homes: Vec::new(),
            fetch: None,
        })
    }
}
