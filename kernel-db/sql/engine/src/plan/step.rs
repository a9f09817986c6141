//! The steps of FROM: their sources and join methods.

use std::sync::Arc;

use super::access::Access;
use super::expr::Expr;
use super::query::Query;
use super::rows_call::RowsCall;
use crate::DataType;
use crate::catalog::{CaptureLevel, Table};

/// Tables of one FROM.
pub const TABLES_MAX: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    Inner,
    Left,
    /// Rows of this step without a match come at the end, with nulls for all steps before it.
    Right,
    Full,
}

impl JoinKind {
    /// Rows of this step are kept without a match: everything before it can be null.
    pub fn keeps_right(self) -> bool {
        matches!(self, Self::Right | Self::Full)
    }

    /// Rows before this step are kept without a match: its own columns can be null.
    pub fn keeps_left(self) -> bool {
        matches!(self, Self::Left | Self::Full)
    }
}

/// One table, subquery or function of FROM.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    pub source: Source,
    pub kind: JoinKind,
    /// First place of its columns in the row, and their number.
    pub offset: usize,
    pub width: usize,
    /// Decides whether a row of this step matches the prefix.
    pub on: Option<Expr>,
    /// WHERE conditions that see a left join's nulls.
    pub after: Option<Expr>,
    /// The rows are read once and hashed.
    pub hash: Option<HashKeys>,
    /// The source does not depend on the prefix and is read again and again: keep its rows.
    pub keep: bool,
    /// Hashed or kept rows serve all runs of the query within the statement.
    pub lasting: bool,
    /// A LIMIT may end the query before all rows are read.
    pub stops_early: bool,
    /// A table's possible partition keys, over constants, parameters and outer rows; none if not known.
    pub site: Option<SiteKeys>,
    /// The table's access path is walked once for each of these values, which it sees as place `offset` of the row.
    pub each: Option<Each>,
    /// Of a right or full join: conditions of the inner joins before it, until they are given their places.
    pub early: Vec<Expr>,
}

/// Values of a condition `column IN (...)` or `column = ANY (array)` that an access path uses.
#[derive(Clone, Debug, PartialEq)]
pub enum Each {
    List(Vec<Expr>),
    Elements(Expr),
    /// The rows of a subquery. Its columns are seen as consecutive places.
    Rows(Expr),
    /// The values in a column of the kept rows of a later step. If they are many, `scan` is used.
    Joined {
        step: usize,
        column: usize,
        scan: Box<Access>,
        /// The column holds `tid`s, and the values are their first key fields, of this type.
        tid_key: Option<DataType>,
    },
}

/// Partition keys that a step may read.
#[derive(Clone, Debug, PartialEq)]
pub enum SiteKeys {
    AnyOf(Vec<Expr>),
    /// Elements of an array.
    Elements(Expr),
}

impl Each {
    /// The number of values, if it is known before any expression runs.
    pub fn known_len(&self, params: &[crate::Value]) -> Option<usize> {
        let array = match self {
            Self::List(list) => return Some(list.len()),
            Self::Elements(Expr::Const(array)) => array,
            Self::Elements(Expr::Param(index)) => params.get(*index)?,
            _ => return None,
        };
        crate::array::items(array).map(|items| items.len())
    }

    pub fn expressions(&self, f: &mut dyn FnMut(&Expr)) {
        match self {
            Self::List(list) => list.iter().for_each(f),
            Self::Elements(values) | Self::Rows(values) => f(values),
            Self::Joined { scan, .. } => scan.expressions(f),
        }
    }

    fn expressions_mut(&mut self, f: &mut dyn FnMut(&mut Expr)) {
        match self {
            Self::List(list) => list.iter_mut().for_each(f),
            Self::Elements(values) | Self::Rows(values) => f(values),
            Self::Joined { scan, .. } => scan.expressions_mut(f),
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct HashKeys {
    /// Expressions over the step's own row, and what they must equal.
    pub own: Vec<Expr>,
    pub probe: Vec<Expr>,
    /// Rows that fail it are not kept.
    pub filter: Option<Expr>,
    /// The way to all rows, if the step's own access path is a lookup by the prefix. The executor
    /// then changes from lookups to hashing when that is cheaper.
    pub scan: Option<Access>,
}

#[derive(Clone, Debug, PartialEq)]
#[allow(
    clippy::large_enum_variant,
    reason = "the largest variant is the usual one"
)]
pub enum Source {
    Table {
        table: Arc<Table>,
        alias: String,
        /// Types of its columns; none for one that nobody reads. Those at the end may be missing.
        wanted: Vec<Option<DataType>>,
        access: Access,
        /// Its readable indexes that have expressions or a predicate.
        computed: Vec<super::ComputedIndex>,
        /// The role whose privileges and policies apply.
        reader: u32,
        /// The policies' condition over the table's own columns. The scan returns no other rows.
        guard: Option<Arc<Expr>>,
    },
    System {
        table: Arc<Table>,
    },
    Query(Box<Query>),
    /// The RETURNING rows of a WITH query, or those of the last round inside a recursive one.
    Working {
        id: usize,
        name: String,
        recursive: bool,
    },
    /// Functions that run in lockstep. With `ordinality` a last column numbers the rows.
    Functions {
        calls: Vec<RowsCall>,
        ordinality: bool,
    },
}

impl Step {
    #[inline]
    pub fn guard(&self) -> Option<&Expr> {
        match &self.source {
            Source::Table { guard, .. } => guard.as_deref(),
            _ => None,
        }
    }

