//! The operators `->` and `->>` on text that holds JSON, such as the rows of an event.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{AsArray, StringArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{ColumnarValue, ExprSchemable, Volatility, cast, create_udf};
use datafusion::sql::sqlparser::ast::BinaryOperator;
use serde_json::value::RawValue;

use super::textual::OPAQUE;
use crate::error::{SqlError, SqlState};

#[derive(Debug)]
pub struct JsonOperators;

impl ExprPlanner for JsonOperators {
    fn plan_binary_op(
        &self,
        expr: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        let (name, as_text) = match expr.op {
            BinaryOperator::Arrow => ("json_extract_path", false),
            BinaryOperator::LongArrow => ("json_extract_path_text", true),
            _ => return Ok(PlannerResult::Original(expr)),
        };
        let is_index = expr
            .right
            .get_type(schema)
            .is_ok_and(|own| own.is_integer());
        let result = if as_text { DataType::Utf8 } else { OPAQUE };
        let own_result = result.clone();
        let body = Arc::new(move |arguments: &[ColumnarValue]| {
            extract_all(arguments, is_index, as_text)?.cast_to(&own_result, None)
        });
        let function = create_udf(
            name,
            vec![DataType::Utf8; 2],
            result,
            Volatility::Immutable,
            body,
        );
        let arguments = [expr.left, expr.right].map(|side| cast(side, DataType::Utf8));
        Ok(PlannerResult::Planned(function.call(arguments.into())))
    }
}

fn extract_all(
    arguments: &[ColumnarValue],
    is_index: bool,
    as_text: bool,
) -> Result<ColumnarValue> {
    let arrays = ColumnarValue::values_to_arrays(arguments)?;
    let pairs = arrays[0]
        .as_string::<i32>()
        .iter()
        .zip(arrays[1].as_string::<i32>());
    let values = pairs.map(|pair| match pair {
        (Some(document), Some(key)) => extract(document, key, is_index, as_text),
        _ => Ok(None),
    });
    let values = values
        .collect::<Result<StringArray, _>>()
        .map_err(|error| {
            crate::error::external(SqlError::new(
                SqlState::INVALID_TEXT_REPRESENTATION,
                format!("invalid JSON: {error}"),
            ))
        })?;
    Ok(ColumnarValue::Array(Arc::new(values)))
}

/// Numbers keep all their digits. A negative index counts from the end of an array.
fn extract(
    document: &str,
    key: &str,
    is_index: bool,
    as_text: bool,
) -> serde_json::Result<Option<String>> {
    let found = match document.trim_start().chars().next() {
        Some('{') if !is_index => {
            serde_json::from_str::<HashMap<String, &RawValue>>(document)?.remove(key)
        }
        Some('[') if is_index => {
            let mut items = serde_json::from_str::<Vec<&RawValue>>(document)?.into_iter();
            key.parse().ok().and_then(|index: isize| match index {
                0.. => items.nth(index.unsigned_abs()),
                _ => items.nth_back(index.unsigned_abs() - 1),
            })
        }
        _ => serde_json::from_str::<&RawValue>(document).map(|_| None)?,
    };
    match found.map(RawValue::get) {
        Some(json) if as_text && (json.starts_with('"') || json == "null") => {
            serde_json::from_str(json)
        }
        json => Ok(json.map(str::to_owned)),
    }
}
