//! Functions that edit and inspect vectors.

use std::collections::HashSet;

use kernel_base::error::{Error, Result};
use kernel_sql_types::text_search::{
    Entry, POSITION_MAX, Position, Vector, VectorBuilder, weight_of,
};
use kernel_sql_types::{DataType, Value, array};

use super::{items, stored};
use crate::FnCtx;

/// The entries of an argument. Each costs a step.
fn entries<'a>(
    args: &'a [Value],
    at: usize,
    context: &mut FnCtx<'_>,
) -> Result<impl Iterator<Item = Entry<'a>> + use<'a>> {
    let entries = Vector::new(stored(args, at)?).entries();
    context.budget.step(entries.len() as u64)?;
    Ok(entries)
}

/// Gives each entry of the first argument new positions, or drops it.
fn edit(
    args: &[Value],
    context: &mut FnCtx<'_>,
    change: &dyn Fn(Entry<'_>) -> Option<Vec<Position>>,
) -> Result<Value> {
    let mut builder = VectorBuilder::default();
    for entry in entries(args, 0, context)? {
        if let Some(positions) = change(entry) {
            *builder.entry(entry.lexeme)? = positions;
        }
    }
    builder.finish()
}

fn lexeme_set(value: &Value) -> HashSet<&[u8]> {
    items(value)
        .iter()
        .filter_map(Value::as_str)
        .map(str::as_bytes)
        .collect()
}

fn required<'a>(item: &'a Value, what: &str) -> Result<&'a str> {
    item.as_str().ok_or_else(|| {
        Error::new(
            sqlstate::NULL_VALUE_NOT_ALLOWED,
            format!("{what} array may not contain nulls"),
        )
    })
}

fn weight(value: &Value) -> Result<u8> {
    let letter = required(value, "weight")?;
    letter.chars().next().and_then(weight_of).ok_or_else(|| {
        Error::invalid_parameter(format!("unrecognized weight: \"{letter}\""))
            .hint("use A, B, C or D")
    })
}

pub(super) fn length(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Int4(
        Vector::new(stored(args, 0)?).entries().len() as i32
    ))
}

pub(super) fn strip(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    edit(args, context, &|_| Some(Vec::new()))
}

pub(super) fn set_weight(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let (weight, only) = (weight(&args[1])?, args.get(2).map(lexeme_set));
    edit(args, context, &|entry| {
        let applies = only.as_ref().is_none_or(|only| only.contains(entry.lexeme));
        let changed = |own| {
            if applies {
                Position { weight, ..own }
            } else {
                own
            }
        };
        Some(entry.positions().map(changed).collect())
    })
}

pub(super) fn delete(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let deleted = lexeme_set(&args[1]);
    edit(args, context, &|entry| {
        (!deleted.contains(entry.lexeme)).then(|| entry.positions().collect())
    })
}

pub(super) fn filter(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let weights = items(&args[1])
        .iter()
        .map(weight)
        .collect::<Result<HashSet<u8>>>()?;
    edit(args, context, &|entry| {
        let left: Vec<_> = entry
            .positions()
            .filter(|own| weights.contains(&own.weight))
            .collect();
        (!left.is_empty()).then_some(left)
    })
}

/// The positions of the second vector follow the last one of the first.
pub(super) fn concatenate(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let (mut builder, mut offset) = (VectorBuilder::default(), 0);
    for entry in entries(args, 0, context)? {
        builder.entry(entry.lexeme)?.extend(entry.positions());
        offset = entry.positions().fold(offset, |last, own| own.at.max(last));
    }
    for entry in entries(args, 1, context)? {
        let positions = builder.entry(entry.lexeme)?;
        for own in entry.positions() {
            if positions.last().is_none_or(|last| last.at < POSITION_MAX) {
                positions.push(Position::new((offset + own.at).into(), own.weight));
            }
        }
    }
    builder.finish()
}

pub(super) fn to_array(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let lexemes = entries(args, 0, context)?.map(|entry| Value::text(entry.text()));
    array::value(DataType::Text, lexemes.collect())
}

pub(super) fn from_array(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let mut builder = VectorBuilder::default();
    for item in items(&args[0]) {
        context.budget.step(1)?;
        let lexeme = required(item, "lexeme")?;
        if lexeme.is_empty() {
            let message = "lexeme array may not contain empty strings";
            return Err(Error::new(sqlstate::ZERO_LENGTH_CHARACTER_STRING, message));
        }
        builder.entry(lexeme)?;
    }
    builder.finish()
}

/// The rows of `unnest(tsvector)`: each lexeme with its positions and their weights.
pub fn unnest(args: &[Value]) -> Result<impl Iterator<Item = Result<Vec<Value>>> + use<>> {
    let (count, vector) = (
        Vector::new(stored(args, 0)?).entries().len(),
        args[0].clone(),
    );
    Ok((0..count).map(move |index| {
        let entry = Vector::new(vector.as_packed().unwrap_or_default()).entry(index);
        let column = |element, item: fn(Position) -> Value| {
            if entry.is_stripped() {
                return Ok(Value::Null);
            }
            array::value(element, entry.positions().map(item).collect())
        };
        Ok(vec![
            Value::text(entry.text()),
            column(DataType::Int2, |own| Value::Int2(own.at.cast_signed()))?,
            column(DataType::Text, |own| Value::text(own.letter().to_string()))?,
        ])
    }))
}
