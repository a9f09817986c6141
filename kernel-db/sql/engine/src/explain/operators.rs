//! A plan as a list of operators.

use super::access::{access_text, key_conditions};
use super::{Actual, Actuals, BatchLine, Line, Operator};
use crate::extensions::batches;
use crate::plan::{Expr, InsertSource, JoinKind, Plan, Query, QueryBody, SetKind, Source, Step};

pub(super) fn lines(
    plan: &Plan,
    actuals: Option<&Actuals>,
    expected: &Actuals,
    pushes_down: &dyn Fn(u32) -> bool,
) -> Vec<Line> {
    let lines = Vec::new();
    let mut writer = Writer {
        actuals,
        expected,
        pushes_down,
        lines,
    };
    writer.plan(plan, 0);
    writer.lines
}

struct Writer<'a> {
    actuals: Option<&'a Actuals>,
    expected: &'a Actuals,
    pushes_down: &'a dyn Fn(u32) -> bool,
    lines: Vec<Line>,
}

impl Writer<'_> {
    fn actual<T>(&self, node: &T, operator: Operator) -> Option<Actual> {
        self.actuals.map(|actuals| actuals.get(node, operator))
    }

    fn line(&mut self, depth: usize, title: impl Into<String>, actual: Option<Actual>) {
        self.lines.push(Line {
            depth,
            title: title.into(),
            details: Vec::new(),
            actual,
        });
    }

    fn plan(&mut self, plan: &Plan, depth: usize) {
        let actual = self.actual(plan, Operator::Write);
        let (verb, rules, steps) = match plan {
            Plan::Query(query) | Plan::Do(query, _) => return self.query(query, depth),
            Plan::With(with) if with.merge.is_some() => {
                self.line(depth, "Merge", actual);
                return with
                    .parts
                    .iter()
                    .for_each(|part| self.plan(&part.plan, depth + 1));
            }
            Plan::With(with) => {
                with.main()
                    .into_iter()
                    .for_each(|main| self.plan(main, depth));
                for part in &with.parts {
                    if let Some((name, _)) = &part.cte {
                        self.line(depth + 1, format!("CTE {name}"), None);
                        self.plan(&part.plan, depth + 2);
                    }
                }
                return;
            }
            Plan::Insert(insert) => {
                self.line(
                    depth,
                    format!("Insert on {}", insert.rules.table.name),
                    actual,
                );
                return match &insert.source {
                    InsertSource::Values(rows) => {
                        self.line(depth + 1, format!("Values: {} row(s)", rows.len()), None);
                    }
                    InsertSource::Query { query, .. } => self.query(query, depth + 1),
                };
            }
            Plan::Update(update) => ("Update", &update.rules, &update.steps),
            Plan::Delete(delete) => ("Delete", &delete.rules, &delete.steps),
            _ => return,
        };
        self.line(depth, format!("{verb} on {}", rules.table.name), actual);
        self.steps(steps, &[], depth + 1);
        for step in steps {
            step.expressions(&mut |e| self.subplans(e, depth + 1));
        }
    }

    fn query(&mut self, query: &Query, mut depth: usize) {
        let loops = self.actual(query, Operator::Output).map_or(0, |a| a.loops);
        let looped = |actual: Option<Actual>| actual.map(|a| Actual { loops, ..a });
        let limited = query.limit.is_some() || query.offset.is_some();
        let unique = query.distinct || !query.distinct_on.is_empty();
        for (present, title, operator) in [
            (limited, "Limit", Operator::Output),
            (!query.sort.is_empty(), "Sort", Operator::Sort),
            (unique, "Unique", Operator::Unique),
            (!query.sets.is_empty(), "ProjectSet", Operator::Body),
        ] {
            if present {
                self.line(depth, title, looped(self.actual(query, operator)));
                depth += 1;
            }
        }
        let body = looped(self.actual(query, Operator::Body));
        let mut both = |title: String, left: &Query, right: &Query| {
            self.line(depth, title, body);
            self.query(left, depth + 1);
            self.query(right, depth + 1);
        };
        match &query.body {
            QueryBody::SetOperation {
                left,
                right,
                kind,
                all,
            } => both(set_name(*kind, *all), left, right),
            QueryBody::Recursive(r) => both("Recursive Union".to_string(), &r.base, &r.step),
            QueryBody::Values(rows) => {
                self.line(depth, format!("Values: {} row(s)", rows.len()), body);
            }
            QueryBody::Select { .. } => match self.select(query, depth, body) {
                Some(first) => depth = first,
                None => return query.expressions_above(&mut |e| self.subplans(e, depth + 1)),
            },
        }
        query.expressions(&mut |e| self.subplans(e, depth));
    }

    /// Returns the depth of the first step. None if a batch plan has run in place of the steps.
    fn select(&mut self, query: &Query, mut depth: usize, body: Option<Actual>) -> Option<usize> {
        let QueryBody::Select {
            steps,
            grouping,
            windows,
            ..
        } = &query.body
        else {
            return Some(depth);
        };
        let batch_plan = self.actuals.unwrap_or(self.expected).batch_plan(query);
        let has_run = batch_plan.first().filter(|_| self.actuals.is_some());
        if !windows.is_empty() && has_run.is_none_or(|root| !root.has_windows) {
            self.line(depth, "WindowAgg", body);
            depth += 1;
        }
        if has_run.is_some() {
            self.batch_plan(batch_plan, depth);
            return None;
        }
        let top = depth;
        if let Some(grouping) = grouping {
            let title = match grouping.keys.is_empty() {
                true if grouping.first_rows => "Aggregate of First Rows",
                true => "Aggregate",
                false => "HashAggregate",
            };
            let groups = self.actual(grouping, Operator::Aggregate).zip(body);
            self.line(
                depth,
                title,
                groups.map(|(g, b)| Actual { rows: g.rows, ..b }),
            );
            depth += 1;
        }
        match grouping {
            _ if steps.is_empty() => self.line(depth, "Result", body),
            Some(g) if g.first_rows => steps
                .chunks(1)
                .for_each(|scan| self.steps(scan, &[], depth)),
            _ => {
                let pushed = batches().map(|own| own.pushed_down(query, self.pushes_down));
                self.steps(steps, &pushed.unwrap_or_default(), depth);
            }
        }
        self.batch_plan(batch_plan, top + 1);
        Some(depth)
    }

    fn batch_plan(&mut self, lines: &[BatchLine], depth: usize) {
        let actual = |line: &BatchLine| line.rows.map(|rows| Actual { loops: 1, rows });
        let Some(root) = lines.first() else { return };
        self.line(depth, "Batch Plan", actual(root));
        for line in lines {
            let mut details = vec![format!("Estimated Rows: {}", line.estimate)];
            if line.skipped > 0 {
                details.push(format!("Rows Skipped by Bounds: {}", line.skipped));
            }
            self.lines.push(Line {
                depth: depth + 1 + line.depth,
                title: line.title.clone(),
                details,
                actual: actual(line),
            });
        }
    }

    fn subplans(&mut self, expr: &Expr, depth: usize) {
        expr.walk(&mut |e| {
            if let Expr::Subquery { query, .. } = e {
                self.line(depth, "SubPlan", None);
                self.query(query, depth + 1);
            }
        });
    }

    /// `pushed` says what the partitions do for each step.
    fn steps(&mut self, steps: &[Step], pushed: &[Option<String>], depth: usize) {
        for (i, step) in steps.iter().enumerate() {
            let mut details: Vec<String> = key_conditions(step).into_iter().collect();
            if step.on.is_some() || step.after.is_some() {
                details.push("Filter".to_string());
            }
            if step
                .hash
                .as_ref()
                .is_some_and(|h| i == 0 || h.scan.is_some())
            {
                details.push("Hashed when that is cheaper".to_string());
            }
            if let Some(Some(pushed)) = pushed.get(i) {
                details.push(format!("Pushed Down: {pushed}"));
            }
            let join = if i == 0 { "" } else { join_name(step) };
            self.lines.push(Line {
                depth: depth + i,
                title: format!("{join}{}", source_name(&step.source)),
                details,
                actual: self.actual(step, Operator::Step),
            });
            if let Source::Query(query) = &step.source {
                self.query(query, depth + i + 1);
            }
        }
    }
}

