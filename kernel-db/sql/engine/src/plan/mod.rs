//! Plans: what the binder produces, the executor runs and EXPLAIN prints.
//!
//! A query's FROM is a list of steps. Each step extends the row so far (the prefix) by its own columns, so that every
//! expression of the query sees one flat row: column i of the query is place i of the row.

mod access;
mod candidates;
pub mod choose;
mod collation;
mod computed;
mod domain;
mod equality;
mod expansion;
mod expr;
mod factor;
mod fold;
pub mod implication;
mod join;
pub mod join_order;
mod key_path;
mod link;
mod merge;
pub mod min_max;
mod old_columns;
mod origin;
mod param_uses;
mod places;
mod point;
mod pushdown;
mod query;
mod route;
mod rows_call;
pub mod search;
mod semi_join;
pub mod sites;
mod step;
mod trigger;
mod unused;
mod visibility;
mod volatile;
mod wanted;
mod window;
mod with;
mod write;

pub use access::{Access, Bound, KeyPart, RangeAccess};
pub use domain::{DomainCheck, DomainValue};
pub(crate) use equality::is_identical;
pub use expr::{AggregateCall, AnyOf, CompareOp, Expr, InList, RoutineCall, SubqueryKind};
pub use factor::common_conditions;
pub use kernel_sql_syntax::clauses::Exclusion;
pub use kernel_sql_types::reply::Origin;
pub use link::{Link, Placement, Side, actions_stay_local, index_for};
pub(crate) use origin::declarations_of;
pub use param_uses::ParamUses;
pub use places::Select;
pub use pushdown::Unplanned;
pub use query::{Grouping, GroupingSet, Query, QueryBody, Recursive, SetKind, SortKey, TableLock};
pub use route::{HomeSlots, Routing, Site};
pub use rows_call::{Declaration, RowsCall, RowsFunction};
pub use semi_join::Matches;
pub use step::{Each, HashKeys, JoinKind, SiteKeys, Source, Step, TABLES_MAX};
pub use trigger::BoundTrigger;
pub use visibility::Tables;
pub use window::{FrameBound, FrameUnits, RangeShift, WindowCall, WindowFrame, WindowFunction};
pub use with::{Part, With};
pub use write::{
    Assignment, ComputedIndex, Conflict, ConflictAction, ConflictTarget, Delete, Insert,
    InsertSource, PolicyCheck, RowPolicies, RowRules, Update,
};

/// A planned statement.
#[derive(Debug)]
pub enum Plan {
    Query(Query),
    Insert(Insert),
    Update(Update),
    Delete(Delete),
    /// DO or NOTIFY: a call whose result nobody sees, and its command tag.
    Do(Query, &'static str),
    With(With),
    Explain(Box<crate::explain::Explain>),
    /// DDL, session commands and empty statements: nothing to run in a partition.
    Nothing,
}