    /// The step's table, if that records its reads.
    #[inline]
    pub fn captured_table(&self) -> Option<&Arc<Table>> {
        match &self.source {
            Source::Table { table, .. } if table.captures(CaptureLevel::Reads) => Some(table),
            _ => None,
        }
    }

    /// True if the step reads a spread table only at keys that a subquery gives.
    pub fn has_computed_keys(&self) -> bool {
        let is_spread = matches!(&self.source, Source::Table { table, .. } if table.home.is_none());
        is_spread && self.site.is_none() && matches!(self.each, Some(Each::Rows(_)))
    }

    /// True if the step can run for one row of the steps before it.
    pub fn is_lookup(&self) -> bool {
        let is_hashed = self.hash.as_ref().is_some_and(|hash| hash.scan.is_none());
        !self.keep && !is_hashed && !self.kind.keeps_right()
    }

    /// As [`Expr::has_effects`].
    pub fn has_effects(&self) -> bool {
        let mut found = matches!(&self.source, Source::Query(inner) if inner.has_effects());
        self.expressions(&mut |expr| found |= expr.has_effects());
        found
    }

    /// True if the source and its access path read no other step and no outer row.
    pub fn is_independent(&self) -> bool {
        let reads = super::join::Reads::of_source(self);
        !reads.prefix && !reads.outer && !matches!(self.each, Some(Each::Joined { .. }))
    }

    /// Every row of `source`, with nothing known of it yet.
    pub fn new(source: Source, kind: JoinKind, offset: usize, width: usize) -> Self {
        Self {
            source,
            kind,
            offset,
            width,
            on: None,
            after: None,
            hash: None,
            keep: false,
            lasting: false,
            stops_early: false,
            site: None,
            each: None,
            early: Vec::new(),
        }
    }

    /// The expressions that say which rows the source gives.
    pub(super) fn source_expressions(&self, f: &mut dyn FnMut(&Expr)) {
        match &self.source {
            Source::Table { access, .. } => access.expressions(f),
            Source::Functions { calls, .. } => calls.iter().flat_map(|c| &c.args).for_each(&mut *f),
            Source::System { .. } | Source::Query(_) | Source::Working { .. } => {}
        }
        self.each.iter().for_each(|each| each.expressions(f));
    }

    pub fn expressions(&self, f: &mut dyn FnMut(&Expr)) {
        self.source_expressions(f);
        self.on.iter().chain(&self.after).for_each(&mut *f);
        if let Some(hash) = &self.hash {
            hash.own
                .iter()
                .chain(&hash.probe)
                .chain(&hash.filter)
                .for_each(&mut *f);
            hash.scan.iter().for_each(|scan| scan.expressions(f));
        }
    }

    pub(super) fn expressions_mut(&mut self, f: &mut dyn FnMut(&mut Expr)) {
        match &mut self.source {
            Source::Table { access, .. } => access.expressions_mut(f),
            Source::Functions { calls, .. } => {
                calls.iter_mut().flat_map(|c| &mut c.args).for_each(&mut *f);
            }
            Source::System { .. } | Source::Query(_) | Source::Working { .. } => {}
        }
        self.each
            .iter_mut()
            .for_each(|each| each.expressions_mut(f));
        self.on.iter_mut().chain(&mut self.after).for_each(&mut *f);
        if let Some(hash) = &mut self.hash {
            let keys = hash.own.iter_mut().chain(&mut hash.probe);
            keys.chain(&mut hash.filter).for_each(&mut *f);
            hash.scan
                .iter_mut()
                .for_each(|scan| scan.expressions_mut(f));
        }
    }
}
