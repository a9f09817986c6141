//! The operators of a batch plan.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use kernel_sql_columns::Places;
use kernel_sql_engine::catalog::Table;
use kernel_sql_engine::plan::{Access, Expr, Query, Source, Step};

use crate::evaluate::places_of;
use crate::groups::Call;
use crate::hash_join::JoinType;
use crate::window::Window;

/// The share of rows that pass a condition of which nothing is known.
pub const SELECTIVITY_GUESS: f64 = 0.25;
/// Bounds the filters that one list of conditions becomes, and so the depth of the tree.
const SPLITS_MAX: usize = 4;

pub struct Node<'q> {
    pub operator: Operator<'q>,
    /// The places that its rows can have.
    pub places: Places,
    /// An estimate.
    pub rows: f64,
    /// A condition removes rows in it, so its keys are worth a filter.
    pub is_reduced: bool,
    /// The rows that it has returned.
    pub actual: AtomicU64,
}

pub enum Operator<'q> {
    Scan(Box<Scan<'q>>),
    /// Rows from the row executor, at the places from `base` on. The place before has their positions.
    Rows {
        source: RowSource<'q>,
        base: usize,
    },
    Filter(Box<Node<'q>>, Vec<Expr>),
    /// Adds places to the rows.
    Project(Box<Node<'q>>, Vec<(usize, Expr)>),
    /// The rows of all inputs, each of which has all its places.
    Append(Vec<Node<'q>>),
    Join(Box<Join<'q>>),
    Group(Box<Group<'q>>),
    Window(Box<Window<'q>>),
}

#[derive(Clone, Copy)]
pub enum RowSource<'q> {
    Step(&'q Step),
    Query(&'q Query),
}

pub struct Scan<'q> {
    pub step: &'q Step,
    pub table: &'q Table,
    /// The place of the table's first column.
    pub base: usize,
    /// A range of the primary key that has all rows which meet the conditions.
    pub access: &'q Access,
    /// Each one sees only the rows that have passed the earlier ones.
    pub conditions: Vec<Expr>,
    /// The row executor reads the range, because a policy reads tables or the store has no pushdown.
    pub is_by_rows: bool,
    /// The step's own access path is tried first, for up to so many rows.
    pub lookups_max: Option<u64>,
    /// The rows of the row groups that it has skipped by their bounds.
    pub skipped: Arc<AtomicU64>,
}

impl Scan<'_> {
    /// The step's source, with the columns of the places `read`. The row plan leaves out those that only
    /// its access path needs.
    pub fn step_reading(&self, read: &Places) -> Step {
        let Step {
            kind,
            offset,
            width,
            ..
        } = *self.step;
        let mut step = Step::new(self.step.source.clone(), kind, offset, width);
        (step.each, step.site) = (self.step.each.clone(), self.step.site.clone());
        if let Source::Table { wanted, .. } = &mut step.source {
            let types = (self.base..).zip(self.table.types());
            *wanted = types
                .map(|(place, own)| read.contains(&place).then_some(own))
                .collect();
        }
        step
    }

    /// True if its batches have the keys of their rows, in their order.
    pub fn has_keys(&self) -> bool {
        !self.is_by_rows && self.lookups_max.is_none()
    }
}

pub struct Join<'q> {
    pub kind: JoinType,
    pub probe: Node<'q>,
    /// The side that is hashed.
    pub build: Node<'q>,
    pub probe_keys: Vec<Expr>,
    pub build_keys: Vec<Expr>,
    pub conditions: Vec<Expr>,
}

pub struct Group<'q> {
    pub input: Node<'q>,
    /// The keys and then the results have the places from here on.
    pub base: usize,
    pub keys: Vec<Expr>,
    pub calls: Vec<Call>,
    /// The places that order the input, if a result depends on that order.
    pub order: Option<Vec<usize>>,
}

impl<'q> Node<'q> {
    pub fn new(operator: Operator<'q>, places: Places, rows: f64, is_reduced: bool) -> Self {
        Self {
            operator,
            places,
            rows: rows.max(1.0),
            is_reduced,
            actual: AtomicU64::new(0),
        }
    }

    /// A computed place is computed only for the rows that pass the conditions before its first use.
    pub fn filter(mut self, conditions: Vec<Expr>) -> Self {
        if conditions.is_empty() {
            return self;
        }
        let rows = (self.rows * SELECTIVITY_GUESS).max(1.0);
        if let Operator::Append(inputs) = self.operator {
            let inputs = inputs.into_iter().map(|own| own.filter(conditions.clone()));
            return Self::new(Operator::Append(inputs.collect()), self.places, rows, true);
        }
        let mut splits_left = SPLITS_MAX;
        let mut conditions = conditions.into_iter();
        while let Some(first) = conditions.next() {
            let mut own = vec![first];
            splits_left -= 1;
            if splits_left == 0 {
                own.extend(&mut conditions);
            }
            let mut late = Vec::new();
            self = self.computing_only(places_of(&own), &mut late);
            if let Operator::Filter(_, earlier) = &mut self.operator {
                earlier.append(&mut own);
            } else {
                let places = self.places.clone();
                self = Self::new(Operator::Filter(Box::new(self), own), places, rows, true);
            }
            self.rows = rows;
            self = late.into_iter().fold(self, Self::project);
        }
        self
    }

    /// Removes the expressions that `read` does not need from the projections at the top. `late` gets
    /// them, the lowest projection first.
    fn computing_only(self, mut read: Places, late: &mut Vec<Vec<(usize, Expr)>>) -> Self {
        let Operator::Project(input, exprs) = self.operator else {
            return self;
        };
        let (early, others): (Vec<_>, _) = exprs
            .into_iter()
            .partition(|(place, _)| read.contains(place));
        read.append(&mut places_of(early.iter().map(|(_, expr)| expr)));
        let input = input.computing_only(read, late);
        late.push(others);
        input.project(early)
    }

    pub fn project(self, exprs: Vec<(usize, Expr)>) -> Self {
        if exprs.is_empty() {
            return self;
        }
        let (mut places, rows, is_reduced) = (self.places.clone(), self.rows, self.is_reduced);
        places.extend(exprs.iter().map(|(place, _)| *place));
        Self::new(
            Operator::Project(Box::new(self), exprs),
            places,
            rows,
            is_reduced,
        )
    }

    /// `selectivity` is the share of all pairs of rows that match.
    pub fn join(join: Join<'q>, selectivity: f64) -> Self {
        let (probe, build) = (&join.probe, &join.build);
        let (mut places, matches) = (probe.places.clone(), build.rows * selectivity);
        let per_row = match join.kind {
            JoinType::Inner => matches,
            JoinType::Left => matches.max(1.0),
            JoinType::Semi => matches.min(1.0),
            JoinType::Single | JoinType::Exists(_) | JoinType::In(_) => 1.0,
        };
        match join.kind {
            JoinType::Inner | JoinType::Left | JoinType::Single => places.extend(&build.places),
            JoinType::Exists(place) | JoinType::In(place) => places.extend([place]),
            JoinType::Semi => {}
        }
        let is_reduced = probe.is_reduced || build.is_reduced || per_row < 0.5;
        let rows = probe.rows * per_row;
        Self::new(Operator::Join(Box::new(join)), places, rows, is_reduced)
    }
}
