//! Functions of the user's and what they compile to.

use std::fmt::Debug;
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};

use super::polymorphic::Instances;
use super::{Catalog, Dependencies, FunctionOptions, Key, Meta, NameScope, TriggerCall, serial};
use crate::exec::ExecCtx;
use crate::exec::compiled::Rows;
use crate::functions::Binding;
use crate::plan::Expr;
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Slot;
use kernel_sql_types::errors::no_function;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Language {
    Sql,
    Plpgsql,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArgMode {
    In,
    Out,
    InOut,
    /// A column of RETURNS TABLE.
    Table,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionArg {
    /// Lower case unless it was quoted; empty if it has none.
    pub name: String,
    #[serde(with = "serial::data_type")]
    pub data_type: DataType,
    /// As [`super::ColumnDef::domain`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain: Option<DataType>,
    pub mode: ArgMode,
    /// SQL text.
    pub default: Option<String>,
}

impl FunctionArg {
    pub fn declared_type(&self) -> DataType {
        self.domain.unwrap_or(self.data_type)
    }
}

impl Returns {
    pub fn declared_type(&self) -> DataType {
        self.declared.unwrap_or(self.data_type)
    }
}

/// What a call gives back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Returns {
    /// `Void`, a scalar type, or `Record` (columns then name its fields).
    #[serde(with = "serial::data_type")]
    pub data_type: DataType,
    /// The domain or the row type that stands after RETURNS. A stored function may lack its row type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub declared: Option<DataType>,
    /// SETOF or TABLE.
    pub set: bool,
    /// Columns of OUT parameters, TABLE, or SETOF a table's row type; empty for a scalar.
    pub columns: Vec<(String, ColumnType)>,
}

/// A type as the catalogue writes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnType(#[serde(with = "serial::data_type")] pub DataType);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoutineKind {
    Function,
    Aggregate,
    Procedure,
}

/// One overload of a function.
#[derive(Serialize, Deserialize)]
pub struct FunctionDef {
    #[serde(default)]
    pub meta: Meta,
    /// The same as `meta.oid`.
    pub id: u32,
    pub name: String,
    pub args: Vec<FunctionArg>,
    pub returns: Returns,
    pub language: Language,
    /// Text between the dollar quotes.
    pub body: String,
    pub strict: bool,
    #[serde(default)]
    pub options: FunctionOptions,
    /// Set in the copy that one trigger calls.
    #[serde(skip)]
    pub trigger: Option<Arc<TriggerCall>>,
    /// Set in an instance of a polymorphic function.
    #[serde(skip)]
    pub(super) binding: Option<Binding>,
    /// In an instance, by argument: the domain that the call has given to `anyelement`.
    #[serde(skip)]
    pub argument_domains: Vec<Option<DataType>>,
    #[serde(skip)]
    pub(super) instances: Instances,
    /// The scope of the handle that this copy belongs to; see [`Catalog::callable`].
    #[serde(skip)]
    scope: Option<Arc<NameScope>>,
    /// Compiled on first use at this schema version; a body that does not compile says so at each call.
    #[serde(skip)]
    compiled: OnceLock<(Result<Arc<dyn Procedure>>, Dependencies)>,
    /// Of what `compiled` depends on. It is computed for the first recorded call.
    #[serde(skip)]
    pub(crate) fingerprint: OnceLock<crate::exec::replay::Fingerprint>,
}

/// A compiled body.
pub trait Procedure: Debug + Send + Sync {
    /// Runs with one value per input argument, already cast to the arguments' types.
    fn call(&self, ctx: &mut ExecCtx<'_>, args: Vec<Value>) -> Result<Returned>;
    /// Values that a call keeps, its arguments included. With room for all of them, `args` need not be moved.
    fn slots(&self) -> usize {
        0
    }
    /// Index among the *input* arguments of the one that every statement routes by.
    fn partition_param(&self) -> Option<usize>;
    /// The expression over the input arguments that keys the only table access or call of the body.
    fn partition_key(&self) -> Option<&Expr> {
        None
    }
    /// See [`crate::plan::HomeSlots`].
    fn home_slots(&self) -> Option<&[Slot]> {
        None
    }
    /// True if a call may need another partition than that of its key, depending on the data.
    fn may_leave(&self) -> bool;
    /// True if no statement reads or writes a table.
    fn touches_no_table(&self) -> bool;
    /// True if a call may write.
    fn writes(&self) -> bool;
    /// Runs it on borrowed arguments, if it is one statement whose rows are its result as they are.
    fn run_in_place(
        &self,
        _def: &Arc<FunctionDef>,
        _ctx: &mut ExecCtx<'_>,
        _args: &[Value],
    ) -> Option<Result<Rows>> {
        None
    }
    /// The one expression over its parameters that it is, if it is no more than that, and the expression's type.
    fn expression(&self) -> Option<&(Expr, DataType)> {
        None
    }
}

/// Result of a call. A row has one value per column of `Returns::columns`, or one value for a scalar.
#[derive(Debug)]
pub enum Returned {
    /// A scalar, `Null` for void, a `Value::Record` for several OUT parameters.
    One(Value),
    /// SETOF and TABLE: the rows in parts, which may differ in their width.
    Set(Vec<Rows>),
}

/// Omits the compiled body, which may call the function again.
impl Debug for FunctionDef {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}#{}{:?}", self.name, self.id, self.arg_types())
    }
}

