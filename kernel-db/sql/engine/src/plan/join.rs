//! Join methods: which steps are hashed, and for how long their rows stay valid.

use super::expr::{CompareOp, Expr};
use super::{HashKeys, Query, QueryBody, Source, Step};

/// What an expression depends on, seen from one step.
#[derive(Clone, Copy, Default)]
pub(super) struct Reads {
    /// Columns of earlier steps.
    pub prefix: bool,
    pub own: bool,
    /// Rows of enclosing queries.
    pub outer: bool,
    /// It is volatile or has a subquery, so it must not be copied and evaluated twice.
    pub unrepeatable: bool,
}

impl Reads {
    /// `offset` is the step's first place.
    pub fn of(expr: &Expr, offset: usize) -> Self {
        let mut reads = Self::default();
        reads.add(expr, offset);
        reads
    }

    pub fn add(&mut self, expr: &Expr, offset: usize) {
        self.unrepeatable |= expr.is_volatile() || expr.has_subquery();
        expr.walk(&mut |e| self.outer |= matches!(e, Expr::Outer { .. }));
        expr.columns(&mut |place| match place < offset {
            true => self.prefix = true,
            false => self.own = true,
        });
    }

    /// The dependencies of the step's source and access path.
    pub fn of_source(step: &Step) -> Self {
        let mut reads = Self::default();
        step.source_expressions(&mut |e| reads.add(e, step.offset));
        if let Source::Query(query) = &step.source {
            query.outside(1, &mut |further, _| match further {
                0 => reads.prefix = true,
                _ => reads.outer = true,
            });
        }
        reads
    }

    /// It is a function of the step's own row alone.
    pub fn is_own(self) -> bool {
        self.own && !(self.prefix || self.outer || self.unrepeatable)
    }
}

/// The equalities between an expression over the step's row and one over earlier or outer rows.
pub(super) fn hash_keys(step: &Step, conditions: &[Expr]) -> Option<HashKeys> {
    let reads = |e: &Expr| Reads::of(e, step.offset);
    let is_probe = |r: Reads| (r.prefix || r.outer) && !r.own && !r.unrepeatable;
    let (mut own, mut probe) = (Vec::new(), Vec::new());
    for (a, b) in conditions.iter().flat_map(equality_sides) {
        if reads(a).is_own() && is_probe(reads(b)) {
            own.push(a.clone());
            probe.push(b.clone());
        }
    }
    // A right join returns the rows that fail its condition too.
    let filters = |c: &&Expr| !step.kind.keeps_right() && reads(c).is_own();
    (!own.is_empty()).then(|| HashKeys {
        own,
        probe,
        filter: Expr::all(conditions.iter().filter(filters).cloned().collect()),
        scan: None,
    })
}

/// The two sides of an equality, in both orders.
pub(super) fn equality_sides(condition: &Expr) -> Vec<(&Expr, &Expr)> {
    match condition {
        Expr::Compare {
            op: CompareOp::Eq,
            left,
            right,
        } => vec![(left, right), (right, left)],
        _ => Vec::new(),
    }
}

/// Whether the step's source gives the same rows at each run of its query within one statement.
pub(super) fn is_lasting(step: &Step) -> bool {
    let mut reads = Reads::default();
    match step.hash.as_ref().and_then(|hash| hash.scan.as_ref()) {
        Some(scan) => scan.expressions(&mut |e| reads.add(e, step.offset)),
        None => reads = Reads::of_source(step),
    }
    let constant = match &step.source {
        Source::Working { recursive, .. } => !recursive,
        Source::Query(query) => query.shared.is_some() || is_repeatable(query),
        Source::Table { .. } | Source::System { .. } | Source::Functions { .. } => true,
    };
    constant && !(reads.prefix || reads.outer || reads.unrepeatable)
}

/// Whether the query locks nothing, calls nothing volatile, and does not read the working table of
/// an enclosing recursive query.
pub(super) fn is_repeatable(query: &Query) -> bool {
    let (mut repeatable, mut defined) = (true, Vec::new());
    query.walk(&mut |query| {
        repeatable &= query.locks.is_empty();
        query.expressions(&mut |e| repeatable &= !e.is_volatile());
        match &query.body {
            QueryBody::Recursive(recursive) => defined.push(recursive.id),
            QueryBody::Select { steps, .. } => {
                repeatable &= steps.iter().all(|step| match &step.source {
                    Source::Working { id, recursive, .. } => !recursive || defined.contains(id),
                    _ => true,
                });
            }
            QueryBody::Values(_) | QueryBody::SetOperation { .. } => {}
        }
    });
    repeatable
}
