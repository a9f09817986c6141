//! Which columns of an existing row a write needs.
//!
//! A DELETE needs the keys of the row and of its index entries. An update also needs the columns that
//! it keeps. If a large column is not among these, the executor does not load it (`exec/heads.rs`).

use super::{
    Assignment, ConflictAction, ConflictTarget, Delete, Expr, Insert, RowRules, Source, Step,
    Update,
};
use crate::DataType;
use crate::catalog::{CaptureLevel, Index};

impl RowRules {
    /// The columns that the entries of an index depend on, apart from the primary key.
    pub(crate) fn index_inputs(&self, index: &Index) -> Vec<usize> {
        let Some(computed) = self.computed(index) else {
            return index.columns.iter().map(|key| key.column).collect();
        };
        let mut inputs = Vec::new();
        let keys = computed.keys.iter().map(|(key, _)| key);
        for expr in keys.chain(&computed.predicate) {
            expr.columns(&mut |column| inputs.push(column));
        }
        inputs
    }

    /// True if triggers, foreign keys or a check for a function's writes may look at whole rows.
    fn needs_whole_rows(&self) -> bool {
        let has_links = !self.parents.is_empty() || !self.children.is_empty();
        has_links || !self.triggers.is_empty() || self.in_order
    }

    /// True if any write needs this column of the old row.
    fn needs_old(&self, column: usize) -> bool {
        let table = &self.table;
        self.needs_whole_rows()
            || table.primary_key.contains(&column)
            || table.captures_value_of(CaptureLevel::WriteData, column)
            || table
                .all_indexes()
                .any(|index| self.index_inputs(index).contains(&column))
    }

    /// The same for an update with these assignments.
    fn update_needs_old(&self, assignments: &[Assignment], column: usize) -> bool {
        let mut assigned = assignments.iter().flat_map(Assignment::columns);
        !assigned.any(|own| own == column)
            || assignments.iter().any(|own| own.value.reads(column))
            || self.needs_old(column)
    }
}

/// Lets the only step of a write skip the columns that neither it nor `is_needed` asks for.
fn narrow(steps: &mut [Step], is_needed: impl Fn(usize) -> bool) {
    let [step] = steps else {
        return;
    };
    let mut tested = Vec::new();
    step.expressions(&mut |expr| expr.columns(&mut |column| tested.push(column)));
    let is_needed = |column| tested.contains(&column) || is_needed(column);
    if let Source::Table { table, wanted, .. } = &mut step.source
        && table.leading_fields(is_needed).is_some()
    {
        let types = table.types().into_iter().enumerate();
        *wanted = types.map(|(at, of)| is_needed(at).then_some(of)).collect();
    }
}

impl Delete {
    pub(super) fn note_wanted(&mut self) {
        let is_returned = |column| self.returning.iter().flatten().any(|e| e.reads(column));
        let is_needed = |column| is_returned(column) || self.rules.needs_old(column);
        narrow(&mut self.steps, is_needed);
    }
}

impl Update {
    pub(super) fn note_wanted(&mut self) {
        let is_needed = |column| self.rules.update_needs_old(&self.assignments, column);
        narrow(&mut self.steps, is_needed);
    }
}

impl Insert {
    /// As `Table::leading_fields`, for the row that ON CONFLICT finds under the primary key.
    pub(crate) fn conflicting_fields(&self) -> Option<usize> {
        let (rules, conflict) = (&self.rules, self.conflict.as_ref()?);
        if !conflict.handles(ConflictTarget::PrimaryKey) {
            return None;
        }
        let policies = rules.policies.iter().flat_map(|own| &own.conflicting);
        let conditions = policies.map(|check| &check.condition);
        rules.table.leading_fields(|column| match &conflict.action {
            ConflictAction::Nothing => rules.table.primary_key.contains(&column),
            ConflictAction::Update {
                assignments,
                filter,
            } => {
                rules.update_needs_old(assignments, column)
                    || conditions.clone().chain(filter).any(|e| e.reads(column))
            }
        })
    }

    /// True if each row has the same effects whether or not its key is taken, so that no lookup is
    /// needed.
    pub(crate) fn replaces_rows(&self) -> bool {
        let (rules, table) = (&self.rules, &self.rules.table);
        let Some(ConflictAction::Update {
            assignments,
            filter: None,
        }) = self.conflict.as_ref().map(|conflict| &conflict.action)
        else {
            return false;
        };
        let width = rules.types.len();
        let takes_proposed = |own: &Assignment| {
            own.fields.is_empty()
                && matches!(own.value, Expr::Column(at) if at == width + own.column)
        };
        let is_replaced = |(column, of): (usize, &DataType)| {
            if table.primary_key.contains(&column) {
                // Equal keys of other types may differ, as 1.0 and 1.00 do.
                of.is_int() || matches!(of, DataType::Text | DataType::Uuid | DataType::Bytea)
            } else {
                assignments.iter().any(|own| own.column == column)
            }
        };
        assignments.iter().all(takes_proposed)
            && rules.types.iter().enumerate().all(is_replaced)
            && !rules.needs_whole_rows()
            && !rules.changes_key
            && rules.policies.is_none()
            && table.capture.is_none()
            && table.all_indexes().next().is_none()
    }
}
