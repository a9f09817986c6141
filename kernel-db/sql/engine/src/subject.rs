//! What a statement is about, for the node's statistics: the function that it calls or the table
//! that it accesses, and its partition key.

use std::borrow::Cow;

use crate::Value;
use crate::catalog::Flag;
use crate::exec::eval_pure;
use crate::plan::{Expr, Plan, Query, QueryBody, Routing, Site, Source, Step};
use crate::prepare::{Prepared, Route};
use kernel_base::transaction::Slot;

/// An object of the catalogue, by its `Meta::oid`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The stored function of `SELECT f(..)` or `SELECT .. FROM f(..)`.
    Function(u32),
    /// The table that the statement writes, or the first one that it reads.
    Table(u32),
}

impl Subject {
    pub fn oid(self) -> u32 {
        let (Self::Function(oid) | Self::Table(oid)) = self;
        oid
    }
}

impl Prepared {
    pub fn subject(&self) -> Option<Subject> {
        match (&self.plan, self.inlined_call) {
            (Plan::Query(query), Some(oid)) if is_one_expression(query) => {
                Some(Subject::Function(oid))
            }
            (plan, _) => of_plan(plan),
        }
    }

    /// True if it may call `wait_for_change`, `wait_in_line` or `lease_recalls`.
    pub fn may_wait(&self) -> bool {
        self.dependencies.has(Flag::WAITS)
    }

    /// The home of the tables that it uses, if they have one.
    pub fn home(&self) -> Option<Slot> {
        self.routing.home()
    }

    /// The partition key under these parameters, if the statement touches only one slot.
    pub fn partition_key<'a>(&'a self, params: &'a [Value]) -> Option<Cow<'a, Value>> {
        let (Routing::Sites(sites), Ok(Route::Slot(_))) = (&self.routing, self.route(params))
        else {
            return None;
        };
        let key = sites.iter().find_map(|site| match site {
            Site::Key(Expr::Param(index)) => params.get(*index).map(Cow::Borrowed),
            Site::Key(Expr::Const(value)) => Some(Cow::Borrowed(value)),
            Site::Key(expr) => eval_pure(expr, params).ok().map(Cow::Owned),
            _ => None,
        });
        key.filter(|key| !key.is_null() && !self.has_home)
    }
}

fn is_one_expression(query: &Query) -> bool {
    let QueryBody::Select { steps, project, .. } = &query.body else {
        return false;
    };
    steps.is_empty() && matches!(&project[..], [one] if !matches!(one, Expr::Subquery { .. }))
}

fn of_plan(plan: &Plan) -> Option<Subject> {
    let rules = match plan {
        Plan::Query(query) => return of_query(query),
        Plan::With(with) => return of_plan(with.main()?),
        Plan::Insert(insert) => &insert.rules,
        Plan::Update(update) => &update.rules,
        Plan::Delete(delete) => &delete.rules,
        Plan::Do(..) | Plan::Explain(_) | Plan::Nothing => return None,
    };
    Some(Subject::Table(rules.table.meta.oid))
}

fn of_query(query: &Query) -> Option<Subject> {
    let QueryBody::Select { steps, project, .. } = &query.body else {
        return None;
    };
    let from = steps.iter().chain(&query.sets).find_map(of_step);
    from.or_else(|| project.iter().find_map(of_call))
}

fn of_step(step: &Step) -> Option<Subject> {
    match &step.source {
        Source::Table { table, .. } => Some(Subject::Table(table.meta.oid)),
        Source::Query(query) => of_query(query),
        Source::Functions { calls, .. } => calls.iter().flat_map(|c| &c.args).find_map(of_call),
        Source::System { .. } | Source::Working { .. } => None,
    }
}

fn of_call(expr: &Expr) -> Option<Subject> {
    match expr {
        Expr::Routine(call) => Some(Subject::Function(call.def.meta.oid)),
        Expr::Cast { expr, .. } => of_call(expr),
        _ => None,
    }
}

impl AsRef<Self> for Prepared {
    fn as_ref(&self) -> &Self {
        self
    }
}
