//! The states of one aggregate for all groups.
//!
//! Integers, and numerics of one scale, are counted, summed and compared in a *lane* of plain numbers. Any
//! other value goes to the row executor's state. A group's result combines its lanes and that state.

use kernel_base::error::Result;
use kernel_sql_columns::{Builder, Kind, Vector};
use kernel_sql_engine::aggregate::{Aggregate, AggregateKind, State};
use kernel_sql_types::numeric::Decimal;
use kernel_sql_types::{DataType, Value};

struct Lane {
    kind: Kind,
    /// Each group's sum, or its least or greatest value.
    totals: Vec<i128>,
    counts: Vec<i64>,
}

pub struct Accumulator<'p> {
    aggregate: &'p Aggregate,
    lanes: Vec<Lane>,
    /// Empty until a value needs it.
    states: Vec<State>,
    /// The least or greatest values in `states`.
    extreme_bytes: usize,
}

fn extreme_bytes(state: &State) -> usize {
    match state {
        State::Extreme(_, best) if !best.is_null() => best.bytes(),
        _ => 0,
    }
}

/// True if the order of the rows cannot change the result, so that parts of it can be merged.
pub fn is_mergeable(aggregate: &Aggregate) -> bool {
    use AggregateKind::{ArrayAgg, Avg, Collect, StringAgg, Sum};
    match aggregate.kind {
        Sum | Avg => aggregate.ret != DataType::Float8,
        StringAgg | ArrayAgg | Collect => false,
        _ => true,
    }
}

/// The state of a mergeable aggregate as a value and the number of rows behind it.
pub fn into_part(state: State) -> (Value, i64) {
    match state {
        State::Count(count) => (Value::Null, count),
        State::Int { sum, count } => (Value::Uuid(sum.to_le_bytes()), count),
        State::Numeric { sum, count } => (Value::numeric(sum), count),
        State::Interval {
            sum: (months, days, micros),
            count,
        } => (
            Value::Interval {
                months,
                days,
                micros,
            },
            count,
        ),
        State::NonFinite(sum) => (Value::NonFinite(sum), 1),
        State::Extreme(_, best) => (best, 1),
        State::Bool(_, truth) => (truth.into(), 1),
        _ => (Value::Null, 0),
    }
}

/// Adds what [`into_part`] has made of another state.
pub fn add_part(aggregate: &Aggregate, state: &mut State, part: (&Value, i64)) -> Result<()> {
    match (&mut *state, part) {
        (_, (_, 0)) => {}
        (State::Count(count), (_, rows)) => *count += rows,
        (State::Int { sum, count }, (Value::Uuid(part), rows)) => {
            *sum += i128::from_le_bytes(*part);
            *count += rows;
        }
        (_, (total, rows)) => {
            aggregate.update(state, std::slice::from_ref(total))?;
            if let State::Numeric { count, .. } | State::Interval { count, .. } = state {
                *count += rows - 1;
            }
        }
    }
    Ok(())
}

/// Some if all rows belong to one group, as they often do in a table that is ordered by the key.
fn only_group(groups: &[u32]) -> Option<u32> {
    let first = *groups.first()?;
    let is_same = |some: &[u32]| some.iter().fold(true, |all, group| all & (*group == first));
    groups.chunks(64).all(is_same).then_some(first)
}

impl Lane {
    /// Adds totals, each with its group and the number of its rows.
    #[inline]
    fn add(&mut self, kind: AggregateKind, parts: impl Iterator<Item = (u32, i128, i64)>) {
        let (totals, counts) = (&mut self.totals[..], &mut self.counts[..]);
        let parts = parts.map(|(group, total, rows)| (group as usize, total, rows));
        if !matches!(kind, AggregateKind::Min | AggregateKind::Max) {
            return parts.for_each(|(group, total, rows)| {
                totals[group] += total;
                counts[group] += rows;
            });
        }
        for (group, total, rows) in parts {
            if counts[group] == 0 || (total < totals[group]) == (kind == AggregateKind::Min) {
                totals[group] = total;
            }
            counts[group] += rows;
        }
    }
}

impl<'p> Accumulator<'p> {
    pub fn new(aggregate: &'p Aggregate) -> Self {
        Self {
            aggregate,
            lanes: Vec::new(),
            states: Vec::new(),
            extreme_bytes: 0,
        }
    }

    fn counts(&self) -> bool {
        matches!(
            self.aggregate.kind,
            AggregateKind::Count | AggregateKind::CountStar
        )
    }

    /// True if each group may keep a copy of one of its values.
    pub fn keeps_values(&self) -> bool {
        matches!(self.aggregate.kind, AggregateKind::Min | AggregateKind::Max)
    }

    /// The allocations of other states than extremes are guessed.
    pub fn bytes(&self) -> usize {
        let lanes = self.lanes.iter().map(|lane| lane.counts.len());
        let of_states = 2 * size_of_val(&self.states[..]) + self.extreme_bytes;
        lanes.sum::<usize>() * size_of::<(i128, i64)>() + of_states
    }

    fn lane(&mut self, kind: Kind, count: usize) -> &mut Lane {
        let at = self.lanes.iter().position(|lane| lane.kind == kind);
        let at = at.unwrap_or_else(|| {
            let (totals, counts) = (Vec::new(), Vec::new());
            self.lanes.push(Lane {
                kind,
                totals,
                counts,
            });
            self.lanes.len() - 1
        });
        let lane = &mut self.lanes[at];
        lane.totals.resize(count, 0);
        lane.counts.resize(count, 0);
        lane
    }

