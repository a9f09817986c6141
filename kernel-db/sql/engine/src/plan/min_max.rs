//! `min` and `max` of a column that a key delivers in order: only the first row is read.

use super::access::Access;
use super::choose::{self, Planned};
use super::expr::{AggregateCall, Expr};
use super::{Source, Step};
use crate::DataType;
use crate::aggregate::AggregateKind;

/// Plans one scan for each call, whose first row holds the call's result. None unless all calls
/// are `min` or `max` of a column of the only table, and keys deliver all the orders.
pub fn plan(
    steps: &[Step],
    conditions: &[Expr],
    calls: &[AggregateCall],
    types: &[DataType],
) -> Option<(Vec<Step>, Planned)> {
    let [table] = steps else { return None };
    let unrepeatable = |c: &Expr| c.is_volatile() || c.has_subquery() && calls.len() > 1;
    if !matches!(table.source, Source::Table { .. }) || conditions.iter().any(unrepeatable) {
        return None;
    }
    let (mut scans, mut last) = (Vec::with_capacity(calls.len()), None);
    for call in calls {
        let ([Expr::Column(place)], None) = (call.args.as_slice(), &call.filter) else {
            return None;
        };
        let descending = match call.aggregate.kind {
            AggregateKind::Min => false,
            AggregateKind::Max => true,
            _ => return None,
        };
        let mut conditions = conditions.to_vec();
        conditions.push(Expr::IsNull {
            expr: Box::new(Expr::Column(*place)),
            negated: true,
        });
        let mut scan = [table.clone()];
        let order = vec![(*place, descending)];
        let planned = choose::plan(&mut scan, conditions, Some(&order), true, types);
        let [mut scan] = scan;
        if !planned.sorted {
            return None;
        }
        skip_nulls(&mut scan, *place, descending);
        scans.push(scan);
        last = Some(planned);
    }
    Some((scans, last?))
}

/// Takes the NULLs of the aggregated column out of the scanned range.
fn skip_nulls(scan: &mut Step, place: usize, descending: bool) {
    if let Source::Table {
        table,
        access: Access::Range(range),
        ..
    } = &mut scan.source
        && let Some(index) = range.index
    {
        let next = table.indexes[index].columns.get(range.equal.len());
        if next.is_some_and(|next| next.column == place) {
            range.not_null = Some(descending != range.reverse);
        }
    }
}
