//! EXPLAIN: the operators of a plan with their access paths, and the partitions that it touches.
//! Only the operators of a batch plan have estimates.

mod access;
mod operators;
mod output;

use std::collections::HashMap;
use std::time::Duration;

use crate::plan::{Expr, Plan, Query, QueryBody, Routing, Site};
use crate::{DataType, Value, text};
use access::expr_text;
use kernel_base::error::Result;

const ALL: &str = "all";
const HOME: &str = "one, the database's home";

#[derive(Debug)]
pub struct Explain {
    pub plan: Plan,
    pub partitions: String,
    /// The explained statement may write.
    pub writes: bool,
    pub options: Options,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// The statement runs.
    pub analyze: bool,
    /// The execution time is shown.
    pub summary: bool,
    pub json: bool,
    pub statistics: Refresh,
}

/// The tables whose statistics are gathered first. ANALYZE runs as such an EXPLAIN.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Refresh {
    #[default]
    None,
    /// Those that the query reads.
    Own,
    /// All of the database that the role may read.
    All,
}

/// What EXPLAIN ANALYZE has observed.
pub struct Measured {
    pub actuals: Actuals,
    pub time: Duration,
    pub steps: u64,
}

/// Tells the counters of one plan node apart.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Operator {
    /// Of a query: its result. Its loops are those of all operators of the query.
    Output,
    Sort,
    Unique,
    /// Of a query: its rows before DISTINCT, ORDER BY and LIMIT.
    Body,
    Aggregate,
    Step,
    Write,
}

/// How often an operator ran, and how many rows it returned in all.
#[derive(Clone, Copy, Default)]
struct Actual {
    loops: u64,
    rows: u64,
}

/// An operator of a batch plan. Its inputs are the following lines of greater depth.
#[derive(Clone)]
pub struct BatchLine {
    pub depth: usize,
    pub title: String,
    pub estimate: u64,
    /// None if the plan has not run.
    pub rows: Option<u64>,
    /// Of a scan: the rows of the row groups that it has skipped by their bounds.
    pub skipped: u64,
    /// Of the first line: the plan computes the window functions of its query.
    pub has_windows: bool,
}

/// Counters and batch plans, by the address of their plan node.
#[derive(Clone, Default)]
pub struct Actuals {
    counters: HashMap<(usize, Operator), Actual>,
    batch_plans: HashMap<usize, Vec<BatchLine>>,
}

impl Actuals {
    #[cold]
    pub fn add<T>(&mut self, node: &T, operator: Operator, loops: u64, rows: u64) {
        let key = (std::ptr::from_ref(node).addr(), operator);
        let actual = self.counters.entry(key).or_default();
        actual.loops += loops;
        actual.rows += rows;
    }

    pub fn set_batch_plan(&mut self, query: &Query, lines: Vec<BatchLine>) {
        self.batch_plans
            .insert(std::ptr::from_ref(query).addr(), lines);
    }

    fn batch_plan(&self, query: &Query) -> &[BatchLine] {
        let lines = self.batch_plans.get(&std::ptr::from_ref(query).addr());
        lines.map_or(&[], Vec::as_slice)
    }

    fn get<T>(&self, node: &T, operator: Operator) -> Actual {
        let key = (std::ptr::from_ref(node).addr(), operator);
        self.counters.get(&key).copied().unwrap_or_default()
    }
}

/// An operator. Its children are the following lines of greater depth.
struct Line {
    depth: usize,
    title: String,
    details: Vec<String>,
    actual: Option<Actual>,
}

impl Explain {
    pub fn needs_statistics(&self) -> bool {
        if self.options.statistics != Refresh::None {
            return true;
        }
        let (Plan::Query(query), false, ALL | HOME) = (&self.plan, self.writes, &*self.partitions)
        else {
            return false;
        };
        let mut operators = 0;
        query.walk(&mut |query| {
            if let QueryBody::Select {
                steps, grouping, ..
            } = &query.body
            {
                operators += steps.len() + usize::from(grouping.is_some() || query.distinct);
            }
        });
        operators > 1
    }

    /// The result: a row for each line of text, or one JSON value. `may_push_down` says of a
    /// table's storage id whether a read can scan the table inside the partitions. `expected` has
    /// the batch plans of a statement that has not run.
    pub fn rows(
        &self,
        measured: Option<&Measured>,
        expected: &Actuals,
        may_push_down: &dyn Fn(u32) -> bool,
    ) -> Result<Vec<Vec<Value>>> {
        let lines = operators::lines(
            &self.plan,
            measured.map(|m| &m.actuals),
            expected,
            &|table| !self.writes && may_push_down(table),
        );
        let summary = measured.filter(|_| self.options.summary);
        if self.options.json {
            let json = output::json(&lines, &self.partitions, summary);
            return Ok(vec![vec![text::from_text(&json, DataType::Json)?]]);
        }
        let text = output::text(&lines, &self.partitions, summary);
        Ok(text.into_iter().map(|l| vec![Value::text(l)]).collect())
    }
}

/// The partitions that a statement touches, in words.
pub fn partitions(routing: &Routing, writes: bool) -> String {
    let sites = match routing {
        Routing::Nothing if writes => return "any one".to_string(),
        Routing::Nothing => return "none".to_string(),
        Routing::Sites(sites) => sites,
    };
    let mut keys: Vec<String> = Vec::new();
    for site in sites {
        let mut add = |e: &Expr| {
            let text = expr_text(e);
            if !keys.contains(&text) {
                keys.push(text);
            }
        };
        match site {
            Site::Home(slot) => add(&Expr::Const(Value::Int8((*slot).into()))),
            Site::Key(e) => add(e),
            Site::AnyOf(list) => list.iter().for_each(add),
            Site::Elements(array) => return format!("those of the keys in {}", expr_text(array)),
            Site::Computed if writes => {}
            Site::Computed | Site::Unknown => return ALL.to_string(),
        }
    }
    let more = if routing.may_leave() {
        ", and others if it finds their keys"
    } else {
        ""
    };
    match keys.as_slice() {
        [] if routing.may_leave() => ALL.to_string(),
        [_] if routing.home().is_some() => format!("{HOME}{more}"),
        [only] => format!("one, of key {only}{more}"),
        several => format!("those of keys {}{more}", several.join(", ")),
    }
}

/// The operators of a row plan, one on each line. It leaves out conditions, which may hold values.
pub fn outline(plan: &Plan) -> String {
    let lines = operators::lines(plan, None, &Actuals::default(), &|_| false);
    Vec::from_iter(
        lines
            .iter()
            .map(|line| "  ".repeat(line.depth) + &line.title),
    )
    .join("\n")
}