fn join_name(step: &Step) -> &'static str {
    let hashed = step.hash.as_ref().is_some_and(|hash| hash.scan.is_none());
    match (step.kind, hashed) {
        (JoinKind::Inner, false) => "Nested Loop: ",
        (JoinKind::Inner, true) => "Hash Join: ",
        (JoinKind::Left, false) => "Nested Loop Left Join: ",
        (JoinKind::Left, true) => "Hash Left Join: ",
        (JoinKind::Right, false) => "Nested Loop Right Join: ",
        (JoinKind::Right, true) => "Hash Right Join: ",
        (JoinKind::Full, false) => "Nested Loop Full Join: ",
        (JoinKind::Full, true) => "Hash Full Join: ",
    }
}

fn source_name(source: &Source) -> String {
    match source {
        Source::Table {
            table,
            alias,
            access,
            ..
        } => access_text(table, alias, access),
        Source::System { table } => format!("System Scan on {}.{}", table.schema, table.name),
        Source::Working {
            name, recursive, ..
        } => match recursive {
            true => format!("WorkTable Scan on {name}"),
            false => format!("CTE Scan on {}", name.trim_start_matches('\0')),
        },
        Source::Query(_) => "Subquery Scan".to_string(),
        Source::Functions { calls, .. } => {
            let names: Vec<&str> = calls.iter().map(|call| call.name.as_str()).collect();
            format!("Function Scan on {}", names.join(", "))
        }
    }
}

fn set_name(kind: SetKind, all: bool) -> String {
    let name = match kind {
        SetKind::Union => "Union",
        SetKind::Except => "Except",
        SetKind::Intersect => "Intersect",
    };
    format!("{name}{}", if all { " All" } else { "" })
}
