//! Regular expressions over a vector of texts, with one lookup of the pattern for all rows.

use kernel_base::error::Result;
use kernel_sql_columns::{Batch, Builder, Kind, Vector};
use kernel_sql_engine::exec::{ExecCtx, cost};
use kernel_sql_engine::functions::regex::Matcher;
use kernel_sql_engine::plan::Expr;
use kernel_sql_types::Value;

use super::evaluate::values;

/// None unless the expression is a match operator or `substring`, with a constant pattern.
pub fn search(expr: &Expr, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<Option<Vector>> {
    let Expr::Function { function, args } = expr else {
        return Ok(None);
    };
    let (
        name @ ("~" | "!~" | "~*" | "!~*" | "substring"),
        [text, Expr::Const(Value::Text(pattern))],
    ) = (function.name, &args[..])
    else {
        return Ok(None);
    };
    let texts = values(text, batch, ctx)?;
    let Some((Kind::Text, texts)) = texts.byte_strings() else {
        return Ok(None);
    };
    let is_substring = name == "substring";
    let is_negated = name.starts_with('!');
    let mut matcher = Matcher::new(pattern, name.ends_with('*'));
    let mut results = Builder::default();
    for bytes in texts {
        let Some(bytes) = bytes else {
            results.push_null();
            continue;
        };
        // The builder has checked the encoding.
        let text = str::from_utf8(bytes).unwrap_or_default();
        ctx.steps(1 + cost::of_search(text, pattern))?;
        if !is_substring {
            results.push(Value::Bool(matcher.is_match(text)? != is_negated));
        } else if let Some(part) = matcher.substring(text)? {
            results.push_string(Kind::Text, part.as_bytes());
        } else {
            results.push_null();
        }
    }
    Ok(Some(results.finish()))
}
