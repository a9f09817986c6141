//! `ts_rank` and `ts_rank_cd`.
//!
//! Applications compare ranks with thresholds, so the formulas, their constants and the points at
//! which they round to `real` are PostgreSQL's.

use std::f64::consts::LN_2;

use kernel_base::error::{Error, Result};
use kernel_base::meter::reserve_large;
use kernel_base::transaction::Budget;
use kernel_sql_types::text_search::{Entry, Operand, POSITION_MAX, Position, Query, Vector};
use kernel_sql_types::{Value, array};

use super::matching::{Occurrences, Stretch, charge_positions, matches};
use super::{check_occurrences, items, query_of, stored};
use crate::FnCtx;

/// For D, C, B and A.
const DEFAULT_WEIGHTS: [f32; 4] = [0.1, 0.2, 0.4, 1.0];
/// The limit of 1 + 1/4 + 1/9 + ...
const INVERSE_SQUARES: f64 = 1.644_934_066_85;

// The bits of the argument `normalization`, by what each divides the rank by.
const LOG_LENGTH: i64 = 1;
const LENGTH: i64 = 2;
const COVER_DISTANCE: i64 = 4;
const LEXEMES: i64 = 8;
const LOG_LEXEMES: i64 = 16;
const RANK_PLUS_ONE: i64 = 32;

struct Ranking<'a> {
    weights: [f32; 4],
    vector: Vector<'a>,
    query: &'a Query,
    normalization: i64,
}

fn weights_of(value: &Value) -> Result<[f32; 4]> {
    let wrong = |code, what| Err(Error::new(code, format!("array of weight {what}")));
    if array::dimensions(value).len() != 1 {
        return wrong(sqlstate::ARRAY_SUBSCRIPT_ERROR, "must be one-dimensional");
    } else if items(value).len() < DEFAULT_WEIGHTS.len() {
        return wrong(sqlstate::ARRAY_SUBSCRIPT_ERROR, "is too short");
    } else if items(value).iter().any(Value::is_null) {
        return wrong(sqlstate::NULL_VALUE_NOT_ALLOWED, "must not contain nulls");
    }
    let mut weights = DEFAULT_WEIGHTS;
    for (weight, item) in weights.iter_mut().zip(items(value)) {
        match *item {
            Value::Float4(given @ 0.0..=1.0) => *weight = given,
            Value::Float4(1.0..) => return Err(Error::invalid_parameter("weight out of range")),
            _ => {}
        }
    }
    Ok(weights)
}