    /// Adds each value to the group of its row. There are `count` groups.
    pub fn add(&mut self, values: &Vector, groups: &[u32], count: usize) -> Result<()> {
        let (kind, aggregate) = (self.aggregate.kind, self.aggregate);
        let has_nulls = values.may_have_nulls();
        let rows = groups
            .iter()
            .enumerate()
            .filter(|(at, _)| !(has_nulls && values.is_null(*at)));
        let only_group = only_group(groups).filter(|_| !has_nulls);
        if self.counts() {
            let counts = &mut self.lane(Kind::Int8, count).counts;
            match only_group {
                Some(group) => counts[group as usize] += groups.len() as i64,
                _ => rows.for_each(|(_, group)| counts[*group as usize] += 1),
            }
            return Ok(());
        }
        let values = &values.expanded(groups.len())?;
        let is_sum = !self.keeps_values();
        // A sum of intervals keeps their days apart.
        let has_lane = |of_values: Kind| !is_sum || of_values != Kind::Elapsed;
        if let Some((of_values, ints)) = values.ints().filter(|(kind, _)| has_lane(*kind)) {
            let ints = ints.values();
            let lane = self.lane(of_values, count);
            if let Some(group) = only_group.filter(|_| is_sum) {
                let total = ints.iter().map(|int| i128::from(*int)).sum();
                lane.add(kind, [(group, total, ints.len() as i64)].into_iter());
            } else if has_nulls {
                lane.add(kind, rows.map(|(at, group)| (*group, ints[at].into(), 1)));
            } else {
                let all = groups.iter().zip(ints);
                lane.add(kind, all.map(|(group, int)| (*group, (*int).into(), 1)));
            }
            return Ok(());
        }
        for (at, group) in rows {
            self.states.resize_with(count, || aggregate.start());
            let state = &mut self.states[*group as usize];
            let before = extreme_bytes(state);
            aggregate.update(state, &[values.get(at)])?;
            self.extreme_bytes = (self.extreme_bytes + extreme_bytes(state)).saturating_sub(before);
        }
        Ok(())
    }

    /// Adds the states of `other`, whose groups are `groups` here.
    pub fn merge(&mut self, other: Self, groups: &[u32], count: usize) -> Result<()> {
        let aggregate = self.aggregate;
        for lane in other.lanes {
            let parts = groups.iter().zip(lane.totals).zip(lane.counts);
            let parts = parts.map(|((group, total), rows)| (*group, total, rows));
            (self.lane(lane.kind, count)).add(aggregate.kind, parts.filter(|part| part.2 > 0));
        }
        for (state, group) in other.states.into_iter().zip(groups) {
            self.states.resize_with(count, || aggregate.start());
            let (total, rows) = into_part(state);
            add_part(aggregate, &mut self.states[*group as usize], (&total, rows))?;
        }
        Ok(())
    }

    pub fn state(&self, group: usize) -> Result<State> {
        let state = self.states.get(group).cloned();
        let mut state = state.unwrap_or_else(|| self.aggregate.start());
        for lane in &self.lanes {
            let Some(&rows) = lane.counts.get(group).filter(|rows| **rows > 0) else {
                continue;
            };
            let total = lane.totals[group];
            let total = match (&state, lane.kind) {
                (State::Extreme(..), kind) => kind.value_of(total as i64),
                (_, Kind::Decimal(scale)) => Value::numeric(Decimal::new(total, scale.into())),
                _ => Value::Uuid(total.to_le_bytes()),
            };
            add_part(self.aggregate, &mut state, (&total, rows))?;
        }
        Ok(state)
    }

    /// The results of all `count` groups.
    pub fn finish(&self, count: usize) -> Result<Vector> {
        if let Some(results) = self.lane_as_results(count) {
            return Ok(results);
        }
        let mut results = Builder::default();
        for group in 0..count {
            results.push(self.aggregate.finish(self.state(group)?)?);
        }
        Ok(results.finish())
    }

    /// Some if one lane has the results as they are.
    fn lane_as_results(&self, count: usize) -> Option<Vector> {
        let ([lane], []) = (&self.lanes[..], &self.states[..]) else {
            return None;
        };
        let rows = |group: usize| lane.counts.get(group).copied().unwrap_or(0);
        let kind = match (self.aggregate.kind, self.aggregate.ret) {
            _ if self.counts() => {
                return Some(Vector::of_ints(
                    Kind::Int8,
                    Vec::from_iter((0..count).map(rows)),
                ));
            }
            (AggregateKind::Min | AggregateKind::Max, _) => lane.kind,
            (AggregateKind::Sum, DataType::Int8) => Kind::Int8,
            (AggregateKind::Sum, DataType::Numeric) => Kind::Decimal(lane.kind.scale()?),
            _ => return None,
        };
        let fits = lane
            .totals
            .iter()
            .all(|total| i64::try_from(*total).is_ok());
        let total = |group: usize| (rows(group) > 0).then(|| lane.totals[group] as i64);
        fits.then(|| Vector::of_ints(kind, Vec::from_iter((0..count).map(total))))
    }
}
