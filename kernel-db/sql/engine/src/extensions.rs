//! What the crates above the engine add to it: DDL, the system relations, batch plans and PL/pgSQL.
//!
//! A process installs them once, before it prepares a statement: see `kernel_sql::install`. A call
//! of a compiled function on plain tables looks up none of them.

use std::fmt::Debug;
use std::sync::{Arc, OnceLock};

use sqlparser::ast::CreateFunction;

use crate::catalog::{Catalog, FunctionDef, NameScope, Procedure, Table};
use crate::exec::ExecCtx;
use crate::exec::batches::BatchExtension;
use crate::exec::branch::OwnObjects;
use crate::exec::steps::SystemSearch;
use crate::functions::overload::Overload;
use crate::functions::set::{Resolver, Rows};
use crate::functions::{self, Lookup};
use crate::prepare::ParamScope;
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::parser::Syntax;

/// Implemented by `kernel-sql-ddl`.
pub trait DdlExtension: Sync {
    /// The change that a DDL statement makes when it runs.
    fn schema_change(&self, statement: &Syntax) -> Box<dyn SchemaChange>;

    /// The change that gives the catalogue a branch's objects, as they are.
    fn merged_objects(&self, objects: OwnObjects) -> Box<dyn SchemaChange>;

    /// A copy of `catalog` with one more function, for DO. The copy is never stored.
    fn with_function(
        &self,
        catalog: &Catalog,
        create: &CreateFunction,
        text: &str,
    ) -> Result<Catalog>;
}

/// A statement that edits its transaction's private catalogue.
pub trait SchemaChange: Debug + Send + Sync {
    /// Returns the command tag, and leaves notices in `ctx`. The run may be undone and repeated.
    fn run(&self, plan: &DdlPlan, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<String>;
}

/// A DDL statement as it is prepared. Its names are resolved when it runs.
#[derive(Debug)]
pub struct DdlPlan {
    pub(crate) change: Box<dyn SchemaChange>,
    /// True for CREATE TABLE AS and SELECT INTO.
    pub has_query: bool,
    /// Also true for a statement that fills a materialized view.
    pub(crate) takes_snapshot: bool,
    pub text: String,
    pub params: ParamScope,
    pub scope: Arc<NameScope>,
}

impl DdlPlan {
    pub(crate) fn run(&self, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<String> {
        self.change.run(self, ctx, params)
    }
}

/// Runs [`DdlExtension::merged_objects`] as a part of the statement.
pub(crate) fn merge_objects(
    objects: OwnObjects,
    branch: &str,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let plan = DdlPlan {
        change: ddl()?.merged_objects(objects),
        has_query: false,
        takes_snapshot: false,
        text: format!("the merge of branch {branch}"),
        params: ParamScope::default(),
        scope: Arc::clone(ctx.acting_catalog().scope()),
    };
    plan.run(ctx, &[]).map(drop)
}

/// Implemented by `kernel-sql-system`.
pub trait SystemExtension: Sync {
    /// Tables of scalar functions.
    fn functions(&self) -> Vec<&'static [Overload]>;

    /// Tables of set-returning functions.
    fn set_functions(&self) -> &'static [&'static [(&'static str, Resolver)]];

    /// The rows of a relation that `catalog/system.txt` lists.
    fn rows(&self, table: &Table, ctx: &mut ExecCtx<'_>) -> Result<Rows>;

    /// Some rows of such a relation, among them all that contribute to the join. None if the
    /// conditions name no objects, or if all rows cost less than further searches.
    fn search(
        &self,
        search: &SystemSearch<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Vec<Vec<Value>>>>;

    /// Evaluates a function that asks the nodes or uses a sequence. No argument is NULL.
    fn call(&self, lookup: Lookup, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Value>;

    /// Casts a name or an oid to a type such as `regclass`.
    fn cast_to_reg(&self, catalog: &Catalog, value: &Value, to: DataType) -> Result<Value>;

    /// The name of a type as `pg_typeof` shows it.
    fn type_name(&self, catalog: &Catalog, data_type: DataType) -> String;
}

/// Compiles a function's body. Implemented by `kernel-sql-plpgsql`.
pub type CompileBody = fn(&Arc<Catalog>, &FunctionDef) -> Result<Arc<dyn Procedure>>;

pub struct Extensions {
    pub ddl: &'static dyn DdlExtension,
    pub system: &'static dyn SystemExtension,
    pub batches: &'static dyn BatchExtension,
    pub plpgsql: CompileBody,
}

static INSTALLED: OnceLock<Extensions> = OnceLock::new();

/// Only the first call has an effect.
pub fn install(extensions: Extensions) {
    INSTALLED.get_or_init(|| {
        functions::register_with(extensions.system.functions());
        extensions
    });
}

fn installed() -> Result<&'static Extensions> {
    let missing = || Error::internal("kernel_sql::install was not called");
    INSTALLED.get().ok_or_else(missing)
}

pub(crate) fn ddl() -> Result<&'static dyn DdlExtension> {
    Ok(installed()?.ddl)
}

pub(crate) fn system() -> Result<&'static dyn SystemExtension> {
    Ok(installed()?.system)
}

pub(crate) fn batches() -> Result<&'static dyn BatchExtension> {
    Ok(installed()?.batches)
}

pub(crate) fn plpgsql() -> Result<CompileBody> {
    Ok(installed()?.plpgsql)
}
