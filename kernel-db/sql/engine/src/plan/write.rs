//! Planned INSERT, UPDATE and DELETE.

use std::sync::Arc;

use bytes::Bytes;

use super::expr::Expr;
use super::link::Link;
use super::{BoundTrigger, Query, Step};
use crate::catalog::{Index, Table};
use crate::{DataType, Value, codec};
use kernel_base::error::Result;

/// What every row of a table must keep, compiled.
#[derive(Clone, Debug)]
pub struct RowRules {
    pub table: Arc<Table>,
    pub types: Vec<DataType>,
    /// The positions and the type modifiers of the columns that have one.
    pub modifiers: Vec<(usize, u32)>,
    /// Constraint name and condition over the table's columns.
    pub checks: Vec<(String, Expr)>,
    /// The indexes that have expressions or a predicate.
    pub computed: Vec<ComputedIndex>,
    /// The generated columns, over the row's other columns.
    pub generated: Vec<Assignment>,
    /// The table's foreign keys that the statement can affect.
    pub parents: Vec<Arc<Link>>,
    /// The foreign keys to the table that the statement can affect.
    pub children: Vec<Arc<Link>>,
    /// The checks and actions of `children` may leave the written row's partition.
    pub reaches_far: bool,
    /// The statement assigns a column of a unique key.
    pub changes_key: bool,
    /// The table's triggers that the statement can fire.
    pub triggers: Vec<Arc<BoundTrigger>>,
    /// None unless row-level security restricts the writer.
    pub policies: Option<Arc<RowPolicies>>,
    /// Each row is written before the next one is computed, because a function may see it.
    pub in_order: bool,
    /// In addition, UPDATE or DELETE writes each row before it searches for the next, and so cannot
    /// lock rows in batches.
    pub interleaves_search: bool,
    /// The role that pays for the table, if it has a storage quota.
    pub payer: Option<Arc<crate::catalog::Role>>,
    /// Whose rights allow the statement. A branch stores it with each row.
    pub writer: kernel_base::branch::Writer,
    /// The rows come from another branch, and keep the command of `writer`.
    pub is_merged: bool,
}

/// What row-level security requires of the rows that a statement writes.
#[derive(Debug, Default)]
pub struct RowPolicies {
    pub inserted: Vec<PolicyCheck>,
    pub updated: Vec<PolicyCheck>,
    /// For the existing row that ON CONFLICT DO UPDATE finds.
    pub conflicting: Vec<PolicyCheck>,
}

#[derive(Debug)]
pub struct PolicyCheck {
    /// The name of a restrictive policy; none for the permissive ones together.
    pub name: Option<String>,
    /// Over the table's columns.
    pub condition: Expr,
}

/// The keys and the predicate of an index, over the table's columns.
#[derive(Clone, Debug, PartialEq)]
pub struct ComputedIndex {
    /// `Index::id`.
    pub id: u16,
    pub keys: Vec<(Expr, DataType)>,
    pub predicate: Option<Expr>,
}

impl RowRules {
    /// Rules that need no binding: NOT NULL, type modifiers, and the plain indexes.
    pub fn of(table: &Arc<Table>) -> Self {
        let columns = table.columns.iter().enumerate();
        Self {
            table: Arc::clone(table),
            types: table.types(),
            modifiers: columns
                .filter_map(|(at, column)| Some((at, column.max_len?)))
                .collect(),
            payer: None,
            writer: Default::default(),
            is_merged: false,
            checks: Vec::new(),
            computed: Vec::new(),
            generated: Vec::new(),
            parents: Vec::new(),
            children: Vec::new(),
            reaches_far: false,
            changes_key: false,
            triggers: Vec::new(),
            policies: None,
            in_order: false,
            interleaves_search: false,
        }
    }

    #[inline]
    pub fn has_before_trigger(&self) -> bool {
        self.triggers.iter().any(|own| own.call.trigger.is_before)
    }

    #[inline]
    pub fn has_before_row_trigger(&self) -> bool {
        self.triggers.iter().any(|trigger| trigger.is(true, true))
    }

    /// None for a plain index.
    #[inline]
    pub fn computed(&self, index: &Index) -> Option<&ComputedIndex> {
        self.computed.iter().find(|own| own.id == index.id)
    }

    /// The values of a stored row.
    pub fn decode(&self, stored: &Bytes) -> Result<Vec<Value>> {
        codec::row::decode(&*self.table.arranged(stored)?, &self.types)
    }