/// A copy has no compiled body.
impl Clone for FunctionDef {
    fn clone(&self) -> Self {
        Self {
            meta: self.meta.clone(),
            id: self.id,
            name: self.name.clone(),
            args: self.args.clone(),
            returns: self.returns.clone(),
            language: self.language,
            body: self.body.clone(),
            strict: self.strict,
            options: self.options.clone(),
            trigger: self.trigger.clone(),
            binding: self.binding,
            argument_domains: self.argument_domains.clone(),
            instances: Instances::default(),
            scope: None,
            compiled: OnceLock::new(),
            fingerprint: OnceLock::new(),
        }
    }
}

impl FunctionDef {
    pub fn new(
        meta: Meta,
        name: String,
        args: Vec<FunctionArg>,
        returns: Returns,
        language: Language,
        body: String,
        strict: bool,
    ) -> Self {
        Self {
            id: meta.oid,
            meta,
            name,
            args,
            returns,
            language,
            body,
            strict,
            options: FunctionOptions::default(),
            trigger: None,
            binding: None,
            argument_domains: Vec::new(),
            instances: Instances::default(),
            scope: None,
            compiled: OnceLock::new(),
            fingerprint: OnceLock::new(),
        }
    }

    pub fn kind(&self) -> RoutineKind {
        match &self.options.aggregate {
            Some(_) => RoutineKind::Aggregate,
            None if self.options.is_procedure => RoutineKind::Procedure,
            None => RoutineKind::Function,
        }
    }

    /// Arguments a caller passes.
    pub fn inputs(&self) -> impl Iterator<Item = &FunctionArg> {
        self.args
            .iter()
            .filter(|a| matches!(a.mode, ArgMode::In | ArgMode::InOut))
    }

    /// Types of the input arguments: what tells overloads apart.
    pub fn arg_types(&self) -> Vec<DataType> {
        self.inputs().map(|a| a.data_type).collect()
    }

    /// A copy whose body resolves names in `scope`.
    pub(super) fn under(&self, scope: &Arc<NameScope>) -> Self {
        Self {
            scope: Some(super::scope::within_function(scope, self)),
            ..self.clone()
        }
    }

    pub(super) fn in_same_scope(&self) -> Self {
        Self {
            scope: self.scope.clone(),
            ..self.clone()
        }
    }

    /// A copy that takes the fields of NEW and of OLD, and returns `data_type`.
    pub fn for_trigger(
        &self,
        catalog: &Catalog,
        call: &Arc<TriggerCall>,
        data_type: DataType,
    ) -> Self {
        let mut copy = self.under(catalog.scope());
        (copy.trigger, copy.returns.data_type) = (Some(Arc::clone(call)), data_type);
        copy
    }

    /// The compiled body, compiling it on first use. A call met while the same function is being compiled (recursion) must
    /// not ask for it: see [`FunctionDef::compiling`].
    pub fn compiled(&self, catalog: &Arc<Catalog>) -> Result<&Arc<dyn Procedure>> {
        const SHORT_BODY_BYTES_MAX: usize = 128 << 10;
        if self.body.len() > SHORT_BODY_BYTES_MAX {
            super::Flag::LARGE.note();
        }
        let (compiled, dependencies) = match self.compiled.get() {
            Some(compiled) => compiled,
            None => self.compile(catalog)?,
        };
        dependencies.note();
        compiled.as_ref().map_err(Error::clone)
    }

    #[cold]
    fn compile(
        &self,
        catalog: &Arc<Catalog>,
    ) -> Result<&(Result<Arc<dyn Procedure>>, Dependencies)> {
        let scoped = catalog.scoped(self.scope.as_ref().unwrap_or(catalog.scope()));
        let catalog = &scoped.borrowed();
        let compile = || crate::exec::compile_function(catalog, self);
        // Later statements use the result, so no refusal may become part of it.
        kernel_sql_syntax::parser::reserve_tree(&self.body)?;
        let compile = || kernel_base::meter::unmetered(compile);
        let made = compiling::within(self.id, || Dependencies::record(catalog, compile))?;
        Ok(self.compiled.get_or_init(|| made))
    }

