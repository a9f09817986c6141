//! Variables of a procedure: names to slots of the frame, block by block.

mod records;

use std::collections::HashMap;

use super::assignments::{Assignments, UNASSIGNED, shape_of};
use super::code::Place;
use super::field::FullType;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::prepare::{self, ParamScope, RowFields};
use kernel_sql_syntax::plpgsql::ast::{Fragment, Name};
use kernel_sql_types::{DataType, Value};
use records::Record;
pub use records::Spread;

/// Most slots of a frame.
pub const SLOTS_MAX: usize = 10_000;

/// What a slot holds.
#[derive(Clone, Debug)]
pub struct Slot {
    pub of: FullType,
    pub is_field: bool,
    /// The mark of the row variable whose field it is.
    pub row_mark: Option<usize>,
    pub not_null: Option<String>,
    pub assigned: bool,
    pub typing: Option<std::sync::Arc<super::code::Typing>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variable {
    Scalar(usize),
    Record(usize),
}

#[derive(Clone, Debug, Default)]
pub struct Level {
    label: Option<String>,
    names: Vec<(String, Variable, bool)>,
}

#[derive(Clone, Debug, Default)]
pub struct Scopes {
    pub slots: Vec<Slot>,
    records: Vec<Record>,
    pub assignments: Assignments,
    /// By the slot of a composite variable.
    pub spreads: HashMap<usize, Spread>,
    pub levels: Vec<Level>,
    /// Statements are compiled as they are reached, so records have the fields of the run.
    pub is_late: bool,
    /// How often names have changed their meaning, other than by an assignment to a record.
    pub renamed: u64,
    /// Slots of the arguments as they are declared: $1, $2, ...
    pub positional: Vec<usize>,
    /// Where a column has a variable's name too, it is meant.
    pub columns_win: bool,
    /// The transition tables of a trigger, which EXECUTE sees too.
    pub tables: HashMap<String, prepare::Name>,
    /// By the slot of an argument of type `record`: the names and slots of copies of its fields.
    pub argument_fields: HashMap<usize, Vec<(String, usize)>>,
    /// By the slot of their variable.
    pub bound_cursors: HashMap<usize, DeclaredCursor>,
}

/// A cursor whose declaration has its query.
#[derive(Clone, Debug)]
pub struct DeclaredCursor {
    /// Their names and slots.
    pub parameters: Vec<(String, usize)>,
    pub query: Fragment,
    /// The names that the query sees.
    pub levels: Vec<Level>,
    pub scrolls: bool,
}

impl Scopes {
    pub fn push(&mut self, label: Option<String>) {
        self.levels.push(Level {
            label,
            names: Vec::new(),
        });
    }

    pub fn pop(&mut self) {
        self.levels.pop();
    }

    pub fn depth(&self) -> usize {
        self.levels.len()
    }

    pub fn truncate(&mut self, depth: usize) {
        self.levels.truncate(depth);
    }

    /// A slot without a name.
    pub fn slot(&mut self, data_type: DataType) -> Result<usize> {
        self.typed_slot(FullType::plain(data_type))
    }

    pub fn typed_slot(&mut self, of: FullType) -> Result<usize> {
        if self.slots.len() >= SLOTS_MAX {
            return Err(Error::limit_exceeded(format!(
                "more than {SLOTS_MAX} variables in a procedure"
            )));
        }
        self.slots.push(Slot {
            of,
            is_field: false,
            row_mark: None,
            not_null: None,
            assigned: false,
            typing: None,
        });
        Ok(self.slots.len() - 1)
    }

    /// Declares a scalar variable in the innermost level.
    pub fn declare(&mut self, name: &str, data_type: DataType, constant: bool) -> Result<usize> {
        let slot = self.slot(data_type)?;
        self.bind(name, Variable::Scalar(slot), constant)?;
        Ok(slot)
    }

    /// Gives `variable` a name in the innermost level.
    pub fn bind(&mut self, name: &str, variable: Variable, constant: bool) -> Result<()> {
        let Some(level) = self.levels.last_mut() else {
            return Err(Error::internal("variable outside of a block"));
        };
        if level.names.iter().any(|(n, _, _)| n == name) {
            return Err(Error::syntax(format!(
                "duplicate declaration of \"{name}\""
            )));
        }
        level.names.push((name.to_string(), variable, constant));
        Ok(())
    }

    /// Where a value of type `from` goes in `slot`.
    pub fn place(&self, slot: usize, from: DataType) -> Place {
        let variable = &self.slots[slot];
        Place {
            slot,
            convert: (from != variable.of.base).then_some(variable.of.base),
            max_len: variable.of.modifier,
            not_null: variable.not_null.clone(),
            typing: variable.typing.clone(),
        }
    }

    fn find(&self, label: Option<&str>, name: &str) -> Option<(Variable, bool)> {
        let levels = self.levels.iter().rev();
        levels
            .filter(|l| label.is_none() || l.label.as_deref() == label)
            .find_map(|l| {
                let found = l.names.iter().find(|(n, _, _)| n == name);
                found.map(|(_, variable, constant)| (*variable, *constant))
            })
    }

