//! A function that returns rows in a select list: it is read as one that stands last in FROM.

use super::aggregate::has_aggregate;
use super::from::From;
use super::scope::ScopeTable;
use super::{Binder, Typed};
use crate::DataType;
use crate::plan::{Expr, JoinKind, Source, Step};
use kernel_base::error::{Error, Result};

/// Its alias in FROM, and its column's name there: no one else's.
const ALIAS: &str = "\0set";

impl Binder<'_> {
    /// Binds a select list, in which one such function may stand.
    pub(super) fn with_set_call<T>(
        &mut self,
        from: &mut From,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.allow_set_call(Some(None));
        let bound = bind(self);
        from.steps.extend(self.allow_set_call(None).flatten());
        bound
    }

    /// Binds what is computed for some rows only, where no such function can stand.
    pub(super) fn without_set_call<T>(
        &mut self,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let before = self.allow_set_call(None);
        let bound = bind(self);
        self.allow_set_call(before);
        bound
    }

    fn allow_set_call(&mut self, now: Option<Option<Step>>) -> Option<Option<Step>> {
        let level = self.aggregates.last_mut()?;
        std::mem::replace(&mut level.set_call, now)
    }

    /// The column of such a function, which is called for each row of FROM.
    pub(super) fn set_call(&mut self, source: Source, data_type: DataType) -> Result<Typed> {
        let level = self.aggregates.last_mut();
        let free = level.filter(|l| l.forbidden.is_none() && matches!(l.set_call, Some(None)));
        let Some(level) = free else {
            return Err(misplaced());
        };
        let scope = self.scopes.last_mut();
        let scope = scope.ok_or_else(|| Error::internal("no query level"))?;
        let offset = scope.width();
        let step = Step::new(source, JoinKind::Inner, offset, 1);
        // A step runs before grouping, so its arguments cannot use an aggregate.
        let mut aggregated = false;
        step.expressions(&mut |arg| aggregated |= has_aggregate(arg));
        if aggregated {
            return Err(misplaced());
        }
        level.set_call = Some(Some(step));
        scope.tables.push(ScopeTable {
            alias: ALIAS.to_string(),
            columns: vec![(ALIAS.to_string(), data_type)],
            visible: 0,
            offset,
        });
        Ok(Typed::new(Expr::Column(offset), data_type))
    }

    /// The place of its result in the row, if the select list has one.
    pub(super) fn set_call_place(&mut self) -> Result<Option<usize>> {
        let mut tables = self.scope()?.tables.iter();
        Ok(tables.find(|t| t.alias == ALIAS).map(|t| t.offset))
    }

    /// PostgreSQL calls it after grouping and window functions, unless the rows are grouped by it. FROM comes before both.
    pub(super) fn check_set_call(&mut self, keys: &[Expr], having: bool) -> Result<()> {
        let Some(place) = self.set_call_place()? else {
            return Ok(());
        };
        let grouped_by_it = keys.iter().any(|key| key.reads(place));
        let late = self.aggregates.last().is_some_and(|level| {
            let grouped = having || !keys.is_empty() || !level.calls.is_empty();
            !level.windows.is_empty() || grouped && !grouped_by_it
        });
        if late { Err(misplaced()) } else { Ok(()) }
    }
}

pub(super) fn misplaced() -> Error {
    Error::unsupported("a set-returning function in this position")
        .hint("put it into FROM: SELECT g FROM generate_series(1, 3) AS g")
}
