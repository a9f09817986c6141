//! Which parts of a plan can be pushed down. The executor and EXPLAIN both ask here.

use kernel_sql_engine::plan::{
    Access, Expr, Grouping, JoinKind, Query, QueryBody, RangeAccess, Source, Step,
};

use super::expr::{is_constant, is_portable};
use super::partial::is_partial;

pub fn is_constant_access(access: &Access) -> bool {
    let mut constant = true;
    access.expressions(&mut |e| constant &= is_constant(e));
    constant
}

/// The range of a forward scan by primary key that is the same for the whole statement.
pub fn range(access: &Access) -> Option<&RangeAccess> {
    match access {
        Access::Range(range)
            if range.index.is_none() && !range.reverse && range.search.is_none() =>
        {
            is_constant_access(access).then_some(range)
        }
        _ => None,
    }
}

/// The way to all rows of a table, if it does not depend on other steps. A fragment cannot apply
/// a guard or record reads, so a table that needs either has none.
pub fn whole_access(step: &Step) -> Option<&Access> {
    if step.captured_table().is_some() {
        return None;
    }
    let Source::Table {
        access,
        guard: None,
        ..
    } = &step.source
    else {
        return None;
    };
    let scan = step.hash.as_ref().and_then(|hash| hash.scan.as_ref());
    Some(scan.unwrap_or(access)).filter(|access| step.each.is_none() && is_constant_access(access))
}

/// The conditions on the step's own columns by which a partition may drop rows.
pub fn conditions(step: &Step) -> Vec<&Expr> {
    let all = match &step.on {
        _ if step.kind.keeps_right() => &[],
        Some(Expr::And(list)) => &list[..],
        other => other.as_slice(),
    };
    let is_own = |condition: &&Expr| {
        let mut own = true;
        condition.columns(&mut |place| own &= place >= step.offset);
        own && is_portable(condition)
    };
    // A condition with effects must still see every row that reaches it.
    let has_no_effect = |condition: &&Expr| {
        let mut effects = condition.is_volatile();
        condition.walk(&mut |e| {
            if let Expr::Subquery { query, .. } = e {
                query.walk(&mut |query| query.expressions(&mut |e| effects |= e.is_volatile()));
            }
        });
        !effects
    };
    all.iter()
        .take_while(has_no_effect)
        .filter(is_own)
        .collect()
}

/// True if `allows` holds for the storage id of each table that the steps scan.
pub fn tables_allow(steps: &[Step], allows: &dyn Fn(u32) -> bool) -> bool {
    steps.iter().all(|step| match &step.source {
        Source::Table { table, .. } => allows(table.id),
        _ => true,
    })
}

/// True if a scan that only filters and projects is worth a fragment.
pub fn is_worthwhile(range: &RangeAccess, conditions: &[&Expr]) -> bool {
    !range.stops_early || !conditions.is_empty()
}

/// The range of a first step whose conditions the partitions can apply completely.
fn complete_range(step: &Step) -> Option<&RangeAccess> {
    let is_plain = step.kind == JoinKind::Inner && step.hash.is_none() && step.after.is_none();
    range(whole_access(step)?).filter(|_| is_plain && step.on.iter().all(is_portable))
}

/// The select list without the columns that are evaluated after the sort.
pub fn early_columns<'q>(
    query: &'q Query,
    project: &'q [Expr],
) -> impl Iterator<Item = (usize, &'q Expr)> {
    project
        .iter()
        .enumerate()
        .filter(|(place, _)| !query.late.contains(place))
}

/// The only step of a query that can take the first rows of each partition.
pub fn top(query: &Query) -> Option<(&Step, &RangeAccess)> {
    let QueryBody::Select {
        steps,
        grouping: None,
        windows,
        project,
        ..
    } = &query.body
    else {
        return None;
    };
    let [step] = &steps[..] else { return None };
    let is_plain = !query.distinct && windows.is_empty() && query.sets.is_empty();
    let is_pushed = is_plain
        && query.is_top()
        && !query.sort.is_empty()
        && query
            .sort
            .iter()
            .all(|key| !query.late.contains(&key.column))
        && early_columns(query, project).all(|(_, e)| is_portable(e));
    Some((step, complete_range(step).filter(|_| is_pushed)?))
}

/// The range of the only step, if the partitions can aggregate it.
pub fn aggregated<'q>(steps: &'q [Step], grouping: &Grouping) -> Option<&'q RangeAccess> {
    let [step] = steps else { return None };
    let is_plain = matches!(&grouping.sets[..], [set] if !set.has_key.contains(&false));
    let is_pushed = is_plain
        && !grouping.first_rows
        && grouping.keys.iter().all(is_portable)
        && grouping.calls.iter().all(is_partial);
    complete_range(step).filter(|_| is_pushed)
}

pub fn is_aggregated(steps: &[Step], grouping: &Grouping) -> bool {
    aggregated(steps, grouping).is_some()
}

/// For EXPLAIN: what the partitions do for each step of the query.
pub fn describe(query: &Query, allows: &dyn Fn(u32) -> bool) -> Vec<Option<String>> {
    let QueryBody::Select {
        steps, grouping, ..
    } = &query.body
    else {
        return Vec::new();
    };
    if !tables_allow(steps, allows) {
        return Vec::new();
    }
    let is_aggregated = grouping.iter().any(|g| is_aggregated(steps, g));
    let of_step = |(index, step): (usize, &Step)| {
        let Source::Table { table, wanted, .. } = &step.source else {
            return None;
        };
        let last = match index {
            0 if is_aggregated => Some("partial aggregate"),
            0 if top(query).is_some() => Some("top-N"),
            _ => None,
        };
        // A read of one partition starts on its leader, without pushdown.
        let range = range(whole_access(step)?).filter(|_| step.site.is_none())?;
        let conditions = conditions(step);
        let (read, all) = (wanted.iter().flatten().count(), table.columns.len());
        let mut parts = vec![format!("{read} of {all} columns")];
        parts.extend((!conditions.is_empty()).then(|| "filter".to_string()));
        parts.extend(last.map(str::to_string));
        (last.is_some() || is_worthwhile(range, &conditions)).then(|| parts.join(", "))
    };
    steps.iter().enumerate().map(of_step).collect()
}
