//! Variables of a procedure: names to slots of the frame, block by block.

use std::collections::{BTreeMap, HashMap};

use super::code::Place;
use crate::DataType;
use crate::prepare::{self, Column, ParamScope};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::plpgsql::ast::{Fragment, Name};

/// Most slots of a frame.
const SLOTS_MAX: usize = 10_000;

/// What a slot holds.
#[derive(Clone, Debug)]
pub struct Slot {
    pub data_type: DataType,
    pub max_len: Option<u32>,
    pub not_null: Option<String>,
    pub assigned: bool,
    pub typing: Option<std::sync::Arc<super::code::Typing>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variable {
    Scalar(usize),
    Record(usize),
}

/// A record variable: the fields it has at this place of the text, and every field it ever had.
#[derive(Clone, Debug, Default)]
struct Record {
    name: String,
    shape: Vec<(String, usize)>,
    known: BTreeMap<String, Vec<usize>>,
    /// Of a declared row type: never another shape.
    fixed: bool,
    /// The slot of [`prepare::IS_ROW`], in a trigger function.
    is_row: Option<usize>,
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
    pub levels: Vec<Level>,
    /// Statements are compiled as they are reached, so records have the fields of the run.
    pub is_late: bool,
    /// How often a record has got other fields.
    pub reshaped: u64,
    /// Slots of the arguments as they are declared: $1, $2, ...
    pub positional: Vec<usize>,
    /// Where a column has a variable's name too, it is meant.
    pub columns_win: bool,
    /// A trigger must tell NULL from a row of NULLs.
    pub is_trigger: bool,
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
        if self.slots.len() >= SLOTS_MAX {
            return Err(Error::limit_exceeded(format!(
                "more than {SLOTS_MAX} variables in a procedure"
            )));
        }
        self.slots.push(Slot {
            data_type,
            max_len: None,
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

    pub fn declare_record(&mut self, name: &str) -> Result<usize> {
        self.records.push(Record {
            name: name.to_string(),
            ..Record::default()
        });
        let record = self.records.len() - 1;
        self.bind(name, Variable::Record(record), false)?;
        if self.is_trigger {
            self.track_null(record)?;
        }
        Ok(record)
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

    /// The fields a record takes from `columns`; their slots in the same order.
    pub fn shape(&mut self, record: usize, columns: &[Column]) -> Result<Vec<usize>> {
        if self.records[record].fixed {
            return Ok(self.records[record].shape.iter().map(|(_, s)| *s).collect());
        }
        let mut shape: Vec<(String, usize)> = Vec::with_capacity(columns.len());
        for column in columns {
            let slot = self.field(record, column)?;
            shape.push((column.name.clone(), slot));
        }
        let slots = shape.iter().map(|(_, s)| *s).collect();
        self.reshaped += u64::from(self.records[record].shape != shape);
        self.records[record].shape = shape;
        Ok(slots)
    }

    /// Where a value of type `from` goes in `slot`.
    pub fn place(&self, slot: usize, from: DataType) -> Place {
        let of = &self.slots[slot];
        Place {
            slot,
            convert: (from != of.data_type).then_some(of.data_type),
            max_len: of.max_len,
            not_null: of.not_null.clone(),
            typing: of.typing.clone(),
        }
    }

    /// Where the columns of a row go: into one record, or into a list of scalars.
    pub fn places(&mut self, targets: &[Variable], columns: &[Column]) -> Result<Vec<Place>> {
        let mut slots = Vec::with_capacity(targets.len());
        for target in targets {
            match *target {
                Variable::Scalar(slot) => slots.push(slot),
                Variable::Record(record) => slots = self.shape(record, columns)?,
            }
        }
        // What the row lacks becomes NULL; what it has too much is dropped.
        let from = |i: usize| columns.get(i).map_or(DataType::Unknown, |c| c.data_type);
        let places = slots.iter().enumerate();
        Ok(places.map(|(i, slot)| self.place(*slot, from(i))).collect())
    }

    pub fn fix(&mut self, record: usize) {
        self.records[record].fixed = true;
    }

    /// Gives a record its slot for [`prepare::IS_ROW`].
    pub fn track_null(&mut self, record: usize) -> Result<usize> {
        let slot = self.slot(DataType::Bool)?;
        self.records[record].is_row = Some(slot);
        Ok(slot)
    }

    pub fn is_row_slot(&self, record: usize) -> Option<usize> {
        self.records[record].is_row
    }

    fn field(&mut self, record: usize, column: &Column) -> Result<usize> {
        let known = self.records[record].known.get(&column.name);
        let mut slots = known.into_iter().flatten();
        if let Some(&slot) = slots.find(|s| self.slots[**s].data_type == column.data_type) {
            return Ok(slot);
        }
        if known.is_none() || self.is_late {
            let slot = self.slot(column.data_type)?;
            let known = self.records[record].known.entry(column.name.clone());
            known.or_default().push(slot);
            return Ok(slot);
        }
        let what = format!(
            "changing the type of field \"{}\" of record \"{}\"",
            column.name, self.records[record].name
        );
        Err(Error::unsupported(what).hint("use another record variable"))
    }

    /// Names of a record's fields as they are now.
    pub fn fields(&self, record: usize) -> Vec<String> {
        let shape = self.records[record].shape.iter();
        shape.map(|(name, _)| name.clone()).collect()
    }

    /// Slots of a record's fields as they are now.
    pub fn record_slots(&self, record: usize) -> Vec<usize> {
        self.records[record].shape.iter().map(|(_, s)| *s).collect()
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

    fn field_slot(&self, record: usize, field: &str) -> Option<usize> {
        self.records[record]
            .shape
            .iter()
            .find(|(n, _)| n == field)
            .map(|(_, s)| *s)
    }

    /// Looks up a variable: `v`, `$1`, `label.v`, `record.field`, `label.record.field`. The flag says that it is constant.
    pub fn resolve(&self, name: &Name) -> Option<(Variable, bool)> {
        let field = |(variable, constant): (Variable, bool), field: &str| match variable {
            Variable::Record(record) => self
                .field_slot(record, field)
                .map(|s| (Variable::Scalar(s), constant)),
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
        let slots = match variable {
            Variable::Scalar(slot) => vec![slot],
            Variable::Record(record) => self.record_slots(record),
        };
        for slot in slots {
            self.slots[slot].assigned = true;
            self.reshaped += u64::from(self.argument_fields.remove(&slot).is_some());
        }
        Ok(variable)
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
            types: self.slots.iter().map(|s| Some(s.data_type)).collect(),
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
                for (field, slot) in &self.records[record].shape {
                    let name = format!("{prefix}.{field}");
                    names.insert(name, prepare::Name::Slot(*slot));
                }
                if let Some(slot) = self.records[record].is_row {
                    let name = format!("{prefix}.{}", prepare::IS_ROW);
                    names.insert(name, prepare::Name::Slot(slot));
                }
                let slots = self.record_slots(record);
                names.insert(prefix, prepare::Name::Row(slots));
            }
        }
    }
}
