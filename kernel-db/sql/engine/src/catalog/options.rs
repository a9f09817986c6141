//! The options of CREATE FUNCTION other than its language and strictness.

use serde::{Deserialize, Serialize};

use crate::functions::Volatility;

/// Only `volatility`, `security_definer`, `variadic`, `is_trigger`, `is_procedure` and `is_recorded`
/// change how a function is called. The rest is kept for `pg_proc` and `pg_get_functiondef`. A
/// function stored without options has the defaults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct FunctionOptions {
    pub volatility: Volatility,
    pub parallel: Parallel,
    /// Inside the function, `current_user` is its owner.
    pub security_definer: bool,
    /// The name of the user without a role who created the function, if that was recorded.
    pub owner: Option<String>,
    pub cost: Option<f64>,
    pub rows: Option<f64>,
    /// SET clauses as SQL text: `search_path TO 'public'`.
    pub settings: Vec<String>,
    /// The last input parameter is VARIADIC.
    pub variadic: bool,
    /// RETURNS trigger. Its `Returns` is that of a void function.
    pub is_trigger: bool,
    /// Only CALL runs it. Its `Returns` is that of a function with the same arguments.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_procedure: bool,
    /// Its outermost calls are recorded for replay.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_recorded: bool,
    /// Its body was written as `RETURN expression`, so its literals are fixed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_fixed_body: bool,
    /// A built-in function had its name when it was created. Any other function comes before a
    /// built-in one with its signature, because stored definitions may mean it by that name.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub follows_built_in: bool,
    /// Set for CREATE AGGREGATE. The function then has no body.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aggregate: Option<UserAggregate>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct UserAggregate {
    pub step: Support,
    pub finish: Option<Support>,
    pub state: crate::DataType,
    pub initial: Option<String>,
}

/// A function that an aggregate calls.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Support {
    Stored(u32),
    BuiltIn(String),
}

/// The PARALLEL option.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Parallel {
    #[default]
    Unsafe,
    Restricted,
    Safe,
}

const DEFAULT_COST: f64 = 100.0;
const DEFAULT_ROWS: f64 = 1000.0;

impl FunctionOptions {
    /// `pg_proc.provolatile`.
    pub fn volatility_code(&self) -> &'static str {
        match self.volatility {
            Volatility::Immutable => "i",
            Volatility::Stable => "s",
            Volatility::Volatile => "v",
        }
    }

    /// `pg_proc.proparallel`.
    pub fn parallel_code(&self) -> &'static str {
        match self.parallel {
            Parallel::Unsafe => "u",
            Parallel::Restricted => "r",
            Parallel::Safe => "s",
        }
    }

    /// `pg_proc.procost`.
    pub fn cost(&self) -> f64 {
        self.cost.unwrap_or(DEFAULT_COST)
    }

    /// `pg_proc.prorows` of a function that returns a set.
    pub fn rows(&self) -> f64 {
        self.rows.unwrap_or(DEFAULT_ROWS)
    }

    /// The lines that `pg_get_functiondef` prints between the language and the body.
    pub fn definition(&self, strict: bool) -> String {
        let (cost, rows) = (self.cost(), self.rows());
        let clauses = [
            (self.volatility == Volatility::Immutable, " IMMUTABLE"),
            (self.volatility == Volatility::Stable, " STABLE"),
            (self.parallel == Parallel::Safe, " PARALLEL SAFE"),
            (
                self.parallel == Parallel::Restricted,
                " PARALLEL RESTRICTED",
            ),
            (strict, " STRICT"),
            (self.security_definer, " SECURITY DEFINER"),
            (cost != DEFAULT_COST, &format!(" COST {cost}")),
            (rows != DEFAULT_ROWS, &format!(" ROWS {rows}")),
        ];
        let given = clauses.iter().filter(|(given, _)| *given);
        let mut lines: String = given.map(|(_, clause)| *clause).collect();
        if !lines.is_empty() {
            lines.push('\n');
        }
        lines.extend(self.settings.iter().map(|s| format!(" SET {s}\n")));
        lines
    }
}
