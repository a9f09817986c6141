//! A batch plan as lines of EXPLAIN.

use std::sync::atomic::Ordering;

use kernel_sql_engine::exec::{ExecCtx, Frame};
use kernel_sql_engine::explain::{Actuals, BatchLine};
use kernel_sql_engine::plan::{Query, QueryBody, Source};

use super::choice::{FIRST_TRIAL_STEPS, size, tables_of};
use super::hash_join::JoinType;
use super::plan::{BatchPlan, Node, Operator, Planner};

/// Adds the batch plans of a query that has not run, and of the queries in it, if their tables are large.
pub fn expected_plans(
    query: &Query,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    plans: &mut Actuals,
) {
    let is_forced = ctx.forces_batches();
    if !ctx.allows_batches() {
        return;
    }
    if let Some(tables) = tables_of(query, frame.params, is_forced, ctx)
        && !query.may_stop(false)
        && (is_forced
            || tables
                .iter()
                .any(|own| size(own, ctx).0 > FIRST_TRIAL_STEPS))
        && let Some(plan) = Planner::new(frame, ctx, true).plan(query)
    {
        return plans.set_batch_plan(query, describe(&plan, false));
    }
    query.inner_queries(&mut |inner| expected_plans(inner, frame, ctx, plans));
    if let QueryBody::SetOperation { left, right, .. } = &query.body {
        expected_plans(left, frame, ctx, plans);
        expected_plans(right, frame, ctx, plans);
    }
}

pub fn describe(plan: &BatchPlan<'_>, has_run: bool) -> Vec<BatchLine> {
    let mut lines = Vec::new();
    add(&plan.root, 0, has_run, &mut lines);
    if let Some(root) = lines.first_mut() {
        root.has_windows = plan.windows.is_empty();
    }
    lines
}

fn add(node: &Node<'_>, depth: usize, has_run: bool, lines: &mut Vec<BatchLine>) {
    let (title, inputs): (String, Vec<&Node<'_>>) = match &node.operator {
        Operator::Scan(scan) => {
            let method = match scan.lookups_max {
                Some(_) => "Index Scan",
                None if scan.is_by_rows => "Row Scan",
                None => "Column Scan",
            };
            let mut title = format!("{method} on {}", scan.table.name);
            if let Source::Table { alias, .. } = &scan.step.source
                && *alias != scan.table.name
            {
                title = format!("{title} {alias}");
            }
            (title, Vec::new())
        }
        Operator::Rows { .. } => ("Rows".into(), Vec::new()),
        Operator::Append(inputs) => ("Append".into(), inputs.iter().collect()),
        Operator::Filter(input, _) => ("Filter".into(), vec![input]),
        Operator::Project(input, _) => return add(input, depth, has_run, lines),
        Operator::Group(group) if group.keys.is_empty() => ("Aggregate".into(), vec![&group.input]),
        Operator::Group(group) => ("HashAggregate".into(), vec![&group.input]),
        Operator::Window(window) => ("Window".into(), vec![&window.input]),
        Operator::Join(join) => {
            let kind = match join.kind {
                JoinType::Inner if join.probe_keys.is_empty() => "Cross Join",
                JoinType::Inner => "Hash Join",
                JoinType::Left | JoinType::Single => "Hash Left Join",
                JoinType::Semi => "Hash Semi Join",
                JoinType::Exists(_) | JoinType::In(_) => "Hash Mark Join",
            };
            (kind.into(), vec![&join.probe, &join.build])
        }
    };
    let skipped = match &node.operator {
        // The count would show the bounds of rows that a policy hides.
        Operator::Scan(scan) if scan.step.guard().is_none() => scan.skipped.load(Ordering::Relaxed),
        _ => 0,
    };
    lines.push(BatchLine {
        depth,
        title,
        estimate: node.rows.round() as u64,
        rows: has_run.then(|| node.actual.load(Ordering::Relaxed)),
        skipped,
        has_windows: false,
    });
    for input in inputs {
        add(input, depth + 1, has_run, lines);
    }
}
