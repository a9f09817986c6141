//! The best access path of one table: which key or index serves the most conditions, or the order.

use super::Each;
use super::access::{Access, Bound, KeyPart, RangeAccess};
use super::candidates::Candidate;
use super::choose::Order;
use super::computed::Usable;
use super::expr::CompareOp;
use super::join::Reads;
use crate::DataType;
use crate::catalog::{IndexState, Table};

pub(super) struct Path {
    pub access: Access,
    /// Conditions that the access path itself keeps.
    pub used: Vec<usize>,
    pub each: Option<Each>,
    pub sorted: bool,
    score: (usize, bool, bool),
}

impl Path {
    pub fn reads(&self, offset: usize) -> Reads {
        let mut reads = Reads::default();
        self.access.expressions(&mut |e| reads.add(e, offset));
        reads
    }
}

pub(super) fn best_path(
    table: &Table,
    offset: usize,
    found: &[Candidate],
    order: Option<&Order>,
    limited: bool,
    everywhere: bool,
    usable: &Usable,
) -> Path {
    let own_types = &usable.types;
    let primary: Vec<(usize, bool)> = table.primary_key.iter().map(|c| (*c, false)).collect();
    let mut best = path(
        table, None, &primary, offset, found, order, limited, own_types,
    );
    for (i, index) in table.indexes.iter().enumerate() {
        // The entries of a global index are in other partitions than the rows.
        if index.state != IndexState::Ready || (table.is_global(index) && !everywhere) {
            continue;
        }
        let Some(mut columns) = usable.keys(index) else {
            continue;
        };
        // The position of an expression must not be taken for a column of a later step.
        let end = offset + table.columns.len();
        let order =
            order.filter(|order| index.is_plain() || order.iter().all(|(place, _)| *place < end));
        // Rows of one index key follow in primary key order: its columns are part of the key.
        columns.extend(table.primary_key.iter().map(|c| (*c, false)));
        let other = path(
            table,
            Some(i),
            &columns,
            offset,
            found,
            order,
            limited,
            own_types,
        );
        // Of two paths that are equal otherwise, the one without a list of keys is walked once.
        let rank = |path: &Path| (path.score, path.each.is_none());
        let reads_less = index.predicate.is_some() && rank(&other) == rank(&best);
        if rank(&other) > rank(&best) || reads_less {
            best = other;
        }
    }
    best
}

#[expect(
    clippy::too_many_arguments,
    reason = "one key's view of the planner's findings"
)]
fn path(
    table: &Table,
    index: Option<usize>,
    columns: &[(usize, bool)],
    offset: usize,
    found: &[Candidate],
    order: Option<&Order>,
    limited: bool,
    types: &[DataType],
) -> Path {
    let Prefix {
        equal,
        equal_columns,
        slot_from,
        each,
        mut used,
    } = equal_prefix(table, columns, found, types);
    let indexed = index.map_or(columns.len(), |i| table.indexes[i].columns.len());
    if index.is_none() && equal.len() == columns.len() && !columns.is_empty() {
        return Path {
            access: Access::Point { key: equal },
            used,
            sorted: each.is_none(),
            each,
            score: (usize::MAX, true, true),
        };
    }
    // Rows of one value after another's are in no index's order.
    let order = order.filter(|_| each.is_none());
    let (sorted, reverse) = order.map_or((false, false), |o| {
        delivers(columns, &equal_columns, offset, o)
    });
    let mut range = RangeAccess {
        index,
        equal,
        reverse,
        slot_from,
        stops_early: limited,
        ..RangeAccess::full()
    };
    let ranged = add_bounds(&mut range, columns, found, types, &mut used);
    let length = range.equal.len();
    // An index that neither narrows nor sorts is worse than the table itself.
    let useful = index.is_none() || length > 0 || ranged || sorted;
    let score = match (useful, limited) {
        (false, _) => (0, false, false),
        (true, true) => (length.min(indexed), sorted, ranged),
        (true, false) => (length.min(indexed), ranged, sorted),
    };
    Path {
        access: Access::Range(range),
        used,
        each,
        sorted,
        score,
    }
}

