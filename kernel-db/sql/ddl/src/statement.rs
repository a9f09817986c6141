//! Connects the engine to the implementation of each DDL statement.

use std::fmt::Debug;
use std::sync::Arc;

use sqlparser::ast::{CreateFunction, Statement};

use crate::change::{self, Change};
use crate::function::{create_function, drop_function};
use crate::tables::select_into;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::Catalog;
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::exec::branch::OwnObjects;
use kernel_sql_engine::extensions::{DdlExtension, DdlPlan, SchemaChange};
use kernel_sql_engine::prepare::{Prepared, prepare_schema_change};
use kernel_sql_syntax::ddl::Ddl;
use kernel_sql_syntax::parser::Syntax;
use kernel_sql_types::Value;

pub(crate) trait DdlStatement: Debug + Send + Sync {
    /// Runs the statement and returns its command tag. The run may be undone and repeated.
    fn apply(&self, change: &mut Change<'_>) -> Result<String>;

    /// The command tag, if the statement has nothing to do in a session that reads the past.
    fn tag_in_the_past(&self) -> Option<&'static str> {
        None
    }

    /// False if the statement itself changes all that depends on its objects.
    fn has_consequences(&self) -> bool {
        true
    }
}

impl DdlStatement for Syntax {
    fn tag_in_the_past(&self) -> Option<&'static str> {
        match self {
            Self::Ddl(ddl) => match &**ddl {
                Ddl::LockTable(statement) => statement.tag_in_the_past(),
                _ => None,
            },
            Self::Standard(_) => None,
        }
    }

    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        let ddl = match self {
            Self::Standard(statement) => return statement.apply(change),
            Self::Ddl(ddl) => ddl,
        };
        match &**ddl {
            Ddl::Table(statement) => statement.apply(change),
            Ddl::Namespace(statement) => statement.apply(change),
            Ddl::Extension(statement) => statement.apply(change),
            Ddl::Procedure(create) => {
                crate::function::create_procedure(change, create)?;
                Ok("CREATE PROCEDURE".to_string())
            }
            Ddl::Enum(statement) => statement.apply(change),
            Ddl::Type(statement) => statement.apply(change),
            Ddl::Role(statement) => statement.apply(change),
            Ddl::Membership(statement) => statement.apply(change),
            Ddl::Grant(statement) => statement.apply(change),
            Ddl::DefaultPrivileges(statement) => statement.apply(change),
            Ddl::Owned(statement) => statement.apply(change),
            Ddl::Policy(statement) => statement.apply(change),
            Ddl::Reindex(statement) => statement.apply(change),
            Ddl::LockTable(statement) => statement.apply(change),
            Ddl::EraseSubject(statement) => statement.apply(change),
            Ddl::Refused(error) => Err(error.clone()),
        }
    }
}

impl DdlStatement for Statement {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        match self {
            Self::Query(query) => select_into(change, query),
            Self::CreateFunction(create) => {
                create_function(change, create, change.text)?;
                Ok("CREATE FUNCTION".to_string())
            }
            Self::DropFunction(drop) => {
                drop_function(change, drop)?;
                Ok("DROP FUNCTION".to_string())
            }
            Self::Drop { object_type, .. } => {
                Err(Error::unsupported(format!("DROP {object_type}")))
            }
            other => Err(Error::syntax(format!(
                "{other} does not change the catalogue"
            ))),
        }
    }
}

#[derive(Debug)]
struct Runnable<S>(S);

impl<S: DdlStatement> SchemaChange for Runnable<S> {
    fn run(&self, plan: &DdlPlan, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<String> {
        change::run(&self.0, plan, ctx, params)
    }
}

/// Prepares a statement that has no SQL syntax. `text` describes it.
pub(crate) fn prepare_internal(
    catalog: &Arc<Catalog>,
    statement: impl DdlStatement + 'static,
    text: &str,
) -> Result<Prepared> {
    prepare_schema_change(catalog, Box::new(Runnable(statement)), text)
}

/// The extension through which the engine runs DDL.
pub struct DdlExecutor;

impl DdlExtension for DdlExecutor {
    fn schema_change(&self, statement: &Syntax) -> Box<dyn SchemaChange> {
        Box::new(Runnable(statement.clone()))
    }

    fn merged_objects(&self, objects: OwnObjects) -> Box<dyn SchemaChange> {
        Box::new(Runnable(crate::branch::MergedObjects(objects)))
    }

    fn with_function(
        &self,
        catalog: &Catalog,
        create: &CreateFunction,
        text: &str,
    ) -> Result<Catalog> {
        Change::detached(catalog, |change| create_function(change, create, text))
    }
}