    /// What compiling it has looked up.
    pub(crate) fn depends_on(&self) -> impl Iterator<Item = Key> {
        self.compiled
            .get()
            .into_iter()
            .flat_map(|(_, read)| read.keys())
    }

    /// The copy to call in `catalog`, if this one was compiled against definitions that differ there.
    pub fn replacement_in(&self, catalog: &Arc<Catalog>) -> Result<Option<Arc<Self>>> {
        let is_outdated = |(_, read): &(_, Dependencies)| !read.hold_in(catalog);
        if !self.compiled.get().is_some_and(is_outdated) {
            return Ok(None);
        } else if self.trigger.is_some() || self.name == super::DO_BLOCK {
            return Ok(Some(Arc::new(self.in_same_scope())));
        }
        let catalog = catalog.scoped(self.scope.as_ref().unwrap_or(catalog.scope()));
        let def = catalog.object(self.id).and_then(super::Object::as_function);
        let dropped = || no_function(&self.name);
        let def = catalog.callable(def.ok_or_else(dropped)?);
        match self.binding {
            Some(binding) => def
                .instance(binding, &self.argument_domains, &catalog)
                .map(Some),
            None => Ok(Some(def)),
        }
    }

    /// Compiles the body only to find its errors. The functions and triggers that it calls are
    /// not compiled, so the cost follows the length of this body alone.
    pub fn check_alone(&self, catalog: &Catalog) -> Result<()> {
        // The result knows nothing of its callees, so it goes into a cache that is thrown away.
        let catalog = Arc::new(catalog.clone());
        let def = catalog.callable(self);
        compiling::without_callees(|| def.compiled(&catalog).map(drop))
    }

    /// True if the caller must do without this function's compiled body, and so does not know its
    /// partition: the call is recursive, or the caller is only being checked.
    pub fn compiling(&self) -> bool {
        if compiling::skips_callees() {
            return true;
        }
        let is_compiling = compiling::contains(self.id);
        if is_compiling && !compiling::is_innermost(self.id) {
            // The caller cannot inherit dependencies that are still being collected.
            super::dependencies::note(|| Key::ALL);
        }
        is_compiling
    }
}

mod compiling {
    use std::cell::{Cell, RefCell};

    use crate::exec::CALL_DEPTH_MAX;
    use kernel_base::error::{Error, Result};

    thread_local! {
        /// Functions that are being compiled, each because the one before it calls it.
        static STACK: RefCell<Vec<u32>> = const { RefCell::new(Vec::new()) };
        static TOO_DEEP: Cell<bool> = const { Cell::new(false) };
        static SKIPS_CALLEES: Cell<bool> = const { Cell::new(false) };
    }

    pub fn without_callees<T>(compile: impl FnOnce() -> T) -> T {
        /// Restores the flag, also after a panic.
        struct Restore(bool);
        impl Drop for Restore {
            fn drop(&mut self) {
                SKIPS_CALLEES.set(self.0);
            }
        }
        let _restore = Restore(SKIPS_CALLEES.replace(true));
        compile()
    }

    pub fn skips_callees() -> bool {
        SKIPS_CALLEES.get()
    }

    /// For one function: its expressions may nest as deep as any.
    const STACK_BYTES: usize = 4 << 20;

    struct Guard;

    impl Drop for Guard {
        fn drop(&mut self) {
            STACK.with_borrow_mut(|s| s.pop());
        }
    }

    /// What `compile` gives. 54001 if that many functions call each other, each the next: then none of them is compiled, as
    /// what a caller is depends on what it calls.
    pub fn within<T>(id: u32, compile: impl FnOnce() -> T) -> Result<T> {
        let depth = STACK.with_borrow(Vec::len);
        if depth == 0 {
            TOO_DEEP.set(false);
        }
        // Once is enough: a caller asks more than once, and so does its own.
        if depth >= CALL_DEPTH_MAX as usize || TOO_DEEP.get() {
            TOO_DEEP.set(true);
            return Err(too_deep());
        }
        STACK.with_borrow_mut(|s| s.push(id));
        let guard = Guard;
        let made = stacker::maybe_grow(STACK_BYTES, 2 * STACK_BYTES, compile);
        drop(guard);
        match TOO_DEEP.get() {
            true => Err(too_deep()),
            false => Ok(made),
        }
    }

    fn too_deep() -> Error {
        let message = format!("a chain of function calls is more than {CALL_DEPTH_MAX} deep");
        Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message).hint("merge some of the functions")
    }

    pub fn is_innermost(id: u32) -> bool {
        STACK.with_borrow(|s| s.last() == Some(&id))
    }

    pub fn contains(id: u32) -> bool {
        STACK.with_borrow(|s| s.contains(&id))
    }
}