/// Equalities on a key's first columns.
struct Prefix {
    equal: Vec<KeyPart>,
    equal_columns: Vec<usize>,
    slot_from: Option<usize>,
    each: Option<Each>,
    /// Conditions that the prefix keeps.
    used: Vec<usize>,
}

fn equal_prefix(
    table: &Table,
    columns: &[(usize, bool)],
    found: &[Candidate],
    types: &[DataType],
) -> Prefix {
    let mut prefix = Prefix {
        equal: Vec::new(),
        equal_columns: Vec::new(),
        slot_from: None,
        each: None,
        used: Vec::new(),
    };
    for (column, desc) in columns {
        let fits = |c: &&Candidate| {
            let same_list = c.condition.is_some_and(|at| prefix.used.contains(&at));
            let free = c.each.is_none() || prefix.each.is_none() || same_list;
            c.column == *column && c.op == CompareOp::Eq && free
        };
        let candidate = found
            .iter()
            .find(fits)
            .filter(|_| !prefix.equal_columns.contains(column));
        let Some(candidate) = candidate else { break };
        if table.partition_column() == Some(*column) {
            prefix.slot_from = Some(prefix.equal.len());
        }
        prefix.used.extend(candidate.condition);
        if let Some(each) = &candidate.each {
            prefix.each = Some(each.clone());
        }
        prefix.equal_columns.push(*column);
        prefix.equal.push(KeyPart {
            expr: candidate.value.clone(),
            to: types[*column],
            desc: *desc,
        });
    }
    // A list of rows is of use only if the prefix takes all their columns.
    let mut lists = found
        .iter()
        .filter(|c| c.each.is_some())
        .filter_map(|c| c.condition);
    let partial = lists.find(|at| {
        let taken = prefix.used.iter().filter(|used| *used == at).count();
        taken > 0 && taken < found.iter().filter(|c| c.condition == Some(*at)).count()
    });
    if partial.is_some() {
        let others = found.iter().filter(|c| c.condition != partial);
        return equal_prefix(table, columns, &others.cloned().collect::<Vec<_>>(), types);
    }
    prefix
}

/// Bounds on the first column that has no equality. Only for values of the column's own type: the key is bytes.
fn add_bounds(
    range: &mut RangeAccess,
    columns: &[(usize, bool)],
    found: &[Candidate],
    types: &[DataType],
    used: &mut Vec<usize>,
) -> bool {
    let Some((column, desc)) = columns.get(range.equal.len()) else {
        return false;
    };
    let mut ranged = false;
    for candidate in found.iter().filter(|c| c.column == *column) {
        let part = KeyPart {
            expr: candidate.value.clone(),
            to: types[*column],
            desc: *desc,
        };
        let (target, inclusive) = match candidate.op {
            CompareOp::Gt => (&mut range.lower, false),
            CompareOp::Ge => (&mut range.lower, true),
            CompareOp::Lt => (&mut range.upper, false),
            CompareOp::Le => (&mut range.upper, true),
            CompareOp::Eq | CompareOp::Ne => continue,
        };
        if target.is_none() {
            *target = Some(Bound { part, inclusive });
            used.extend(candidate.condition);
            ranged = true;
        }
    }
    ranged
}

/// Whether walking the key gives `order`, and whether backwards. Columns bound by equality do not matter.
fn delivers(
    columns: &[(usize, bool)],
    equal: &[usize],
    offset: usize,
    order: &Order,
) -> (bool, bool) {
    let mut reverse = None;
    let mut rest = columns.iter().filter(|(c, _)| !equal.contains(c));
    for (place, desc) in order {
        let Some(own) = place.checked_sub(offset) else {
            return (false, false);
        };
        if equal.contains(&own) {
            continue;
        }
        match rest.next() {
            Some((column, key_desc)) if *column == own => {
                let against = key_desc != desc;
                if *reverse.get_or_insert(against) != against {
                    return (false, false);
                }
            }
            _ => return (false, false),
        }
    }
    (true, reverse.unwrap_or(false))
}
