//! Plans and starts one user's queries, one at a time.

use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::sync::Arc;

use anyhow::Result;
use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::execution::FunctionRegistry;
use datafusion::execution::memory_pool::{FairSpillPool, MemoryPool};
use datafusion::execution::runtime_env::RuntimeEnvBuilder;
use datafusion::prelude::{DataFrame, SQLOptions, SessionConfig, SessionContext};
use datafusion::sql::parser::Statement;
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use tokio_postgres::types::Type;

use super::corrections::{Corrections, Letters, correct_plan, correct_statement};
use super::json::JsonOperators;
use super::snapshot::Snapshot;
use super::values::TIME_ZONE;
use super::{Parameter, Query, catalog, parameters, pg_type, settings};
use crate::kernel::Kernel;
use crate::questions;

/// A sort needs about this much in each of its threads to merge its spill files.
const MIB_PER_THREAD: usize = 32;

#[derive(clap::Args, Clone, Copy)]
pub struct Limits {
    /// Memory for sorts, joins and groupings in MiB; concurrent queries share it
    #[arg(long, value_name = "MIB", default_value_t = 1024, value_parser = clap::value_parser!(u32).range(32..))]
    memory_mib: u32,
    /// Temporary files of one query in MiB; they are in TMPDIR
    #[arg(long, value_name = "MIB", default_value_t = 16_384)]
    spill_mib: u32,
}

impl Limits {
    pub fn memory_pool(self) -> Arc<dyn MemoryPool> {
        Arc::new(FairSpillPool::new((self.memory_mib as usize) << 20))
    }
}

/// The types of a query's parameters and columns.
pub struct Description {
    pub parameters: Vec<Type>,
    pub schema: SchemaRef,
}

/// A running query. Drop it before the next call of its session.
pub struct Rows {
    pub schema: SchemaRef,
    pub batches: BoxStream<'static, Result<RecordBatch>>,
}

pub struct Session {
    kernel: Kernel,
    limits: Limits,
    memory: Arc<dyn MemoryPool>,
    snapshot: Option<Arc<Snapshot>>,
    /// None until the first query.
    letters: Option<Letters>,
    /// The settings from the start of the session, by their names in lower case.
    defaults: HashMap<String, String>,
    /// The values that `SET` has given, by the same names.
    assigned: HashMap<String, String>,
    /// `assigned` at the start of the client's transaction.
    at_begin: Option<HashMap<String, String>>,
}

impl Session {
    pub fn new(kernel: Kernel, limits: Limits, memory: Arc<dyn MemoryPool>) -> Self {
        Self {
            kernel,
            limits,
            memory,
            snapshot: None,
            letters: None,
            defaults: HashMap::new(),
            assigned: HashMap::new(),
            at_begin: None,
        }
    }

    pub fn is_closed(&self) -> bool {
        self.kernel.sql().is_closed()
    }

    /// Sets a value to which `RESET` returns.
    pub async fn set_default(&mut self, name: &str, value: &str) -> Result<()> {
        self.defaults.insert(name.to_lowercase(), value.to_owned());
        self.set(name, None).await
    }

    pub async fn set(&mut self, name: &str, value: Option<&str>) -> Result<()> {
        // The end of the last query's transaction would undo the change.
        self.finish().await?;
        let default = self.defaults.get(&name.to_lowercase()).map(String::as_str);
        settings::set(&self.kernel, name, value.or(default)).await?;
        match value {
            Some(value) => self.assigned.insert(name.to_lowercase(), value.to_owned()),
            None => self.assigned.remove(&name.to_lowercase()),
        };
        Ok(())
    }

    /// Each query has its own snapshot, so a client's transaction covers only the settings.
    pub fn begin(&mut self) {
        self.at_begin.get_or_insert_with(|| self.assigned.clone());
    }

    pub fn commit(&mut self) {
        self.at_begin = None;
    }

    pub async fn rollback(&mut self) -> Result<()> {
        let Some(before) = self.at_begin.take() else {
            return Ok(());
        };
        let names = Vec::from_iter(before.keys().chain(self.assigned.keys()).cloned());
        for name in names {
            let value = before.get(&name);
            if value != self.assigned.get(&name) {
                self.set(&name, value.map(String::as_str)).await?;
            }
        }
        Ok(())
    }