fn ranked(args: &[Value], rank: impl FnOnce(Ranking<'_>) -> Result<f64>) -> Result<Value> {
    let (weights, args) = match args {
        [first @ Value::Array { .. }, rest @ ..] => (weights_of(first)?, rest),
        _ => (DEFAULT_WEIGHTS, args),
    };
    let vector = Vector::new(stored(args, 0)?);
    let normalization = args.get(2).and_then(Value::as_int).unwrap_or(0);
    Ok(Value::Float4(match &*query_of(stored(args, 1)?) {
        Some(query) if vector.entries().len() > 0 => rank(Ranking {
            weights,
            vector,
            query,
            normalization,
        })? as f32,
        _ => 0.0,
    }))
}

pub(super) fn by_frequency(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    ranked(args, |ranking| {
        let mut operands: Vec<_> = ranking.query.operands().collect();
        context.budget.step(operands.len() as u64)?;
        operands.sort_by_key(|own| own.text);
        operands.dedup_by_key(|own| own.text);
        let rank = match ranking.query {
            Query::And(..) | Query::Phrase(..) if operands.len() > 1 => {
                ranking.proximity(&operands, context.budget)?
            }
            _ => ranking.frequency(&operands, context.budget)?,
        };
        Ok(ranking.normalize(rank.into(), LN_2, 1.0, |rank| f64::from(rank as f32)))
    })
}

/// A cover is a shortest stretch of the document that satisfies the query. Each adds the harmonic
/// mean of its weights, divided by one more than the number of other words in it.
pub(super) fn by_cover_density(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    ranked(args, |ranking| {
        let (hits, occurrences) = ranking.hits(context.budget)?;
        let mut holds = |first, last| {
            matches(
                ranking.query,
                &Stretch(&occurrences, first..=last),
                context.budget,
            )
        };
        let (mut rank, mut centres, mut from) = (0.0, Vec::new(), 0);
        while let Some(last) = try_find(from..hits.len(), |last| holds(from, last))? {
            let first = try_find((from..=last).rev(), |first| holds(first, last))?.unwrap_or(from);
            let (start, end, gaps) = (hits[first].at, hits[last].at, last - first);
            let inverses = hits[first..=last]
                .iter()
                .map(|hit| 1.0 / f64::from(ranking.weight(*hit)));
            let others = usize::from(end - start)
                .checked_sub(gaps)
                .unwrap_or(gaps / 2);
            rank += (gaps + 1) as f64 / inverses.sum::<f64>() / (others + 1) as f64;
            centres.push(f64::from(start + end) / 2.0);
            from = first + 1;
        }
        let distances = centres.windows(2).map(|pair| pair[1] - pair[0]);
        let inverses: f64 = distances.filter(|own| *own > 0.0).map(f64::recip).sum();
        let distance = if inverses > 0.0 {
            centres.len() as f64 / inverses
        } else {
            1.0
        };
        Ok(ranking.normalize(rank, 1.0, distance, |rank| rank))
    })
}

pub(super) fn try_find(
    all: impl Iterator<Item = usize>,
    mut holds: impl FnMut(usize) -> Result<bool>,
) -> Result<Option<usize>> {
    for index in all {
        if holds(index)? {
            return Ok(Some(index));
        }
    }
    Ok(None)
}

/// A lexeme without positions counts once, at the end and with the lowest weight.
fn ranked_positions(entry: Entry<'_>) -> impl Iterator<Item = Position> {
    entry
        .positions()
        .chain(entry.is_stripped().then_some(Position {
            at: POSITION_MAX,
            weight: 0,
        }))
}

impl<'a> Ranking<'a> {
    fn weight(&self, position: Position) -> f32 {
        self.weights[usize::from(position.weight)]
    }

    /// The nth occurrence of a lexeme counts 1/n² of its weight, but the heaviest counts in full.
    fn frequency(&self, operands: &[Operand<'_>], budget: &mut Budget) -> Result<f32> {
        let mut rank = 0.0_f32;
        for entry in operands
            .iter()
            .flat_map(|own| self.vector.find(own.text, own.is_prefix))
        {
            charge_positions(entry.positions().len(), budget)?;
            let (mut sum, mut heaviest) = (0.0, (-1.0, 0.0));
            for (position, n) in ranked_positions(entry).zip(1_u64..) {
                let weight = self.weight(position);
                let share = weight / (n * n) as f32;
                sum += share;
                if weight > heaviest.0 {
                    heaviest = (weight, share);
                }
            }
            let total = f64::from(heaviest.0 + sum - heaviest.1);
            rank = (f64::from(rank) + total / INVERSE_SQUARES) as f32;
        }
        Ok(rank / operands.len() as f32)
    }

    /// The scores of all pairs of occurrences of two operands, combined like probabilities.
    fn proximity(&self, operands: &[Operand<'_>], budget: &mut Budget) -> Result<f32> {
        let either = |a: f32, b: f32| (1.0 - (1.0 - f64::from(a)) * (1.0 - f64::from(b))) as f32;
        let (mut rank, mut earlier) = (None, Vec::<Entry<'_>>::new());
        for operand in operands {
            let mut last = None;
            for entry in self.vector.find(operand.text, operand.is_prefix) {
                for other in &earlier {
                    charge_positions(entry.positions().len() * other.positions().len(), budget)?;
                    rank = rank
                        .into_iter()
                        .chain(self.pair_scores(entry, *other))
                        .reduce(either);
                }
                last = Some(entry);
            }
            earlier.extend(last);
        }
        Ok(rank.unwrap_or(1e-20))
    }

    fn pair_scores(&self, one: Entry<'a>, other: Entry<'a>) -> impl Iterator<Item = f32> {
        let pairs =
            ranked_positions(one).flat_map(move |a| ranked_positions(other).map(move |b| (a, b)));
        pairs.filter_map(move |(a, b)| {
            let closeness = match a.at.abs_diff(b.at) {
                0 if !one.is_stripped() && !other.is_stripped() => return None,
                near @ 1..=100 => 1.0 / (1.005 + 0.05 * (f64::from(near) / 1.5 - 2.0).exp()),
                _ => 1e-30,
            };
            Some((self.weight(a) * self.weight(b) * closeness as f32).sqrt())
        })
    }

    /// The positions of the words that match an operand, in order.
    fn hits(&self, budget: &mut Budget) -> Result<(Vec<Position>, Occurrences)> {
        let mut found = Vec::new();
        for operand in self.query.operands() {
            for entry in self.vector.find(operand.text, operand.is_prefix) {
                budget.step(1 + entry.positions().len() as u64)?;
                let accepted = entry.positions().filter(|own| operand.accepts(own.weight));
                found.extend(accepted.map(|own| ((own, entry.lexeme), operand)));
                check_occurrences(found.len())?;
            }
        }
        reserve_large(size_of_val(&found[..]))?;
        found.sort_unstable_by_key(|own| own.0);
        let (mut hits, mut occurrences) = (Vec::new(), Occurrences::default());
        for word in found.chunk_by(|a, b| a.0 == b.0) {
            let ((position, _), _) = word[0];
            for (_, operand) in word {
                occurrences.add(*operand, hits.len(), position);
            }
            hits.push(position);
        }
        Ok((hits, occurrences))
    }

    /// `ln_base` is the natural logarithm of the base for [`LOG_LENGTH`].
    fn normalize(&self, mut rank: f64, ln_base: f64, distance: f64, round: fn(f64) -> f64) -> f64 {
        let lexemes = self.vector.entries().len() as f64;
        let length = || {
            self.vector
                .entries()
                .map(|own| own.positions().len().max(1) as f64)
                .sum::<f64>()
        };
        for bit in 0..=RANK_PLUS_ONE.ilog2() {
            let divisor = match self.normalization & (1 << bit) {
                LOG_LENGTH => (length() + 1.0).ln() / ln_base,
                LENGTH => length(),
                COVER_DISTANCE => distance,
                LEXEMES => lexemes,
                LOG_LEXEMES => (lexemes + 1.0).ln() / LN_2,
                RANK_PLUS_ONE => round(rank + 1.0),
                _ => continue,
            };
            rank = round(rank / divisor);
        }
        rank
    }
}
