//! How a subject file declares its functions, operators and aggregates.
//!
//! The file has a `static FUNCTIONS: &[Overload]`, which `registry.rs` lists. An operator is
//! an overload whose name is its symbol; with one argument it is a prefix operator.

use super::{Eval, Volatility};
use kernel_base::error::Result;
use kernel_sql_types::types::Polymorphic;
use kernel_sql_types::{DataType, Value};

/// Any type, whatever the other arguments are. A literal of unknown type becomes text.
pub const ANY: DataType = DataType::Any(Polymorphic::Independent);
/// These stand for one and the same element type in a signature.
pub const ANY_ELEMENT: DataType = DataType::Any(Polymorphic::Element);
pub const ANY_ARRAY: DataType = DataType::Any(Polymorphic::Array);
pub const ANY_ENUM: DataType = DataType::Any(Polymorphic::Enum);
/// Arguments of these two are cast to a common element type.
pub const ANY_COMPATIBLE: DataType = DataType::Any(Polymorphic::Compatible);
pub const ANY_COMPATIBLE_ARRAY: DataType = DataType::Any(Polymorphic::CompatibleArray);
pub const TEXT_ARRAY: DataType = DataType::Text.array_of();

/// Computes an aggregate from the arguments of all rows, one row after another, NULLs included.
/// An aggregate of no rows is NULL, and this is not called.
pub type Finish = fn(&[Value]) -> Result<Value>;

/// Adds the arguments of one row, none of them NULL, to an aggregate's state. The state is empty
/// at first.
pub type Step = fn(&mut Vec<Value>, &[Value]) -> Result<()>;

/// An aggregate. With a step, `finish` gets the state, also if there were no rows.
#[derive(Clone, Copy, Debug)]
pub struct Accumulator {
    pub step: Option<Step>,
    pub finish: Finish,
}

#[derive(Clone, Copy)]
pub enum Body {
    Scalar(Eval),
    Aggregate(Accumulator),
}

/// One signature of a built-in function.
#[derive(Clone, Copy)]
pub struct Overload {
    pub name: &'static str,
    pub args: &'static [DataType],
    pub ret: DataType,
    pub volatility: Volatility,
    /// A NULL argument makes the result NULL without a call.
    pub strict: bool,
    /// The last argument stands for one or more.
    pub variadic: bool,
    /// So many of the last arguments may be left out. The body gets only those that were given.
    pub optional: usize,
    pub body: Body,
}

/// A strict, immutable function.
pub const fn f(
    name: &'static str,
    args: &'static [DataType],
    ret: DataType,
    eval: Eval,
) -> Overload {
    Overload::new(name, args, ret, Body::Scalar(eval))
}

/// An aggregate that keeps its inputs until the group ends.
pub const fn collect(
    name: &'static str,
    args: &'static [DataType],
    ret: DataType,
    finish: Finish,
) -> Overload {
    Overload::new(
        name,
        args,
        ret,
        Body::Aggregate(Accumulator { step: None, finish }),
    )
}

/// An aggregate whose state has a fixed size.
pub const fn fold(
    name: &'static str,
    args: &'static [DataType],
    ret: DataType,
    step: Step,
    finish: Finish,
) -> Overload {
    let step = Some(step);
    Overload::new(
        name,
        args,
        ret,
        Body::Aggregate(Accumulator { step, finish }),
    )
}

impl Overload {
    const fn new(name: &'static str, args: &'static [DataType], ret: DataType, body: Body) -> Self {
        Self {
            name,
            args,
            ret,
            volatility: Volatility::Immutable,
            strict: true,
            variadic: false,
            optional: 0,
            body,
        }
    }

    /// The result depends on the session or the transaction.
    pub const fn stable(mut self) -> Self {
        self.volatility = Volatility::Stable;
        self
    }

    pub const fn volatile(mut self) -> Self {
        self.volatility = Volatility::Volatile;
        self
    }

    pub const fn accepts_null(mut self) -> Self {
        self.strict = false;
        self
    }

    pub const fn variadic(mut self) -> Self {
        self.variadic = true;
        self
    }

    pub const fn optional(mut self, count: usize) -> Self {
        self.optional = count;
        self
    }

    /// The declared types for a call with `count` arguments, if the overload takes so many.
    pub fn parameters(&self, count: usize) -> Option<Vec<DataType>> {
        let mut parameters = self.args.to_vec();
        if self.variadic && count > parameters.len() {
            parameters.resize(count, *self.args.last()?);
        }
        if count + self.optional >= parameters.len() {
            parameters.truncate(count);
        }
        (parameters.len() == count).then_some(parameters)
    }
}
