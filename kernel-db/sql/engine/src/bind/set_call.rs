//! Set-returning functions in a select list, ORDER BY or GROUP BY.
//!
//! As in PostgreSQL, the calls of one nesting level run in lockstep. They run after grouping and
//! window functions, unless the rows are grouped or partitioned by their results. Each level
//! becomes a step that extends the row.

use super::aggregate::IN_AGGREGATE;
use super::{Binder, Typed};
use crate::DataType;
use crate::plan::{Expr, JoinKind, RowsCall, Source, Step};
use kernel_base::error::{Error, Result};

/// Until a query is planned, the result of its n-th call is this place plus n. No row is that wide.
pub(super) const SET_PLACES: usize = usize::MAX / 4;

/// The calls of one query level. A call comes after those in its arguments.
#[derive(Default)]
pub(super) struct SetCalls {
    allowed: Allowed,
    /// A call is taken out when it becomes part of a step.
    calls: Vec<Option<RowsCall>>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Allowed {
    #[default]
    No,
    /// In a select list, where each call of a volatile function runs by itself.
    InList,
    /// In ORDER BY and the like, where a call that is in the select list means that one.
    InKeys,
}

impl Binder<'_> {
    /// Says whether set-returning functions may stand in what is bound next. Returns the old value.
    pub(super) fn allow_set_calls(&mut self, allowed: Allowed) -> Allowed {
        let level = self.aggregates.last_mut();
        level.map_or(Allowed::No, |l| {
            std::mem::replace(&mut l.set_calls.allowed, allowed)
        })
    }

    /// Binds what is computed for some rows only, where no such function can stand.
    pub(super) fn without_set_call<T>(
        &mut self,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let before = self.allow_set_calls(Allowed::No);
        let bound = bind(self);
        self.allow_set_calls(before);
        bound
    }

    /// Binds a call in FROM, and returns it by itself if it returns a set.
    pub(super) fn only_set_call(
        &mut self,
        bind: impl FnOnce(&mut Self) -> Result<Typed>,
    ) -> Result<(Typed, Option<RowsCall>)> {
        let before = self.allow_set_calls(Allowed::InList);
        let bound = bind(self);
        self.allow_set_calls(before);
        let bound = bound?;
        let level = self.aggregates.last_mut();
        let mut calls = level.map_or_else(Vec::new, |l| std::mem::take(&mut l.set_calls.calls));
        let uncast = match &bound.expr {
            Expr::Function { function, args } if function.name == crate::functions::STABLE_CAST => {
                &args[0]
            }
            other => other,
        };
        match (calls.len(), uncast) {
            (0, _) | (1, Expr::Column(SET_PLACES)) => Ok((bound, calls.pop().flatten())),
            _ => Err(Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                "set-returning functions must appear at top level of FROM",
            )),
        }
    }

    /// The value of a set-returning function: its only column, or a record of its columns.
    pub(super) fn set_call(&mut self, mut call: RowsCall) -> Result<Typed> {
        let level = self.aggregates.last_mut();
        let level = level.filter(|l| !matches!(l.forbidden, Some(IN_AGGREGATE | "FILTER")));
        let set_calls = level.map(|level| &mut level.set_calls);
        let Some(SetCalls { allowed, calls }) = set_calls.filter(|s| s.allowed != Allowed::No)
        else {
            return Err(misplaced());
        };
        let data_type = match call.columns.as_slice() {
            [(_, only)] if !call.has_row_type() => *only,
            _ => DataType::Record,
        };
        call.as_record = call.columns.len() != 1 || call.has_row_type();
        let runs_alone = *allowed == Allowed::InList && call.args.iter().any(Expr::is_volatile);
        let same = calls.iter().position(|other| other.as_ref() == Some(&call));
        let index = same.filter(|_| !runs_alone).unwrap_or_else(|| {
            calls.push(Some(call));
            calls.len() - 1
        });
        Ok(Typed::new(Expr::Column(SET_PLACES + index), data_type))
    }
}

impl SetCalls {
    /// The call whose result is at `place`.
    pub fn at(&self, place: usize) -> Option<&RowsCall> {
        self.calls.get(place.checked_sub(SET_PLACES)?)?.as_ref()
    }

    pub fn is_empty(&self) -> bool {
        self.calls.iter().all(Option::is_none)
    }

    pub fn arguments(&mut self) -> impl Iterator<Item = &mut Expr> {
        let calls = self.calls.iter_mut().flatten();
        calls.flat_map(|call| &mut call.args)
    }

    /// Indexes of the calls whose results `expr` reads.
    pub fn read_by(&self, expr: &Expr) -> Vec<usize> {
        let mut read = Vec::new();
        expr.columns(&mut |place| read.extend(self.at(place).map(|_| place - SET_PLACES)));
        read
    }

    /// Indexes of all calls that are not part of a step yet.
    pub fn remaining(&self) -> Vec<usize> {
        let all = 0..self.calls.len();
        all.filter(|i| self.calls[*i].is_some()).collect()
    }

    /// Turns the calls `wanted`, and those in their arguments, into steps that begin at the place
    /// `offset`. Also returns the real place for each provisional one.
    pub fn take_steps(
        &mut self,
        mut wanted: Vec<usize>,
        mut offset: usize,
    ) -> Result<(Vec<Step>, Places)> {
        let mut levels: Vec<Vec<usize>> = Vec::new();
        let mut level_of = vec![0; self.calls.len()];
        let inputs = |index: usize| -> Vec<usize> {
            let args = self.calls[index].iter().flat_map(|call| &call.args);
            args.flat_map(|arg| self.read_by(arg)).collect()
        };
        for index in (0..self.calls.len()).rev() {
            if wanted.contains(&index) {
                wanted.extend(inputs(index));
            }
        }
        for index in (0..self.calls.len()).filter(|index| wanted.contains(index)) {
            let below = inputs(index).into_iter().map(|input| level_of[input] + 1);
            level_of[index] = below.max().unwrap_or(0);
            levels.resize(levels.len().max(level_of[index] + 1), Vec::new());
            levels[level_of[index]].push(index);
        }
        let (mut steps, mut places) = (Vec::new(), Places(Vec::new()));
        for level in levels {
            let taken = level.iter().filter_map(|index| self.calls[*index].take());
            let calls: Vec<RowsCall> = taken.collect();
            if calls.iter().any(|call| call.columns.is_empty()) {
                let message =
                    "function returning record called in context that cannot accept type record";
                return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
            }
            let real = level.iter().map(|index| SET_PLACES + index).zip(offset..);
            places.0.extend(real);
            self.arguments().for_each(|arg| places.apply(arg));
            let ordinality = false;
            let source = Source::Functions { calls, ordinality };
            steps.push(Step::new(source, JoinKind::Inner, offset, level.len()));
            offset += level.len();
        }
        Ok((steps, places))
    }
}

/// Provisional places, each with the real one.
pub(super) struct Places(pub Vec<(usize, usize)>);

impl Places {
    pub fn apply(&self, expr: &mut Expr) {
        match expr {
            _ if self.0.is_empty() => {}
            Expr::Column(place) => {
                let found = self.0.iter().find(|(provisional, _)| provisional == place);
                *place = found.map_or(*place, |(_, real)| *real);
            }
            other => other.children_mut(&mut |e| self.apply(e)),
        }
    }
}

pub(super) fn misplaced() -> Error {
    Error::new(
        sqlstate::FEATURE_NOT_SUPPORTED,
        "set-returning functions are not allowed in this position",
    )
    .hint("put it into FROM: SELECT g FROM generate_series(1, 3) AS g")
}