    /// Infers the type of each parameter that is `unknown` in `declared`, or missing there. The
    /// type is `text` if the query does not determine it.
    pub async fn describe(
        &mut self,
        query: &Query,
        mut declared: Vec<Type>,
    ) -> Result<Description> {
        if let Query::Planned(statement) = query {
            parameters::declare(statement, &mut declared);
        }
        let mut nulls: Vec<_> = declared.into_iter().map(Parameter::null).collect();
        if nulls.iter().any(|null| null.ty == Type::UNKNOWN) {
            // An error that is not due to a missing type occurs again below.
            let frame = self.plan(query, &nulls).await.ok();
            let inferred = frame.and_then(|frame| frame.logical_plan().get_parameter_types().ok());
            let mut inferred = inferred.unwrap_or_default();
            for (number, null) in (1..).zip(&mut nulls) {
                if null.ty == Type::UNKNOWN {
                    let data_type = inferred.remove(&format!("${number}")).flatten();
                    null.ty = data_type.as_ref().map_or(Type::TEXT, pg_type);
                }
            }
        }
        // Type coercion can change the columns, for example those of a UNION.
        let (state, plan) = self.plan(query, &nulls).await?.into_parts();
        let plan = state
            .analyzer()
            .execute_and_check(plan, state.config_options(), |_, _| {})?;
        Ok(Description {
            parameters: nulls.into_iter().map(|null| null.ty).collect(),
            schema: plan.schema().inner().clone(),
        })
    }

    pub async fn start(&mut self, query: &Query, parameters: &[Parameter]) -> Result<Rows> {
        let stream = self.plan(query, parameters).await?.execute_stream().await?;
        Ok(Rows {
            schema: stream.schema(),
            batches: stream.err_into().boxed(),
        })
    }

    /// Ends the transaction of the last query.
    pub async fn finish(&mut self) -> Result<()> {
        if let Some(snapshot) = &self.snapshot {
            snapshot.end().await?;
        }
        self.snapshot = None;
        Ok(())
    }

    async fn plan(&mut self, query: &Query, parameters: &[Parameter]) -> Result<DataFrame> {
        self.finish().await?;
        let context = self.context()?;
        let mut statement = match query {
            Query::Planned(statement) => parameters::bind(statement, parameters)?,
            Query::ShowTables => return Ok(context.read_batch(catalog::list(&self.kernel).await?)?),
            Query::Show(name) => {
                let value = settings::get(&self.kernel, name).await?;
                let column: ArrayRef = Arc::new(StringArray::from(vec![value]));
                return Ok(context.read_batch(RecordBatch::try_from_iter([(name, column)])?)?);
            }
        };
        let letters = self.letters().await?;
        correct_statement(&mut statement)?;
        questions::rewrite(&mut statement)?;
        let statement = Statement::Statement(Box::new(statement));
        let snapshot = self
            .snapshot
            .insert(Arc::new(Snapshot::new(self.kernel.clone())));
        snapshot.begin().await?;
        catalog::register(&context, snapshot, &statement).await?;
        let state = context.state();
        let plan = state.statement_to_plan(statement).await?;
        // The parser's checks have refused these already.
        let read_only = SQLOptions::new()
            .with_allow_ddl(false)
            .with_allow_dml(false);
        read_only.with_allow_statements(false).verify_plan(&plan)?;
        Ok(DataFrame::new(state, correct_plan(plan, letters)?))
    }

    async fn letters(&mut self) -> Result<Letters> {
        if let Some(letters) = self.letters {
            return Ok(letters);
        }
        let sql = include_str!("sql/knows_unicode.sql");
        let letters = match self.kernel.sql().query_one(sql, &[]).await?.try_get(0)? {
            true => Letters::Unicode,
            false => Letters::Ascii,
        };
        Ok(*self.letters.insert(letters))
    }

    /// The runtime is new too, because its caches and object stores must not serve another user.
    fn context(&self) -> Result<SessionContext> {
        let runtime = RuntimeEnvBuilder::new()
            .with_memory_pool(self.memory.clone())
            .with_max_temp_directory_size(u64::from(self.limits.spill_mib) << 20);
        let processors = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        let threads = processors.min(self.limits.memory_mib as usize / MIB_PER_THREAD);
        let config = SessionConfig::new()
            .with_target_partitions(threads)
            .set_bool("datafusion.sql_parser.parse_float_as_decimal", true)
            .set_str("datafusion.execution.time_zone", TIME_ZONE);
        let mut context = SessionContext::new_with_config_rt(config, runtime.build_arc()?);
        context.register_expr_planner(Arc::new(JsonOperators))?;
        context.register_function_rewrite(Arc::new(Corrections))?;
        Ok(context)
    }
}
