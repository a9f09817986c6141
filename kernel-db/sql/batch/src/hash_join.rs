//! The hash join: one side is in memory by its keys, and batches of the other side probe it.

use std::ops::Range;

use kernel_base::error::Result;
use kernel_sql_columns::{
    Batch, BooleanArray, BooleanBuffer, KeyTable, NO_KEY, NullBuffer, Places, ROW_GROUP_ROWS,
    Vector, selected,
};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::exec::eval::more_than_one_row;
use kernel_sql_engine::plan::Expr;
use kernel_sql_types::Value;

use super::evaluate::{passing, places_of};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinType {
    Inner,
    Left,
    /// A left join for a scalar subquery: a second match is an error.
    Single,
    /// The probing rows that have a match, each once.
    Semi,
    /// Each probing row, with whether it has a match at this place.
    Exists(usize),
    /// As `Exists`, for `x IN (subquery)`: without a match, a NULL on either side makes the result unknown.
    In(usize),
}

/// Receives the joined rows.
pub type Emit<'e> = dyn FnMut(Batch, &mut ExecCtx<'_>) -> Result<()> + 'e;

pub struct HashJoin<'p> {
    kind: JoinType,
    /// The conditions beside the equality of the keys.
    conditions: &'p [Expr],
    /// The places of the output.
    needed: Places,
    built: Batch,
    table: KeyTable,
    /// The rows of key k are `rows[starts[k]..starts[k + 1]]`.
    starts: Vec<u32>,
    rows: Vec<u32>,
}

/// Rows of the probing batch, each beside a row of the built side.
#[derive(Default)]
struct Pairs {
    probing: Vec<u32>,
    built: Vec<u32>,
}

