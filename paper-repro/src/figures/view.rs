//! What a figure shows, and the rule that turns its checks into a verdict.

pub use bench::plot::{number, ranged, rounded};

use super::data::{highest, lowest};
use crate::plot::Panel;
use crate::record::Spread;

/// Where the paper says "slightly", "match", "fill" or "almost", this share of the value counts.
pub const NEARLY: f64 = 0.8;

#[derive(Default)]
pub struct View {
    /// The result in words. `None` if the table says it all, or if a needed run is missing.
    pub summary: Option<String>,
    /// One result of the default cluster in plain words, for the README.
    pub headline: Option<String>,
    pub panels: Vec<Panel>,
    pub checks: Vec<Check>,
    pub table: Option<Table>,
    /// For loads whose results need other columns than `table` has.
    pub further_tables: Vec<Table>,
}

pub struct Table {
    pub head: Vec<&'static str>,
    pub rows: Vec<Vec<String>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Reproduced,
    Partly,
    Not,
    NotMeasured,
}

impl Verdict {
    pub fn name(self) -> &'static str {
        match self {
            Self::Reproduced => "reproduced",
            Self::Partly => "partly reproduced",
            Self::Not => "not reproduced",
            Self::NotMeasured => "not measured",
        }
    }
}

impl View {
    /// Reproduced if all checks pass, partly if some do, and not if none does.
    pub fn verdict(&self) -> Verdict {
        let passed: Option<Vec<bool>> = self.checks.iter().map(Check::passed).collect();
        match passed.filter(|passed| !passed.is_empty()) {
            None => Verdict::NotMeasured,
            Some(passed) if !passed.contains(&false) => Verdict::Reproduced,
            Some(passed) if passed.contains(&true) => Verdict::Partly,
            Some(_) => Verdict::Not,
        }
    }
}

#[derive(Clone, Copy)]
pub enum Bound {
    AtLeast(f64),
    AtMost(f64),
}

/// One statement of the paper, as a bound on the median of a measured quantity.
pub struct Check {
    pub statement: &'static str,
    pub quantity: &'static str,
    pub bound: Bound,
    pub unit: &'static str,
    pub measured: Option<Spread>,
}

impl Check {
    /// A check of a ratio.
    pub fn ratio(
        statement: &'static str,
        quantity: &'static str,
        bound: Bound,
        measured: Option<Spread>,
    ) -> Self {
        Self {
            statement,
            quantity,
            bound,
            unit: "×",
            measured,
        }
    }

    pub fn unit(self, unit: &'static str) -> Self {
        Self { unit, ..self }
    }

    pub fn passed(&self) -> Option<bool> {
        let median = self.measured?.median;
        Some(match self.bound {
            Bound::AtLeast(bound) => median >= bound,
            Bound::AtMost(bound) => median <= bound,
        })
    }

    /// The bound that [`Check::passed`] applies, as text.
    pub fn needed(&self) -> String {
        let (sign, bound) = match self.bound {
            Bound::AtLeast(bound) => ("≥", bound),
            Bound::AtMost(bound) => ("≤", bound),
        };
        let bound = if bound < 100.0 {
            rounded(bound)
        } else {
            number(bound)
        };
        format!("{sign} {bound} {}", self.unit)
    }
}

/// Two rates and the ratios of their pairs.
#[derive(Clone, Copy)]
pub struct Paired {
    pub ours: Spread,
    pub theirs: Spread,
    pub ratio: Spread,
}

impl Paired {
    /// As "150 vs 200".
    pub fn medians(self) -> String {
        format!(
            "{} vs {}",
            rounded(self.ours.median),
            rounded(self.theirs.median)
        )
    }
}

/// The median of a ratio, as "1.25 ×".
pub fn times(ratio: Option<Spread>) -> Option<String> {
    Some(format!("{} ×", rounded(ratio?.median)))
}

/// The lowest and the highest median, as "0.25 to 0.55 ×". `None` if any is missing.
pub fn span(ratios: impl IntoIterator<Item = Option<Spread>> + Clone) -> Option<String> {
    let low = rounded(lowest(ratios.clone())?.median);
    Some(format!("{low} to {}", times(highest(ratios))?))
}

/// A table cell with a median.
pub fn cell(value: Option<Spread>) -> String {
    value.map_or("–".into(), |value| rounded(value.median))
}

/// A table cell with a median, and another one in parentheses.
pub fn pair(value: Option<Spread>, other: Option<Spread>) -> String {
    match other {
        Some(_) => format!("{} ({})", cell(value), cell(other)),
        None => cell(value),
    }
}
