//! Built-in functions that return rows. A call can stand in FROM and in a select list.

use crate::exec::ExecCtx;
use crate::{DataType, Value};
use kernel_base::error::Result;

/// The rows of one call. The executor pulls them one by one and counts a step for each.
pub type Rows = Box<dyn Iterator<Item = Result<Vec<Value>>>>;

/// Names and types of result columns.
pub type Columns = Vec<(String, DataType)>;

/// One overload of a built-in function that returns rows.
#[derive(Clone, Debug)]
pub struct SetFunction {
    pub name: &'static str,
    /// The binder casts the arguments to these types.
    pub args: Vec<DataType>,
    /// A single column that has the function's name takes the alias of the call. Without columns
    /// the function returns `record`: the binder then fills in the call's column definition list.
    pub columns: Columns,
    /// A NULL argument gives no rows, and `rows` is not called.
    pub strict: bool,
    pub rows: fn(&SetFunction, &[Value], &mut ExecCtx<'_>) -> Result<Rows>,
}

impl PartialEq for SetFunction {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name && self.args == other.args && self.columns == other.columns
    }
}

/// Finds the overload of a name for these argument types, which may be `Unknown`.
pub type Resolver = fn(&[DataType]) -> Option<SetFunction>;

/// Each subject file lists its functions by name.
const SUBJECTS: &[&[(&str, Resolver)]] = &[
    super::json_rows::SETS,
    super::split_rows::SETS,
    super::unnest::SETS,
];

/// The resolver of the set-returning function with this name.
pub fn resolver(name: &str) -> Option<Resolver> {
    let system = crate::extensions::system().map_or(&[][..], |system| system.set_functions());
    let mut all = SUBJECTS.iter().chain(system).copied().flatten();
    all.find(|(known, _)| *known == name).map(|(_, f)| *f)
}
