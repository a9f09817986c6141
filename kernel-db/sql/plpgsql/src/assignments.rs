//! Which assignments to record variables can reach the statement that is being compiled.
//!
//! An assignment gives a record a **shape**: the number of one of its lists of fields. The analysis
//! may find more shapes than a run can meet, but never fewer.

use std::collections::{BTreeMap, BTreeSet};

use kernel_sql_types::Value;

/// The shape of a record before its first assignment, and after that of NULL.
pub const UNASSIGNED: usize = 0;

/// The shape that a record has at run time, from the value of its mark.
pub fn shape_of(mark: &Value) -> usize {
    match mark {
        Value::Int4(shape) => *shape as usize,
        _ => UNASSIGNED,
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Assignment {
    pub record: usize,
    pub shape: usize,
}

/// What holds at one point of a body.
#[derive(Clone, Debug, Default)]
pub struct Reaching {
    /// By record, indexes of `Assignments::all`.
    assignments: BTreeMap<usize, BTreeSet<usize>>,
    is_unreachable: bool,
}

impl Reaching {
    pub fn unreachable() -> Self {
        Self {
            assignments: BTreeMap::new(),
            is_unreachable: true,
        }
    }

    /// Adds another path to the same point.
    pub fn join(&mut self, other: Self) {
        if self.is_unreachable {
            *self = other;
        } else if !other.is_unreachable {
            for (record, indexes) in other.assignments {
                self.assignments.entry(record).or_default().extend(indexes);
            }
        }
    }
}

/// The start of a statement.
pub struct Start {
    reaching: Reaching,
    assignments: usize,
    reads: usize,
}

#[derive(Clone, Debug, Default)]
pub struct Assignments {
    /// In the order of their compilation.
    all: Vec<Assignment>,
    /// The indexes of those that a statement has relied on, in the same order.
    reads: Vec<usize>,
    now: Reaching,
}

impl Assignments {
    pub fn assign(&mut self, record: usize, shape: usize) {
        self.now.assignments.remove(&record);
        self.may_assign(record, shape);
    }

    /// As `assign`, where the record may also stay as it is.
    pub fn may_assign(&mut self, record: usize, shape: usize) {
        let reaching = self.now.assignments.entry(record).or_default();
        reaching.insert(self.all.len());
        self.all.push(Assignment { record, shape });
    }

    fn reaching(&self, record: usize) -> impl Iterator<Item = usize> {
        let indexes = self.now.assignments.get(&record);
        indexes.into_iter().flatten().copied()
    }

    /// The shapes that a record can have here.
    pub fn shapes(&self, record: usize) -> BTreeSet<usize> {
        let indexes = self.reaching(record);
        indexes.map(|index| self.all[index].shape).collect()
    }

    /// One of `shapes`.
    pub fn latest_shape(&self, record: usize) -> usize {
        let latest = self.reaching(record).last();
        latest.map_or(UNASSIGNED, |index| self.all[index].shape)
    }

    /// Notes that a statement relies on the shape of a record. False if only a run can tell it.
    pub fn read(&mut self, record: usize) -> bool {
        let oldest = self.reaching(record).next();
        self.reads.extend(oldest);
        self.now.is_unreachable || self.shapes(record).len() <= 1
    }

    /// The shapes that statements have relied on.
    pub fn relied_on(&self) -> Vec<Assignment> {
        self.reads.iter().map(|index| self.all[*index]).collect()
    }

    /// Continues behind a check that has found this shape.
    pub fn narrow(&mut self, record: usize, shape: usize) {
        let reaching = self.now.assignments.entry(record).or_default();
        reaching.retain(|index| self.all[*index].shape == shape);
    }

    /// Ends the current path, and returns what held at its end.
    pub fn end_path(&mut self) -> Reaching {
        std::mem::replace(&mut self.now, Reaching::unreachable())
    }

    /// Adds a path that leads here.
    pub fn join(&mut self, other: Reaching) {
        self.now.join(other);
    }

    pub fn start(&self) -> Start {
        Start {
            reaching: self.now.clone(),
            assignments: self.all.len(),
            reads: self.reads.len(),
        }
    }

    /// Begins another path at `start`.
    pub fn restart(&mut self, start: &Start) {
        self.now.clone_from(&start.reaching);
    }

    /// Continues at a point that any statement since `start` may jump to: a handler, the end of a
    /// labelled block, or the head or the end of a loop. Returns true if such a jump to `start`
    /// could bring one of these statements a shape that it was not compiled for.
    pub fn widen(&mut self, start: &Start) -> bool {
        self.restart(start);
        let mut reshaped = BTreeSet::new();
        for index in start.assignments..self.all.len() {
            let Assignment { record, shape } = self.all[index];
            if !self.shapes(record).contains(&shape) {
                reshaped.insert(record);
            }
            self.now
                .assignments
                .entry(record)
                .or_default()
                .insert(index);
        }
        let mut reads = self.reads[start.reads..].iter();
        reads.any(|index| *index < start.assignments && reshaped.contains(&self.all[*index].record))
    }
}
