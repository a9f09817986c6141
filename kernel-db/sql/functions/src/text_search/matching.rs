//! Decides whether a document, or a stretch of it, satisfies a query.
//!
//! Outside a phrase, the operators are boolean. Inside one, they combine sets of positions.

use std::collections::HashMap;
use std::ops::RangeInclusive;

use kernel_base::error::Result;
use kernel_base::transaction::Budget;
use kernel_sql_types::text_search::{Operand, Position, Query, Vector};

pub(super) trait Source {
    fn contains(&self, operand: Operand<'_>, budget: &mut Budget) -> Result<bool>;
    /// In any order. None if a matching lexeme has no positions.
    fn positions(&self, operand: Operand<'_>, budget: &mut Budget) -> Result<Option<Vec<u32>>>;
}

/// Positions that are handled in the time of one step.
const POSITIONS_PER_STEP: usize = 8;

pub(super) fn charge_positions(count: usize, budget: &mut Budget) -> Result<()> {
    budget.step(1 + (count / POSITIONS_PER_STEP) as u64)
}

impl Source for Vector<'_> {
    fn contains(&self, operand: Operand<'_>, budget: &mut Budget) -> Result<bool> {
        for entry in self.find(operand.text, operand.is_prefix) {
            if entry.is_stripped() || entry.positions().any(|own| operand.accepts(own.weight)) {
                return Ok(true);
            }
            charge_positions(entry.positions().len(), budget)?;
        }
        Ok(false)
    }

    fn positions(&self, operand: Operand<'_>, budget: &mut Budget) -> Result<Option<Vec<u32>>> {
        let mut all = Vec::new();
        for entry in self.find(operand.text, operand.is_prefix) {
            if entry.is_stripped() {
                return Ok(None);
            }
            charge_positions(entry.positions().len(), budget)?;
            let accepted = entry.positions().filter(|own| operand.accepts(own.weight));
            all.extend(accepted.map(|own| u32::from(own.at)));
        }
        Ok(Some(all))
    }
}

/// For each operand, the indexes and positions of the items of a list that match it, in order.
#[derive(Default)]
pub(super) struct Occurrences(HashMap<*const u8, Vec<(usize, u16)>>);

impl Occurrences {
    /// An operand is identified by its address, because equal ones have separate items in a headline.
    pub fn add(&mut self, operand: Operand<'_>, index: usize, position: Position) {
        self.0
            .entry(operand.text.as_ptr())
            .or_default()
            .push((index, position.at));
    }
}

/// The items of such a list with these indexes.
pub(super) struct Stretch<'a>(pub &'a Occurrences, pub RangeInclusive<usize>);

impl Stretch<'_> {
    fn of(&self, operand: Operand<'_>) -> &[(usize, u16)] {
        let Occurrences(by_operand) = self.0;
        let all = by_operand
            .get(&operand.text.as_ptr())
            .map_or(&[][..], Vec::as_slice);
        let start = all.partition_point(|own| own.0 < *self.1.start());
        &all[start..all.partition_point(|own| own.0 <= *self.1.end())]
    }
}

impl Source for Stretch<'_> {
    fn contains(&self, operand: Operand<'_>, _: &mut Budget) -> Result<bool> {
        Ok(!self.of(operand).is_empty())
    }

    fn positions(&self, operand: Operand<'_>, budget: &mut Budget) -> Result<Option<Vec<u32>>> {
        let found = self.of(operand);
        charge_positions(found.len(), budget)?;
        Ok(Some(found.iter().map(|own| own.1.into()).collect()))
    }
}

pub(super) fn matches(query: &Query, source: &dyn Source, budget: &mut Budget) -> Result<bool> {
    Ok(match query {
        &Query::Lexeme {
            ref text,
            is_prefix,
            weights,
        } => {
            budget.step(1)?;
            source.contains(
                Operand {
                    text,
                    is_prefix,
                    weights,
                },
                budget,
            )?
        }
        Query::Not(inner) => !matches(inner, source, budget)?,
        Query::And(left, right) => {
            matches(left, source, budget)? && matches(right, source, budget)?
        }
        Query::Or(left, right) => matches(left, source, budget)? || matches(right, source, budget)?,
        Query::Phrase(..) => locate(query, source, budget)?.is_some_and(|ends| !ends.is_empty()),
    })
}

/// The set of positions at which the matches of a part of a phrase end.
#[derive(Default)]
struct Ends {
    /// Sorted and distinct.
    listed: Vec<u32>,
    /// The set has all positions but the listed ones.
    is_complement: bool,
    /// The distance from the start of a match to its end.
    width: u32,
}

impl Ends {
    fn of(mut listed: Vec<u32>) -> Self {
        listed.sort();
        listed.dedup();
        Self {
            listed,
            ..Self::default()
        }
    }

    fn is_empty(&self) -> bool {
        self.listed.is_empty() && !self.is_complement
    }

    fn complement(mut self) -> Self {
        self.is_complement = !self.is_complement;
        self
    }

    /// Keeps the starts of the matches, and moves their ends.
    fn widen(mut self, width: u32) -> Self {
        self.listed
            .iter_mut()
            .for_each(|at| *at += width - self.width);
        self.width = width;
        self
    }

    /// The result has the width of `self`.
    fn intersect(self, other: &Self) -> Self {
        let has = |set: &Self, at: &u32| set.listed.binary_search(at).is_ok() != set.is_complement;
        let mut both = Self::of([&self.listed[..], &other.listed].concat());
        both.is_complement = self.is_complement && other.is_complement;
        both.width = self.width;
        both.listed
            .retain(|at| (has(&self, at) && has(other, at)) != both.is_complement);
        both
    }
}

/// None if the result depends on a lexeme without positions.
fn locate(query: &Query, source: &dyn Source, budget: &mut Budget) -> Result<Option<Ends>> {
    Ok(match query {
        &Query::Lexeme {
            ref text,
            is_prefix,
            weights,
        } => source
            .positions(
                Operand {
                    text,
                    is_prefix,
                    weights,
                },
                budget,
            )?
            .map(Ends::of),
        Query::Not(inner) => locate(inner, source, budget)?.map(Ends::complement),
        Query::And(left, right) | Query::Or(left, right) | Query::Phrase(left, _, right) => {
            let sides = [
                locate(left, source, budget)?,
                locate(right, source, budget)?,
            ];
            charge_positions(
                sides.iter().flatten().map(|own| own.listed.len()).sum(),
                budget,
            )?;
            combine(query, sides)
        }
    })
}

fn combine(operator: &Query, sides: [Option<Ends>; 2]) -> Option<Ends> {
    if !matches!(operator, Query::Or(..)) && sides.iter().flatten().any(Ends::is_empty) {
        return Some(Ends::default());
    }
    let [left, right] =
        sides.map(|side| side.map(|own| if own.is_empty() { Ends::default() } else { own }));
    let (left, right) = (left?, right?);
    let wider = left.width.max(right.width);
    Some(match operator {
        Query::Phrase(_, distance, _) => {
            let width = left.width + u32::from(*distance) + right.width;
            left.widen(width).intersect(&right)
        }
        Query::And(..) => left.widen(wider).intersect(&right.widen(wider)),
        _ => left
            .widen(wider)
            .complement()
            .intersect(&right.widen(wider).complement())
            .complement(),
    })
}