    /// Looks up a variable: `v`, `$1`, `label.v`, `record.field`, `label.record.field`. The flag says that it is constant.
    pub fn resolve(&self, name: &Name) -> Option<(Variable, bool)> {
        let field = |(variable, constant): (Variable, bool), field: &str| match variable {
            Variable::Record(record) => {
                let found = self.shape(record).iter().find(|(name, _)| name == field);
                found.map(|(_, slot)| (Variable::Scalar(*slot), constant))
            }
            Variable::Scalar(_) => None,
        };
        match name.as_slice() {
            [name] => self.find(None, name).or_else(|| {
                let number: usize = name.strip_prefix('$')?.parse().ok()?;
                let slot = self.positional.get(number.checked_sub(1)?)?;
                Some((Variable::Scalar(*slot), false))
            }),
            [a, b] => {
                let as_field = self.find(None, a).and_then(|found| field(found, b));
                as_field.or_else(|| self.find(Some(a), b))
            }
            [label, record, f] => self
                .find(Some(label), record)
                .and_then(|found| field(found, f)),
            _ => None,
        }
    }

    /// The variable to assign to; marks its slots.
    pub fn target(&mut self, name: &Name) -> Result<Variable> {
        let shown = name.join(".");
        let (variable, constant) = self
            .resolve(name)
            .ok_or_else(|| Error::syntax(format!("\"{shown}\" is not a known variable")))?;
        if constant {
            return Err(Error::new(
                sqlstate::ERROR_IN_ASSIGNMENT,
                format!("variable \"{shown}\" is declared CONSTANT"),
            ));
        }
        for slot in self.assigned_slots(variable) {
            self.slots[slot].assigned = true;
            self.renamed += u64::from(self.argument_fields.remove(&slot).is_some());
        }
        Ok(variable)
    }

    /// The slots whose types an assignment to the variable keeps.
    pub fn assigned_slots(&self, variable: Variable) -> Vec<usize> {
        match variable {
            Variable::Scalar(slot) => vec![slot],
            Variable::Record(record) if self.is_row(record) => self.record_slots(record),
            Variable::Record(_) => Vec::new(),
        }
    }

    /// Gives each record the shape that it has in the frame of a running call. Returns their number.
    pub fn follow(&mut self, frame: &[Value]) -> usize {
        self.assignments = Assignments::default();
        for record in 0..self.records.len() {
            let shape = self.shape_in(record, frame);
            self.assignments.assign(record, shape);
        }
        self.records.len()
    }

    pub fn shape_in(&self, record: usize, frame: &[Value]) -> usize {
        frame.get(self.mark(record)).map_or(UNASSIGNED, shape_of)
    }

    /// The names a statement at this place can use.
    pub fn params(&self) -> ParamScope {
        let mut names = self.tables.clone();
        for level in &self.levels {
            for (name, variable, _) in &level.names {
                let qualified = level.label.as_ref().map(|label| format!("{label}.{name}"));
                for prefix in [Some(name.clone()), qualified].into_iter().flatten() {
                    self.insert_names(&mut names, prefix, *variable);
                }
            }
        }
        ParamScope {
            types: self.slots.iter().map(|s| Some(s.of.base)).collect(),
            names,
            positional: self.positional.clone(),
            columns_win: self.columns_win,
        }
    }

    fn insert_names(
        &self,
        names: &mut HashMap<String, prepare::Name>,
        prefix: String,
        variable: Variable,
    ) {
        // An inner variable hides a record or a label of the same name, with all its fields.
        let is_label = |level: &Level| level.label.as_ref() == Some(&prefix);
        if names.contains_key(&prefix) || self.levels.iter().any(is_label) {
            let fields = format!("{prefix}.");
            names.retain(|n, _| !n.starts_with(&fields));
        }
        match variable {
            Variable::Scalar(slot) => {
                for (field, copy) in self.argument_fields.get(&slot).into_iter().flatten() {
                    names.insert(format!("{prefix}.{field}"), prepare::Name::Slot(*copy));
                }
                names.insert(prefix, prepare::Name::Slot(slot));
            }
            Variable::Record(record) => {
                // The first of two fields with one name is meant.
                for (field, slot) in self.shape(record).iter().rev() {
                    let name = format!("{prefix}.{field}");
                    names.insert(name, prepare::Name::Slot(*slot));
                }
                let slots = self.shape(record).iter().map(|(_, at)| &self.slots[*at]);
                let row = RowFields {
                    modifiers: slots.map(|slot| slot.of.modifier).collect(),
                    fields: self.shape(record).clone(),
                    mark: self.is_row(record).then(|| self.mark(record)),
                    row_type: self.row_type(record),
                };
                names.insert(prefix, prepare::Name::Row(row));
            }
        }
    }
}