impl<'p> HashJoin<'p> {
    pub fn new(
        (kind, conditions): (JoinType, &'p [Expr]),
        (built, keys): (Batch, &[Vector]),
        needed: Places,
    ) -> Self {
        let mut table = KeyTable::for_joins(keys.len());
        let numbers = table.insert(keys, built.rows).keys;
        let keyed = || {
            (0..built.rows as u32)
                .zip(&numbers)
                .filter(|(_, key)| **key != NO_KEY)
        };
        let mut starts = vec![0; table.count() + 1];
        keyed().for_each(|(_, key)| starts[*key as usize] += 1);
        for key in 1..starts.len() {
            starts[key] += starts[key - 1];
        }
        let mut rows = vec![0; starts[table.count()] as usize];
        for (row, key) in keyed().rev() {
            starts[*key as usize] -= 1;
            rows[starts[*key as usize] as usize] = row;
        }
        Self {
            kind,
            conditions,
            needed,
            built,
            table,
            starts,
            rows,
        }
    }

    /// The memory beside the built rows.
    pub fn bytes(&self) -> usize {
        self.table.bytes() + size_of_val(&self.starts[..]) + size_of_val(&self.rows[..])
    }

    pub fn probe(
        &self,
        (batch, keys): (&Batch, &[Vector]),
        ctx: &mut ExecCtx<'_>,
        emit: &mut Emit<'_>,
    ) -> Result<()> {
        let numbers = self.table.find(keys, batch.rows);
        let (place, known) = match self.kind {
            JoinType::Inner | JoinType::Left | JoinType::Single => {
                return self.join(batch, &numbers, ctx, emit);
            }
            JoinType::Semi => {
                let matched = self.matched(batch, &numbers, ctx)?;
                return emit(batch.only(&self.needed).filter(&matched)?, ctx);
            }
            JoinType::Exists(place) => (place, None),
            JoinType::In(place) => {
                let has_null = self.rows.len() < self.built.rows;
                let is_known = |row: usize| {
                    let is_absent = !has_null && !keys.iter().any(|key| key.is_null(row));
                    numbers[row] != NO_KEY || is_absent || self.built.rows == 0
                };
                (
                    place,
                    Some(BooleanBuffer::collect_bool(batch.rows, is_known)),
                )
            }
        };
        let matched = self.matched(batch, &numbers, ctx)?;
        let mut marked = batch.only(&self.needed);
        let marks = BooleanArray::new(matched, known.map(NullBuffer::new));
        marked.columns.push((place, marks.into()));
        emit(marked, ctx)
    }

    fn candidates(&self, key: u32) -> &[u32] {
        &self.rows[self.starts[key as usize] as usize..self.starts[key as usize + 1] as usize]
    }

    fn join(
        &self,
        batch: &Batch,
        keys: &[u32],
        ctx: &mut ExecCtx<'_>,
        emit: &mut Emit<'_>,
    ) -> Result<()> {
        let mut is_matched = vec![false; batch.rows];
        let rows = (0..)
            .zip(keys.iter().copied())
            .filter(|(_, key)| *key != NO_KEY);
        self.pairs((batch, rows), 0..usize::MAX, ctx, &mut |pairs, ctx| {
            for row in &pairs.probing {
                let is_repeated = std::mem::replace(&mut is_matched[*row as usize], true);
                if is_repeated && self.kind == JoinType::Single {
                    return Err(more_than_one_row());
                }
            }
            emit(self.combined(batch, pairs, &self.needed)?, ctx)
        })?;
        if self.kind == JoinType::Inner {
            return Ok(());
        }
        let unmatched = BooleanBuffer::collect_bool(batch.rows, |row| !is_matched[row]);
        let mut alone = batch.only(&self.needed).filter(&unmatched)?;
        let places = self.built.only(&self.needed).columns.into_iter();
        alone
            .columns
            .extend(places.map(|(place, _)| (place, Vector::Constant(Value::Null))));
        emit(alone, ctx)
    }

    /// The rows that have a match. Each round tries twice as many candidates of the others.
    fn matched(&self, batch: &Batch, keys: &[u32], ctx: &mut ExecCtx<'_>) -> Result<BooleanBuffer> {
        let has_key = BooleanBuffer::collect_bool(batch.rows, |row| keys[row] != NO_KEY);
        if self.conditions.is_empty() {
            return Ok(has_key);
        }
        let (mut is_matched, mut open) = (vec![false; batch.rows], selected(&has_key));
        let mut tried = 0..2;
        while !open.is_empty() {
            let rows = open.iter().map(|row| (*row, keys[*row as usize]));
            self.pairs((batch, rows), tried.clone(), ctx, &mut |pairs, _| {
                pairs
                    .probing
                    .iter()
                    .for_each(|row| is_matched[*row as usize] = true);
                Ok(())
            })?;
            let has_more = |row: usize| self.candidates(keys[row]).len() > tried.end;
            open.retain(|row| !is_matched[*row as usize] && has_more(*row as usize));
            tried = tried.end..2 * tried.end;
        }
        Ok(BooleanBuffer::collect_bool(batch.rows, |row| {
            is_matched[row]
        }))
    }

    /// Pairs each row with the candidates of its key at the positions `tried`. Passes those that meet the
    /// conditions to `f`, in pieces of bounded size.
    fn pairs(
        &self,
        (batch, rows): (&Batch, impl Iterator<Item = (u32, u32)>),
        tried: Range<usize>,
        ctx: &mut ExecCtx<'_>,
        f: &mut dyn FnMut(&Pairs, &mut ExecCtx<'_>) -> Result<()>,
    ) -> Result<()> {
        let mut flush = |mut pairs: Pairs| {
            ctx.steps(pairs.built.len() as u64)?;
            if !self.conditions.is_empty() {
                let both = self.combined(batch, &pairs, &places_of(self.conditions))?;
                let all = BooleanBuffer::new_set(both.rows);
                let kept = selected(&passing(self.conditions, &both, all, ctx)?);
                for side in [&mut pairs.probing, &mut pairs.built] {
                    *side = kept.iter().map(|at| side[*at as usize]).collect();
                }
            }
            f(&pairs, ctx)
        };
        let mut pairs = Pairs::default();
        for (row, key) in rows {
            let candidates = self.candidates(key);
            for other in &candidates[tried.start..tried.end.min(candidates.len())] {
                pairs.probing.push(row);
                pairs.built.push(*other);
                if pairs.built.len() == ROW_GROUP_ROWS {
                    flush(std::mem::take(&mut pairs))?;
                }
            }
        }
        flush(pairs)
    }

    fn combined(&self, batch: &Batch, pairs: &Pairs, places: &Places) -> Result<Batch> {
        let mut both = batch.only(places);
        // If each row has one match, the probing side stays as it is.
        if !pairs.probing.iter().copied().eq(0..batch.rows as u32) {
            both = both.take(&pairs.probing)?;
        }
        both.columns
            .extend(self.built.only(places).take(&pairs.built)?.columns);
        Ok(both)
    }
}
