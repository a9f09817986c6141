//! Makes a vector of values, or of the fields of stored rows.

use std::sync::Arc;

use arrow_array::builder::BinaryViewBuilder;
use arrow_array::{ArrayRef, BooleanArray, Float64Array, Int64Array};
use arrow_buffer::{BooleanBuffer, NullBufferBuilder};
use bytes::Bytes;

use crate::vector::{Kind, Vector, value_bytes};
use kernel_base::error::Result;
use kernel_sql_types::codec::row::{self, Field};
use kernel_sql_types::codec::value::small_numeric;
use kernel_sql_types::compare::unpadded;
use kernel_sql_types::numeric::small::Small;
use kernel_sql_types::{DataType, Value};

/// Collects an array while all values are of one kind, and then a list of values.
#[derive(Default)]
pub struct Builder {
    rows: usize,
    bytes: usize,
    state: State,
}

#[derive(Default)]
enum State {
    #[default]
    Nulls,
    /// A float or a boolean is kept as its bits.
    Words(Kind, Vec<i64>, NullBufferBuilder),
    Strings(Kind, Box<BinaryViewBuilder>),
    Values(Vec<Value>),
}

impl Builder {
    /// About the memory of the values that have no fixed size.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn push(&mut self, value: Value) {
        let is_done = match &value {
            Value::Null => return self.push_null(),
            Value::Bool(truth) => self.push_word(Kind::Bool, (*truth).into()),
            Value::Int2(int) => self.push_word(Kind::Int2, (*int).into()),
            Value::Int4(int) => self.push_word(Kind::Int4, (*int).into()),
            Value::Int8(int) => self.push_word(Kind::Int8, *int),
            Value::Float8(number) => self.push_word(Kind::Float8, number.to_bits() as i64),
            Value::Numeric(number) => Small::of(number).is_some_and(|own| self.push_small(own)),
            Value::Date(days) => self.push_word(Kind::Date, (*days).into()),
            Value::Time(micros) => self.push_word(Kind::Time, *micros),
            Value::Timestamp(micros) => self.push_word(Kind::Timestamp, *micros),
            Value::Timestamptz(micros) => self.push_word(Kind::Timestamptz, *micros),
            Value::Text(text) => self.push_string(Kind::Text, text.as_bytes()),
            Value::Bpchar(text) => self.push_padded(text),
            Value::Bytea(bytes) => self.push_string(Kind::Bytea, bytes),
            _ => false,
        };
        if !is_done {
            self.push_other(value);
        }
    }

    /// Removes a field from the front of a stored row, and appends its value.
    #[inline]
    pub fn push_field(&mut self, rest: &mut &[u8], data_type: DataType) -> Result<()> {
        let start = *rest;
        let is_done = match (row::take_field(rest)?, data_type) {
            (Field::Int(int), _) => {
                Kind::of_integer_type(data_type).is_some_and(|kind| self.push_word(kind, int))
            }
            (Field::Varying(bytes), DataType::Text | DataType::Varchar) => {
                (bytes.is_ascii() || str::from_utf8(bytes).is_ok())
                    && self.push_string(Kind::Text, bytes)
            }
            (Field::Varying(bytes), DataType::Bpchar) => {
                str::from_utf8(bytes).is_ok_and(|text| self.push_padded(text))
            }
            (Field::Varying(bytes), DataType::Bytea) => self.push_string(Kind::Bytea, bytes),
            (Field::Varying(bytes), DataType::Numeric) => {
                small_numeric(bytes).is_some_and(|small| self.push_small(small))
            }
            _ => false,
        };
        if is_done {
            return Ok(());
        }
        self.push_decoded(&start[..start.len() - rest.len()], data_type)
    }

    fn push_decoded(&mut self, mut field: &[u8], data_type: DataType) -> Result<()> {
        static NO_BYTES: Bytes = Bytes::new();
        self.push(match data_type {
            // Byte strings share the memory that they are decoded from.
            DataType::Bytea | DataType::Array(_) | DataType::Record | DataType::Composite(_) => {
                let copy = Bytes::copy_from_slice(field);
                row::decode_column(&copy, &mut &copy[..], data_type)?
            }
            _ => row::decode_column(&NO_BYTES, &mut field, data_type)?,
        });
        Ok(())
    }

    pub fn push_null(&mut self) {
        self.rows += 1;
        match &mut self.state {
            State::Nulls => {}
            State::Words(_, words, nulls) => {
                words.push(0);
                nulls.append_null();
            }
            State::Strings(_, strings) => strings.append_null(),
            State::Values(values) => values.push(Value::Null),
        }
    }

    #[inline]
    fn push_small(&mut self, small: Small) -> bool {
        self.push_word(Kind::Decimal(small.scale), small.digits)
    }

    #[inline]
    fn push_padded(&mut self, text: &str) -> bool {
        let kind = Kind::Padded(text.chars().count() as u32);
        self.push_string(kind, unpadded(text).as_bytes())
    }

    /// False if the vector is of another kind.
    #[inline]
    fn push_word(&mut self, kind: Kind, word: i64) -> bool {
        match &mut self.state {
            State::Words(own, words, nulls) if *own == kind => {
                words.push(word);
                nulls.append_non_null();
                self.rows += 1;
                true
            }
            _ => self.begin(kind) && self.push_word(kind, word),
        }
    }

    /// False if the vector is of another kind.
    #[inline]
    pub fn push_string(&mut self, kind: Kind, bytes: &[u8]) -> bool {
        match &mut self.state {
            State::Strings(own, strings) if *own == kind => {
                strings.append_value(bytes);
                self.rows += 1;
                self.bytes += bytes.len();
                true
            }
            _ => self.begin(kind) && self.push_string(kind, bytes),
        }
    }

    /// Gives a kind to a vector that has only NULLs so far. False if it has other values.
    #[cold]
    fn begin(&mut self, kind: Kind) -> bool {
        if !matches!(self.state, State::Nulls) {
            return false;
        }
        self.state = if kind.is_bytes() {
            State::Strings(kind, Box::default())
        } else {
            State::Words(kind, Vec::new(), NullBufferBuilder::new(0))
        };
        (0..std::mem::take(&mut self.rows)).for_each(|_| self.push_null());
        true
    }

    fn push_other(&mut self, value: Value) {
        if !matches!(self.state, State::Values(_)) {
            let rows = self.rows;
            let earlier = std::mem::take(self).finish();
            let values: Vec<Value> = (0..rows).map(|row| earlier.get(row)).collect();
            (self.rows, self.bytes) = (rows, values.iter().map(value_bytes).sum());
            self.state = State::Values(values);
        }
        if let State::Values(values) = &mut self.state {
            self.rows += 1;
            self.bytes += value_bytes(&value);
            values.push(value);
        }
    }

    pub fn finish(self) -> Vector {
        match self.state {
            State::Nulls => Vector::Constant(Value::Null),
            State::Values(values) => Vector::Values(values.into()),
            State::Strings(kind, mut strings) => Vector::Array(kind, Arc::new(strings.finish())),
            State::Words(kind, mut words, mut nulls) => {
                let array: ArrayRef = match kind {
                    Kind::Bool => {
                        let bits = BooleanBuffer::collect_bool(words.len(), |at| words[at] != 0);
                        Arc::new(BooleanArray::new(bits, nulls.finish()))
                    }
                    Kind::Float8 => {
                        let numbers = words.iter().map(|word| f64::from_bits(*word as u64));
                        Arc::new(Float64Array::new(numbers.collect(), nulls.finish()))
                    }
                    _ => {
                        words.shrink_to_fit();
                        Arc::new(Int64Array::new(words.into(), nulls.finish()))
                    }
                };
                Vector::Array(kind, array)
            }
        }
    }
}

impl FromIterator<Value> for Vector {
    fn from_iter<I: IntoIterator<Item = Value>>(values: I) -> Self {
        let mut builder = Builder::default();
        values.into_iter().for_each(|value| builder.push(value));
        builder.finish()
    }
}
