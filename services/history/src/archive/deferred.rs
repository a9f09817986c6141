//! A table whose rows come from a private plan, which is built when the query runs.
//!
//! The caller's optimiser cannot look into that plan. It therefore cannot move an expression below
//! the permission checks, where an error message could reveal a hidden row.

use std::fmt;
use std::sync::{Arc, LazyLock};

use async_trait::async_trait;
use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableProvider};
use datafusion::error::Result;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::execution::{SendableRecordBatchStream, SessionStateBuilder, TaskContext};
use datafusion::logical_expr::expr_rewriter::unnormalize_cols;
use datafusion::logical_expr::{Operator, TableProviderFilterPushDown, TableType};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use datafusion::prelude::{DataFrame, Expr, SessionConfig, SessionContext, cast, ident};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryFutureExt};

use crate::error::external;

type Plan = dyn Fn(SessionContext) -> BoxFuture<'static, anyhow::Result<DataFrame>> + Send + Sync;

#[derive(Clone)]
pub struct Deferred {
    schema: SchemaRef,
    filters: Vec<Expr>,
    plan: Arc<Plan>,
}

impl Deferred {
    /// `plan` gets an empty context under the query's memory bound. Its result needs the schema's
    /// column names.
    pub fn table<F>(
        schema: SchemaRef,
        plan: impl Fn(SessionContext) -> F + Send + Sync + 'static,
    ) -> Arc<dyn TableProvider>
    where
        F: Future<Output = anyhow::Result<DataFrame>> + Send + 'static,
    {
        Arc::new(Self {
            schema,
            filters: Vec::new(),
            plan: Arc::new(move |context| plan(context).boxed()),
        })
    }

    async fn start(self, task: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        // The footers of the files stay cached between queries. Only private plans can read them.
        static SHARED: LazyLock<RuntimeEnv> = LazyLock::new(RuntimeEnv::default);
        let mut runtime = Arc::unwrap_or_clone(task.runtime_env());
        runtime.cache_manager = SHARED.cache_manager.clone();
        let mut config = SessionConfig::new();
        let options = config.options_mut();
        options.execution = task.session_config().options().execution.clone();
        let state = SessionStateBuilder::new().with_config(config);
        let state = state
            .with_runtime_env(runtime.into())
            .with_default_features();
        let mut rows = (self.plan)(state.build().into()).await.map_err(external)?;
        for filter in self.filters {
            rows = rows.filter(filter)?;
        }
        let fields = self.schema.fields().iter();
        let columns = fields.map(|f| cast(ident(f.name()), f.data_type().clone()).alias(f.name()));
        let rows = rows.select(columns.collect::<Vec<_>>())?;
        rows.execute_stream().await
    }
}

/// True for a condition that cannot fail on any row.
fn is_leakproof(expr: &Expr) -> bool {
    use Operator::{And, Eq, Gt, GtEq, Lt, LtEq, NotEq, Or};
    match expr {
        Expr::Column(_) | Expr::Literal(..) => true,
        Expr::IsNull(inner) | Expr::IsNotNull(inner) | Expr::Not(inner) => is_leakproof(inner),
        Expr::InList(list) => is_leakproof(&list.expr) && list.list.iter().all(is_leakproof),
        Expr::BinaryExpr(binary) => {
            matches!(binary.op, And | Or | Eq | NotEq | Lt | LtEq | Gt | GtEq)
                && is_leakproof(&binary.left)
                && is_leakproof(&binary.right)
        }
        _ => false,
    }
}

#[async_trait]
impl TableProvider for Deferred {
    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }

    fn table_type(&self) -> TableType {
        TableType::View
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        let support = filters.iter().map(|filter| match is_leakproof(filter) {
            true => TableProviderFilterPushDown::Exact,
            false => TableProviderFilterPushDown::Unsupported,
        });
        Ok(support.collect())
    }

    async fn scan(
        &self,
        _state: &dyn Session,
        projection: Option<&[usize]>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let schema = match projection {
            Some(columns) => Arc::new(self.schema.project(columns)?),
            None => self.schema.clone(),
        };
        let source = Arc::new(Self {
            schema: schema.clone(),
            filters: unnormalize_cols(filters.iter().cloned()),
            plan: self.plan.clone(),
        });
        Ok(Arc::new(StreamingTableExec::try_new(
            schema,
            vec![source],
            None,
            [],
            false,
            limit,
        )?))
    }
}

impl PartitionStream for Deferred {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, task: Arc<TaskContext>) -> SendableRecordBatchStream {
        let schema = self.schema.clone();
        // The private plan may know that a column is never NULL, which the declared schema does not.
        let declare = move |batch: Result<RecordBatch>| {
            let (_, columns, rows) = batch?.into_parts();
            let options = RecordBatchOptions::new().with_row_count(Some(rows));
            Ok(RecordBatch::try_new_with_options(
                schema.clone(),
                columns,
                &options,
            )?)
        };
        let batches = self.clone().start(task).try_flatten_stream().map(declare);
        Box::pin(RecordBatchStreamAdapter::new(self.schema.clone(), batches))
    }
}

impl fmt::Debug for Deferred {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Deferred").finish_non_exhaustive()
    }
}
