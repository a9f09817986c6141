//! GROUP BY over batches. Each thread has groups of its own, which are merged at the end.

use kernel_base::error::Result;
use kernel_sql_columns::{Batch, BooleanBuffer, KEY, KeyTable, Kind, Places, Vector, selected};
use kernel_sql_engine::aggregate::{Aggregate, State};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::plan::Expr;
use kernel_sql_types::Value;

use super::accumulator::{Accumulator, is_mergeable};
use super::evaluate::{self, Part, all_values, is_too_large, places_of};
use super::ordered_set::{KeptValues, Within};
use super::sort::SORT_ROW_BYTES;

/// A call of a mergeable aggregate, a sum or an average of floating-point numbers, or an aggregate
/// with WITHIN GROUP.
pub struct Call {
    pub aggregate: Aggregate,
    /// None for `count(*)`.
    pub arg: Option<Expr>,
    pub filter: Option<Expr>,
    pub distinct: bool,
    pub within: Option<Within>,
}

/// The places that the keys and the calls read.
pub fn inputs(keys: &[Expr], calls: &[Call]) -> Places {
    let of_calls = calls.iter().flat_map(|c| c.arg.iter().chain(&c.filter));
    places_of(keys.iter().chain(of_calls))
}

/// The pairs of a group and an argument that a DISTINCT call has met.
struct Seen {
    table: KeyTable,
    pairs: Vec<(Vec<u32>, Vector)>,
}

pub struct Groups<'p> {
    keys: &'p [Expr],
    calls: &'p [Call],
    table: KeyTable,
    /// The values of the keys, in the order of the groups' numbers. Their places are their positions.
    values: Vec<Batch>,
    accumulators: Vec<(Accumulator<'p>, Option<Seen>)>,
    /// For each call: the values that it keeps for WITHIN GROUP, with their groups.
    kept: Vec<Vec<(Vec<u32>, Vector)>>,
    /// If the batches have their rows' keys: the least one of each group.
    firsts: Vec<Vec<u8>>,
    /// The number of the last batch that had a row of each group.
    last_batches: Vec<u32>,
    batches: u32,
    /// Of `values`, `firsts`, `kept` and the pairs that were seen.
    bytes: usize,
}

