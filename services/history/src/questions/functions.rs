//! The questions as DataFusion's table functions.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, Result, ensure};
use datafusion::catalog::{TableFunctionArgs, TableFunctionImpl, TableProvider};
use datafusion::datasource::{ViewTable, provider_as_source};
use datafusion::logical_expr::LogicalPlanBuilder;
use datafusion::prelude::{DataFrame, SessionContext};
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::{dialect::PostgreSqlDialect, parser::Parser};

use super::arguments::Arguments;
use super::catalog::{QUESTIONS, Question};
use super::rewrite::{misuse, rewrite};
use super::scope::Scope;
use crate::archive::columns::schema;
use crate::archive::deferred::Deferred;
use crate::archive::{Archive, sql};
use crate::error::{SqlError, SqlState};

/// Registers the functions that [`rewrite()`] calls. They read nothing until the query runs.
pub fn register(context: &SessionContext, archive: &Arc<Archive>) {
    for question in QUESTIONS {
        let archive = archive.clone();
        context.register_udtf(
            &question.function(),
            Arc::new(Function { question, archive }),
        );
    }
}

#[derive(Clone, Debug)]
struct Function {
    question: &'static Question,
    archive: Arc<Archive>,
}

impl TableFunctionImpl for Function {
    fn call_with_args(
        &self,
        args: TableFunctionArgs,
    ) -> datafusion::error::Result<Arc<dyn TableProvider>> {
        let (Self { question, archive }, given) = (self.clone(), args.exprs().to_vec());
        if given.len() != question.parameters.len() {
            return Err(misuse(question, "needs all of its arguments"));
        }
        let table = Deferred::table(schema(question.columns), move |context| {
            let (archive, given) = (archive.clone(), given.clone());
            async move {
                let snapshot = match question.needs_drain() {
                    true => archive.current_snapshot().await?,
                    false => archive.snapshot().await?,
                };
                let args = Arguments::parse(question, &given, &archive.caller).await?;
                let scope = Scope {
                    context,
                    archive,
                    snapshot,
                    args,
                };
                scope.query(question.sql).await
            }
        });
        // DataFusion takes two scans of one name for equal, whatever their arguments were.
        static CALLS: AtomicU64 = AtomicU64::new(0);
        let name = format!(
            "{}_{}",
            question.name,
            CALLS.fetch_add(1, Ordering::Relaxed)
        );
        let scan = LogicalPlanBuilder::scan(name, provider_as_source(table), None)?;
        Ok(Arc::new(ViewTable::new(scan.build()?, None)))
    }
}

pub(super) fn parse(query: &str) -> Result<Statement> {
    let mut statement = Parser::new(&PostgreSqlDialect {})
        .try_with_sql(query)?
        .parse_statement()?;
    rewrite(&mut statement)?;
    Ok(Statement::Statement(statement.into()))
}

pub(super) async fn plan(context: &SessionContext, statement: Statement) -> Result<DataFrame> {
    let state = context.state();
    let plan = state.statement_to_plan(statement).await?;
    Ok(DataFrame::new(state, plan))
}

/// Runs the text of the kernel's view `provenance.score`, which an administrator may have replaced.
pub(super) async fn defined_score(scope: &Scope) -> Result<DataFrame> {
    let view = scope
        .archive
        .caller
        .query_one(sql!("questions/kernel/score"), &[])
        .await?;
    let denied = "permission denied for view score";
    ensure!(
        view.try_get::<_, bool>(1)?,
        SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, denied)
    );
    register(&scope.context, &scope.archive);
    // The view must not call itself.
    for question in ["score", "ranking"].into_iter().filter_map(Question::named) {
        scope.context.deregister_udtf(&question.function());
    }
    let planned = plan(&scope.context, parse(view.try_get(0)?)?).await;
    planned.context("the view provenance.score cannot run on the archive")
}
