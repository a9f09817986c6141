//! The arguments of a question. The kernel parses times, intervals and subjects, so that they mean
//! the same there and here.

use std::collections::HashMap;

use anyhow::{Result, bail, ensure};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::prelude::Expr;
use datafusion::sql::sqlparser::ast::Value;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Row};

use super::catalog::Question;
use crate::archive::columns::{DAY, time};
use crate::archive::sql;
use crate::error::{SqlError, SqlState};

/// 1,000 years. Its negation stands for `-infinity`, and it for `infinity` and an endless window.
pub const FOREVER: i64 = 365_250 * DAY;
const DEPTH_DEFAULT: i32 = 64;

/// The value of a parameter that a call leaves out. None if it is required.
pub fn default_of(parameter: &str) -> Option<Value> {
    Some(Value::SingleQuotedString(match parameter {
        "within" => return Some(Value::Null),
        "since" | "after" => "-infinity".into(),
        "until" => "infinity".into(),
        "top" => "10".into(),
        "max_depth" => DEPTH_DEFAULT.to_string(),
        "key_part" => "{}".into(),
        _ => return None,
    }))
}

pub fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

/// Times and intervals are in microseconds.
#[derive(Clone)]
pub struct Arguments {
    /// Also the parameters `after` and `moment`, and the start of `day`.
    pub since: i64,
    pub within: Option<i64>,
    pub max_depth: i32,
    /// What `$name` means in the SQL files.
    pub values: HashMap<&'static str, ScalarValue>,
}

impl Arguments {
    pub async fn parse(question: &Question, given: &[Expr], caller: &Client) -> Result<Self> {
        let now = chrono::Utc::now().timestamp_micros();
        let mut parsed = Self {
            since: -FOREVER,
            within: None,
            max_depth: DEPTH_DEFAULT,
            values: [("until", time(FOREVER)), ("now", time(now))].into(),
        };
        for (&name, expr) in question.parameters.iter().zip(given) {
            let argument = format!("the argument {name} of provenance.{}", question.name);
            let Expr::Literal(value, _) = expr else {
                bail!(SqlError::new(
                    SqlState::FEATURE_NOT_SUPPORTED,
                    argument + " must be a constant"
                ));
            };
            match (value.cast_to(&DataType::Utf8)?, name) {
                (ScalarValue::Utf8(Some(text)), _) => parsed.set(name, text, caller).await?,
                (_, "within") => {}
                _ => bail!(SqlError::new(
                    SqlState::NULL_VALUE_NOT_ALLOWED,
                    argument + " is NULL"
                )),
            }
        }
        parsed.values.insert("since", time(parsed.since));
        Ok(parsed)
    }

    async fn set(&mut self, name: &'static str, text: String, caller: &Client) -> Result<()> {
        match name {
            "since" | "after" | "moment" => self.since = parse_time(caller, &text).await?,
            "until" | "silent_since" => self.put(name, time(parse_time(caller, &text).await?)),
            "day" => {
                let bounds = ask(caller, sql!("questions/kernel/day"), &text).await?;
                self.since = bounds.try_get(0)?;
                self.put("until", time(bounds.try_get(1)?));
            }
            "within" => {
                let window = ask(caller, sql!("questions/kernel/interval"), &text)
                    .await?
                    .try_get(0)?;
                let wrong = invalid(format!(
                    "the window must be from 0 to 1000 years, not {text}"
                ));
                ensure!((0..=FOREVER).contains(&window), wrong);
                self.within = Some(window);
            }
            "max_depth" => {
                let depth = text.parse().ok().filter(|depth| (1..=1000).contains(depth));
                self.max_depth = depth.ok_or(invalid("the depth must be from 1 to 1000"))?;
            }
            "top" => {
                let top = text.parse::<i32>().ok().filter(|top| *top >= 0);
                self.put(
                    name,
                    i64::from(top.ok_or(invalid("top must be from 0 to 2147483647"))?),
                );
            }
            "node" | "subject" | "origin" | "destination" => {
                let node: String = ask(caller, sql!("questions/kernel/node"), &text)
                    .await?
                    .try_get(0)?;
                self.put(if name == "destination" { name } else { "node" }, node);
            }
            _ => self.put(name, text),
        }
        Ok(())
    }

    pub fn put(&mut self, name: &'static str, value: impl Into<ScalarValue>) {
        self.values.insert(name, value.into());
    }

    pub fn text(&self, name: &str) -> &str {
        self.values[name].try_as_str().flatten().unwrap_or_default()
    }
}

async fn ask(caller: &Client, query: &str, text: &str) -> Result<Row> {
    Ok(caller
        .query_typed_one(query, &[(&text, Type::TEXT)])
        .await?)
}

async fn parse_time(caller: &Client, text: &str) -> Result<i64> {
    Ok(match text {
        "-infinity" => -FOREVER,
        "infinity" => FOREVER,
        _ => ask(caller, sql!("questions/kernel/time"), text)
            .await?
            .try_get(0)?,
    })
}