impl<'p> Groups<'p> {
    pub fn new(keys: &'p [Expr], calls: &'p [Call]) -> Self {
        let accumulator = |call: &'p Call| {
            let (table, pairs) = (KeyTable::for_joins(2), Vec::new());
            let seen = call.distinct.then_some(Seen { table, pairs });
            (Accumulator::new(&call.aggregate), seen)
        };
        Self {
            keys,
            calls,
            table: KeyTable::for_groups(keys.len()),
            values: Vec::new(),
            accumulators: calls.iter().map(accumulator).collect(),
            kept: vec![Vec::new(); calls.len()],
            firsts: Vec::new(),
            last_batches: Vec::new(),
            batches: 0,
            bytes: 0,
        }
    }

    pub fn count(&self) -> usize {
        self.table.count()
    }

    pub fn bytes(&self) -> usize {
        let of_call = |(own, seen): &(Accumulator<'_>, Option<Seen>)| {
            own.bytes() + seen.as_ref().map_or(0, |seen| seen.table.bytes())
        };
        self.bytes + self.table.bytes() + self.accumulators.iter().map(of_call).sum::<usize>()
    }

    /// What the least and greatest values may take of `batch`, if each of its rows has a new group.
    pub fn copied_bytes(&self, batch: &Batch) -> usize {
        let copies = self
            .accumulators
            .iter()
            .filter(|(own, _)| own.keeps_values());
        let columns = batch.columns.iter().map(|(_, vector)| vector);
        let widest = columns
            .filter(|vector| vector.ints().is_none())
            .map(Vector::bytes)
            .max();
        copies.count() * widest.unwrap_or(0)
    }

    pub fn add(&mut self, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let evaluated = all_values(self.keys, batch, ctx).and_then(|keys| {
            let args = self
                .calls
                .iter()
                .enumerate()
                .map(|(at, call)| match &call.within {
                    Some(within) if within.keeper != at => Ok(Vec::new()),
                    _ => arguments(call, batch, ctx),
                });
            Ok((keys, args.collect::<Result<Vec<_>>>()?))
        });
        let (keys, args) = match evaluated {
            Err(error) if is_too_large(&error, batch) => {
                return batch.halves().iter().try_for_each(|b| self.add(b, ctx));
            }
            evaluated => evaluated?,
        };
        let groups = self.number(keys, batch.rows)?;
        if let Some((_, keys)) = batch.find(KEY).and_then(Vector::byte_strings) {
            self.note_firsts(&groups, |row| keys.value(row));
        }
        for (call, parts) in args.into_iter().enumerate() {
            for (rows, values) in parts {
                let of_row = |row: &u32| groups[*row as usize];
                let own = rows.map(|rows| Vec::from_iter(rows.iter().map(of_row)));
                self.accumulate(call, &values, own.as_deref().unwrap_or(&groups))?;
            }
        }
        Ok(())
    }

    /// The group of each row.
    fn number(&mut self, keys: Vec<Vector>, rows: usize) -> Result<Vec<u32>> {
        if keys.is_empty() && self.count() > 0 {
            return Ok(vec![0; rows]);
        }
        let inserted = self.table.insert(&keys, rows);
        if !inserted.new.is_empty() {
            let columns = keys.into_iter().enumerate().collect();
            let new = Batch { rows, columns }.take(&inserted.new)?.compact();
            self.bytes += new.bytes();
            self.values.push(new);
        }
        Ok(inserted.keys)
    }

    /// A group's first row in a batch has its least key there.
    fn note_firsts<'k>(&mut self, groups: &[u32], key_of: impl Fn(usize) -> &'k [u8]) {
        self.batches += 1;
        self.firsts.resize(self.table.count(), Vec::new());
        self.last_batches.resize(self.table.count(), 0);
        for (row, group) in groups.iter().map(|group| *group as usize).enumerate() {
            if std::mem::replace(&mut self.last_batches[group], self.batches) == self.batches {
                continue;
            }
            let (first, key) = (&mut self.firsts[group], key_of(row));
            if first.is_empty() {
                self.bytes += size_of_val(first) + key.len();
            }
            if first.is_empty() || *key < **first {
                key.clone_into(first);
            }
        }
    }

    fn accumulate(&mut self, call: usize, values: &Vector, groups: &[u32]) -> Result<()> {
        if self.calls[call].within.is_some() {
            let values = values.expanded(groups.len())?.compact();
            self.bytes += values.bytes() + size_of_val(groups) + groups.len() * SORT_ROW_BYTES;
            self.kept[call].push((groups.to_vec(), values));
            return Ok(());
        }
        let (count, (accumulator, seen)) = (self.table.count(), &mut self.accumulators[call]);
        let Some(seen) = seen else {
            return accumulator.add(values, groups, count);
        };
        let numbers = Vec::from_iter(groups.iter().map(|group| i64::from(*group)));
        let pairs = [Vector::of_ints(Kind::Int8, numbers), values.clone()];
        let new = seen.table.insert(&pairs, groups.len()).new;
        let groups = Vec::from_iter(new.iter().map(|row| groups[*row as usize]));
        let values = values.take(&new)?.compact();
        accumulator.add(&values, &groups, count)?;
        self.bytes += values.bytes() + size_of_val(&groups[..]);
        seen.pairs.push((groups, values));
        Ok(())
    }

    pub fn merge(&mut self, other: Self) -> Result<()> {
        let mut groups = Vec::with_capacity(other.count());
        for batch in other.values {
            let keys = batch.columns.into_iter().map(|(_, vector)| vector);
            groups.append(&mut self.number(keys.collect(), batch.rows)?);
        }
        if !other.firsts.is_empty() {
            self.note_firsts(&groups, |group| &other.firsts[group]);
        }
        for (kept, parts) in self.kept.iter_mut().zip(other.kept) {
            for (mut own, values) in parts {
                own.iter_mut()
                    .for_each(|group| *group = groups[*group as usize]);
                kept.push((own, values));
            }
        }
        for (call, (accumulator, seen)) in other.accumulators.into_iter().enumerate() {
            let Some(seen) = seen else {
                let count = self.count();
                self.accumulators[call]
                    .0
                    .merge(accumulator, &groups, count)?;
                continue;
            };
            for (own, values) in seen.pairs {
                let own = Vec::from_iter(own.iter().map(|group| groups[*group as usize]));
                self.accumulate(call, &values, &own)?;
            }
        }
        Ok(())
    }

    /// The values of the keys, at the places from 0 on.
    pub fn key_values(&self) -> Result<Batch> {
        Batch::concat(&self.values, &(0..self.keys.len()).collect())
    }

    /// The least key of a group's rows.
    pub fn first(&self, group: usize) -> &[u8] {
        self.firsts.get(group).map_or(&[], Vec::as_slice)
    }

    pub fn states(&self, group: usize) -> impl Iterator<Item = Result<State>> {
        self.accumulators
            .iter()
            .map(move |(own, _)| own.state(group))
    }

    /// The keys and then the results, at the places from `first_place` on. Without keys there is always
    /// one group.
    pub fn finish(
        mut self,
        first_place: usize,
        needed: &Places,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Batch> {
        if self.keys.is_empty() {
            self.number(Vec::new(), 1)?;
        }
        let mut batch = self.key_values()?;
        batch
            .columns
            .iter_mut()
            .for_each(|(place, _)| *place += first_place);
        let mut sorted = Vec::with_capacity(self.calls.len());
        for (at, (call, kept)) in self.calls.iter().zip(&mut self.kept).enumerate() {
            let keeps = call.within.as_ref().is_some_and(|own| own.keeper == at);
            let all = self.calls.iter().filter_map(|call| call.within.as_ref());
            let sharing = all.filter(|within| within.keeper == at);
            let values = || KeptValues::new(std::mem::take(kept), batch.rows, sharing, ctx);
            sorted.push(keeps.then(values).transpose()?);
            let within = call.within.as_ref();
            let results = match within.and_then(|own| Some((own, sorted[own.keeper].as_ref()?))) {
                Some((within, values)) => values.results(within, ctx)?,
                None => self.accumulators[at].0.finish(batch.rows)?,
            };
            batch
                .columns
                .push((first_place + self.keys.len() + at, results));
        }
        if needed.contains(&KEY) {
            let firsts = (0..batch.rows).map(|group| Value::bytea(self.first(group).to_vec()));
            batch.columns.push((KEY, firsts.collect()));
        }
        Ok(batch.only(needed))
    }
}

/// The call's argument for the rows that pass its filter.
fn arguments(call: &Call, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<Vec<Part>> {
    let any = Expr::TRUE;
    let arg = call.arg.as_ref().unwrap_or(&any);
    let Some(filter) = &call.filter else {
        // Parts would change the order of the terms.
        if !is_mergeable(&call.aggregate) {
            return Ok(vec![(None, evaluate::values(arg, batch, ctx)?)]);
        }
        return evaluate::parts(arg, batch, ctx);
    };
    let all = BooleanBuffer::new_set(batch.rows);
    let rows = selected(&evaluate::passing(
        std::slice::from_ref(filter),
        batch,
        all,
        ctx,
    )?);
    let values = evaluate::values(arg, &batch.only(&places_of([arg])).take(&rows)?, ctx)?;
    Ok(vec![(Some(rows), values)])
}