    /// True if `assignments` may change `column`: they set it, or a column that it is computed from.
    pub fn changes(&self, assignments: &[Assignment], column: usize) -> bool {
        let mut assigned = assignments.iter().flat_map(Assignment::columns);
        match self.generated.iter().find(|g| g.column == column) {
            Some(generated) => assigned.any(|input| generated.value.reads(input)),
            None => assigned.any(|own| own == column),
        }
    }

    /// The expressions that a write evaluates.
    pub fn expressions(&self) -> impl Iterator<Item = &Expr> {
        let keys = self.computed.iter().flat_map(|index| &index.keys);
        let policies = self.policies.iter();
        let policies = policies.flat_map(|own| [&own.inserted, &own.updated, &own.conflicting]);
        (self.checks.iter().map(|(_, check)| check))
            .chain(policies.flatten().map(|check| &check.condition))
            .chain(keys.map(|(key, _)| key))
            .chain(self.computed.iter().flat_map(|index| &index.predicate))
            .chain(self.generated.iter().map(|generated| &generated.value))
    }
}

#[derive(Clone, Debug)]
pub struct Insert {
    pub rules: RowRules,
    pub source: InsertSource,
    pub conflict: Option<Conflict>,
    /// Over the new row.
    pub returning: Option<Vec<Expr>>,
    /// `returning` also reads the place behind the row: 1 if ON CONFLICT updated it, or else 0.
    pub returns_xmax: bool,
    /// Something evaluated for each row contains one, so all rows are evaluated before the first
    /// is written. False under [`RowRules::in_order`].
    pub subqueries: bool,
}

#[derive(Clone, Debug)]
pub enum InsertSource {
    /// One expression per column of the table, defaults and casts included; none for a hidden row id.
    Values(Vec<Vec<Expr>>),
    /// Rows of the query become the row that `columns` (one per column of the table) is evaluated over.
    Query {
        query: Box<Query>,
        columns: Vec<Expr>,
    },
}

/// ON CONFLICT.
#[derive(Clone, Debug)]
pub struct Conflict {
    /// The keys whose conflicts the action handles. Empty for all.
    pub targets: Vec<ConflictTarget>,
    pub action: ConflictAction,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConflictTarget {
    PrimaryKey,
    /// Position in `Table::indexes`.
    Index(usize),
}

/// Expressions of DO UPDATE see the existing row, then the proposed one (`excluded`).
#[derive(Clone, Debug)]
pub enum ConflictAction {
    Nothing,
    Update {
        assignments: Vec<Assignment>,
        filter: Option<Expr>,
    },
}

#[derive(Clone, Debug)]
pub struct Assignment {
    pub column: usize,
    /// Cast to the column's type.
    pub value: Expr,
    /// For `(a, b) = (subquery)`: one assignment per column, over the record that `value` yields.
    pub fields: Vec<Assignment>,
}

impl Assignment {
    pub fn new(column: usize, value: Expr) -> Self {
        let fields = Vec::new();
        Self {
            column,
            value,
            fields,
        }
    }

    /// The columns that it sets.
    pub fn columns(&self) -> impl Iterator<Item = usize> {
        let others = self.fields.iter().skip(1).map(|field| field.column);
        std::iter::once(self.column).chain(others)
    }
}

impl Conflict {
    /// False if a conflict on this key is an error.
    pub fn handles(&self, target: ConflictTarget) -> bool {
        self.targets.is_empty() || self.targets.contains(&target)
    }

    /// The assignments of DO UPDATE; none for DO NOTHING.
    pub fn assignments(&self) -> &[Assignment] {
        match &self.action {
            ConflictAction::Nothing => &[],
            ConflictAction::Update { assignments, .. } => assignments,
        }
    }
}

#[derive(Clone, Debug)]
pub struct Update {
    pub rules: RowRules,
    /// The table itself, then the tables of FROM.
    pub steps: Vec<Step>,
    pub filter: Option<Expr>,
    /// As in `QueryBody::Select`.
    pub known: Vec<(usize, Expr)>,
    pub assignments: Vec<Assignment>,
    /// Over the new row, then the row of FROM.
    pub returning: Option<Vec<Expr>>,
    /// As in `Insert`.
    pub subqueries: bool,
}

#[derive(Clone, Debug)]
pub struct Delete {
    pub rules: RowRules,
    pub steps: Vec<Step>,
    pub filter: Option<Expr>,
    pub known: Vec<(usize, Expr)>,
    pub returning: Option<Vec<Expr>>,
    /// As in `Insert`.
    pub subqueries: bool,
}
