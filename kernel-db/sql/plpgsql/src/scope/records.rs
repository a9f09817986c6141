//! Variables whose fields have slots of their own: those of type `record`, and rows of tables.
//!
//! Each has one more slot, its **mark**, which is NULL while the variable is. A row's mark is true
//! otherwise, and a record's is the number of its shape.

use super::{Scopes, Variable};
use crate::assignments::UNASSIGNED;
use crate::code::{Place, RowTarget};
use crate::field::{Field, FullType};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType;

/// The names and the slots of fields.
pub type Shape = Vec<(String, usize)>;

#[derive(Clone, Debug)]
pub(super) struct Record {
    name: String,
    mark: usize,
    /// A row has one. A record has an empty one for `UNASSIGNED`, and one for each list of fields.
    shapes: Vec<Shape>,
    is_row: bool,
    /// The id of a row's composite type. A system table has none.
    row_type: Option<u32>,
}

/// How a composite variable takes a row.
#[derive(Clone, Debug)]
pub struct Spread {
    /// They stay empty, and only give each field its type.
    pub fields: Vec<usize>,
    pub variable: Place,
    pub empty: kernel_sql_types::record::Record,
}

impl Scopes {
    pub fn declare_record(&mut self, name: &str) -> Result<usize> {
        let record = self.records.len();
        let mark = self.slot(DataType::Int4)?;
        self.records.push(Record {
            name: name.trim_start_matches('\0').to_string(),
            mark,
            shapes: vec![Vec::new()],
            is_row: false,
            row_type: None,
        });
        self.assignments.assign(record, UNASSIGNED);
        self.bind(name, Variable::Record(record), false)?;
        Ok(record)
    }

    pub fn declare_row(
        &mut self,
        name: &str,
        shape: Shape,
        row_type: Option<u32>,
    ) -> Result<usize> {
        let record = self.records.len();
        let mark = self.slot(DataType::Bool)?;
        for (_, slot) in &shape {
            self.slots[*slot].row_mark = Some(mark);
        }
        self.records.push(Record {
            name: name.to_string(),
            mark,
            shapes: vec![shape],
            is_row: true,
            row_type,
        });
        self.bind(name, Variable::Record(record), false)?;
        Ok(record)
    }

    pub fn field_slot(&mut self, of: FullType) -> Result<usize> {
        let slot = self.typed_slot(of)?;
        self.slots[slot].is_field = true;
        Ok(slot)
    }

    /// New slots for the fields of a row.
    pub fn row_shape(&mut self, fields: &[Field]) -> Result<Shape> {
        let slot = |field: &Field| Ok((field.name.clone(), self.field_slot(field.of)?));
        fields.iter().map(slot).collect()
    }

    /// The number of the record's shape with these fields. Shapes share the slots of equal fields.
    fn shape_with(&mut self, record: usize, fields: &[Field]) -> Result<usize> {
        let mut shape = Shape::with_capacity(fields.len());
        for field in fields {
            let mut known = self.records[record].shapes.iter().flatten();
            let known = known.find(|(name, slot)| {
                *name == field.name
                    && self.slots[*slot].of == field.of
                    && shape.iter().all(|(_, taken)| taken != slot)
            });
            let slot = match known {
                Some((_, slot)) => *slot,
                None => self.field_slot(field.of)?,
            };
            shape.push((field.name.clone(), slot));
        }
        let shapes = &mut self.records[record].shapes;
        if let Some(number) = shapes.iter().position(|known| *known == shape) {
            return Ok(number);
        }
        shapes.push(shape);
        Ok(shapes.len() - 1)
    }

    /// The fields that a variable has at this point.
    pub fn shape(&self, record: usize) -> &Shape {
        &self.records[record].shapes[self.assignments.latest_shape(record)]
    }

    pub fn fields(&self, record: usize) -> Vec<Field> {
        let field = |(name, slot): &(String, usize)| Field {
            name: name.clone(),
            of: self.slots[*slot].of,
        };
        self.shape(record).iter().map(field).collect()
    }

    pub fn record_slots(&self, record: usize) -> Vec<usize> {
        self.shape(record).iter().map(|(_, slot)| *slot).collect()
    }

    pub fn record_name(&self, record: usize) -> &str {
        &self.records[record].name
    }

    pub fn mark(&self, record: usize) -> usize {
        self.records[record].mark
    }

    pub fn is_row(&self, record: usize) -> bool {
        self.records[record].is_row
    }

    pub fn row_type(&self, record: usize) -> Option<u32> {
        self.records[record].row_type
    }

    /// The variables of type `record` that a piece of SQL may name. A column of the same name counts too.
    pub fn records_named_in(&self, text: &str) -> Vec<usize> {
        let mut records = Vec::new();
        for level in &self.levels {
            for (name, variable, _) in &level.names {
                if let Variable::Record(record) = *variable
                    && !self.is_row(record)
                    && has_word(text, name)
                {
                    records.push(record);
                }
            }
        }
        records
    }

    /// Where the columns of a row go. Columns that `columns` lacks are converted by their values.
    pub fn places(&mut self, targets: &[Variable], columns: &[Field]) -> Result<RowTarget> {
        match *targets {
            [Variable::Record(record)] if self.is_row(record) => Ok(RowTarget::Row {
                fields: self.field_places(&self.record_slots(record), columns),
                mark: self.mark(record),
            }),
            [Variable::Record(record)] => {
                let shape = self.shape_with(record, columns)?;
                let fields = self.records[record].shapes[shape].iter();
                Ok(RowTarget::Record {
                    slots: fields.map(|(_, slot)| *slot).collect(),
                    mark: self.mark(record),
                    shape,
                })
            }
            [Variable::Scalar(slot)] if self.spreads.contains_key(&slot) => {
                let spread = &self.spreads[&slot];
                Ok(RowTarget::Composite {
                    fields: self.field_places(&spread.fields, columns),
                    variable: spread.variable.clone(),
                    empty: spread.empty.clone(),
                })
            }
            _ => self.list(targets, columns),
        }
    }

    /// As `places`, where each variable takes one column.
    pub fn list(&self, targets: &[Variable], columns: &[Field]) -> Result<RowTarget> {
        let place = |(index, target): (usize, &Variable)| match target {
            Variable::Scalar(slot) => Ok(self.place(*slot, column_type(columns, index).base)),
            Variable::Record(_) => Err(Error::internal("a record in a list of variables")),
        };
        let places: Result<_> = targets.iter().enumerate().map(place).collect();
        places.map(RowTarget::List)
    }

    fn field_places(&self, slots: &[usize], columns: &[Field]) -> Vec<Place> {
        let place = |(index, slot): (usize, &usize)| {
            let from = column_type(columns, index);
            if from == self.slots[*slot].of {
                Place::plain(*slot)
            } else {
                self.place(*slot, from.base)
            }
        };
        slots.iter().enumerate().map(place).collect()
    }
}

fn column_type(columns: &[Field], index: usize) -> FullType {
    let column = columns.get(index);
    column.map_or(FullType::plain(DataType::Unknown), |column| column.of)
}

fn has_word(text: &str, word: &str) -> bool {
    let text = text.to_lowercase();
    let word = word.to_lowercase().replace('"', "\"\"");
    let is_letter = |c: char| c.is_alphanumeric() || c == '_';
    text.match_indices(&word).any(|(at, _)| {
        !text[..at].ends_with(is_letter) && !text[at + word.len()..].starts_with(is_letter)
    })
}
