//! Scalar functions and operators: which there are, and which one a call means.
//!
//! A call is resolved once, when its statement is bound, by PostgreSQL's rules: exact types first, then implicit casts,
//! preferred types, and literals of unknown type taking the type of their neighbours. What comes out is a plain function
//! pointer and the types to cast the arguments to. COALESCE, NULLIF, CASE and the logical connectives are the executor's,
//! since they do not evaluate all their arguments.
//!
//! This crate knows no catalogue or plan. The crates above [`register`] the functions that need them.

pub mod aggregate;
mod arithmetic;
mod array;
mod bits;
pub mod brin;
mod bytes;
mod casts;
mod crypto;
mod datetime;
mod encoding;
pub mod extension;
mod format;
mod hashes;
pub mod inverted;
pub mod json;
mod math;
mod misc;
mod missing;
mod network;
mod number_template;
mod operators;
mod ordered_set;
pub mod overload;
pub mod passwords;
mod polymorphic;
mod random;
pub mod records;
pub mod regex;
mod registry;
mod resolve;
mod sizes;
pub mod split;
mod statistics;
mod string;
mod subscripts;
pub mod text_search;
mod trigonometry;
pub mod trigram;
mod type_io;
mod uuids;
mod wal;

pub use casts::{
    CURRENT_NAME, READ_TIME, STABLE_CAST, char_code, current_name, default_output_cast, read_time,
    stable_cast, to_vector,
};
pub use json::{NAMED_RECORD, named_record};
pub use misc::{WAIT_SECONDS_MAX, record_field, type_of};
pub use missing::{is_missing_built_in, unknown_function, unknown_overload};
pub use operators::{resolve_operator, resolve_unary, wider};
pub use ordered_set::{OrderedSet, is_ordered_set};
pub use overload::Accumulator;
pub use polymorphic::Binding;
pub use registry::register;
pub use resolve::{
    choose_own, does_not_exist, is_built_in, is_collecting, is_function, resolve_collecting,
    resolve_function,
};
pub use sizes::size_bytes;
pub use split::match_each;
pub use subscripts::{array_element, array_slice, array_with_element, name_byte};

use std::any::Any;
use std::sync::Arc;

use kernel_base::context::Context;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Lease, Wait};
use kernel_sql_types::cast::Names;
use kernel_sql_types::size::check_size;
use kernel_sql_types::{DataType, Value};

/// How much a function's result may change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Volatility {
    /// Depends on the arguments alone.
    Immutable,
    /// The same within a statement.
    Stable,
    /// May differ at every call.
    #[default]
    Volatile,
}

/// What functions may know of their surroundings.
pub struct FnCtx<'a> {
    /// Functions of the engine downcast it to its catalogue.
    pub catalog: &'a dyn Names,
    /// The result type of the call. A polymorphic function cannot tell it from NULL arguments.
    pub ret: DataType,
    /// now() in microseconds since the epoch.
    pub wall_us: i64,
    /// Waiting for a change, where that is possible.
    pub wait: Option<&'a mut Wait>,
    /// Read leases, where there are any.
    pub lease: Option<&'a mut Lease>,
    pub clock: &'a mut kernel_base::clock::Clock,
    pub budget: &'a mut kernel_base::transaction::Budget,
    pub random: &'a mut kernel_base::random::Random,
    /// `set_config` replaces it.
    pub context: &'a mut Option<Arc<Context>>,
    /// The innermost SECURITY DEFINER function that is running, as the engine defines it.
    pub definer: Option<&'a dyn Any>,
    /// The caller is a function, a trigger or a DO block.
    pub is_nested: bool,
    /// The transaction runs at a gateway, and keeps its locks until it ends.
    pub takes_locks: bool,
}

impl FnCtx<'_> {
    /// None for work that no connection has requested.
    pub fn context(&self) -> Option<&Context> {
        self.context.as_deref()
    }
}

pub type Eval = fn(&[Value], &mut FnCtx<'_>) -> Result<Value>;

/// A function or operator chosen for its arguments' types.
#[derive(Clone, Debug)]
pub struct Function {
    pub name: &'static str,
    /// What the caller casts the arguments to (explicitly) before the call.
    pub args: Vec<DataType>,
    pub ret: DataType,
    /// NULL in, NULL out: `eval` is never called with a NULL.
    pub strict: bool,
    pub volatility: Volatility,
    pub eval: Eval,
}

impl Function {
    /// Calls the function with arguments already cast to `args`.
    #[inline]
    pub fn call(&self, args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
        if self.strict && args.iter().any(Value::is_null) {
            return Ok(Value::Null);
        }
        context.ret = self.ret;
        let made = (self.eval)(args, context)?;
        // Quotes, for one, double at each call: what a loop makes longer and longer has to end.
        match &made {
            Value::Text(text) | Value::Json(text) | Value::Jsonb(text) => check_size(text.len())?,
            Value::Bytea(bytes) => check_size(bytes.len())?,
            _ => {}
        }
        Ok(made)
    }
}

/// A value whose type the planner promised is another: a bug of the kernel, not of the request.
pub fn mismatch(args: &[Value]) -> Error {
    let types: Vec<&str> = args.iter().map(|arg| arg.data_type().name()).collect();
    Error::internal(format!(
        "a function was given values of other types: {}",
        types.join(", ")
    ))
}

/// Typed access to arguments that resolution has already cast.
pub trait Args {
    fn text(&self, at: usize) -> Result<&str>;
    fn bytes(&self, at: usize) -> Result<&[u8]>;
    fn int(&self, at: usize) -> Result<i64>;
    fn float(&self, at: usize) -> Result<f64>;
}

impl Args for [Value] {
    fn text(&self, at: usize) -> Result<&str> {
        self.get(at)
            .and_then(Value::as_str)
            .ok_or_else(|| mismatch(self))
    }

    fn bytes(&self, at: usize) -> Result<&[u8]> {
        match self.get(at) {
            Some(Value::Bytea(bytes)) => Ok(bytes),
            _ => Err(mismatch(self)),
        }
    }

    fn int(&self, at: usize) -> Result<i64> {
        self.get(at)
            .and_then(Value::as_int)
            .ok_or_else(|| mismatch(self))
    }

    fn float(&self, at: usize) -> Result<f64> {
        match self.get(at) {
            Some(Value::Float8(number)) => Ok(*number),
            _ => Err(mismatch(self)),
        }
    }
}
