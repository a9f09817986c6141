//! The names that stand for parameters while a statement of a procedure is bound.

use std::collections::HashMap;

use crate::DataType;
use crate::catalog::FunctionDef;

/// A variable whose fields have slots of their own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowFields {
    /// Their names and slots; none if nothing was assigned to a record yet.
    pub fields: Vec<(String, usize)>,
    /// One for each field.
    pub modifiers: Vec<Option<u32>>,
    /// The slot of a boolean. Unless it is true, the variable is NULL.
    pub mark: Option<usize>,
    /// The id of the composite type that it was declared with.
    pub row_type: Option<u32>,
}

/// What a procedure's name stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Name {
    /// A scalar's slot.
    Slot(usize),
    Row(RowFields),
    /// A transition table: its id in `Source::Working`, and the table of its trigger.
    Transition(usize, u32),
}

/// Names that stand for parameters: the variables of a procedure.
#[derive(Clone, Debug, Default)]
pub struct ParamScope {
    /// Type of each slot; none if it is to be inferred from its use.
    pub types: Vec<Option<DataType>>,
    /// Lower-case name, or `label.name` / `record.field`, to what it means.
    pub names: HashMap<String, Name>,
    /// `$n` means slot `positional[n - 1]`.
    pub positional: Vec<usize>,
    /// A column of the same name is meant, as in LANGUAGE sql; otherwise that is an error, as in plpgsql.
    pub columns_win: bool,
}

impl ParamScope {
    /// What the body of a function with LANGUAGE sql can name.
    pub fn of_arguments(def: &FunctionDef) -> Self {
        let mut scope = Self {
            types: Vec::new(),
            names: HashMap::new(),
            positional: Vec::new(),
            columns_win: true,
        };
        for arg in def.inputs() {
            let slot = scope.types.len();
            scope.types.push(Some(arg.data_type));
            scope.positional.push(slot);
            if !arg.name.is_empty() {
                scope.names.insert(arg.name.clone(), Name::Slot(slot));
                scope
                    .names
                    .insert(format!("{}.{}", def.name, arg.name), Name::Slot(slot));
            }
        }
        scope
    }

    /// `$1`, `$2`, ... only.
    pub fn positional(types: &[Option<DataType>]) -> Self {
        Self {
            types: types.to_vec(),
            names: HashMap::new(),
            positional: (0..types.len()).collect(),
            columns_win: false,
        }
    }
}
