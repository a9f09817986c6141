//! What an undo would do, or has done.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::Undo;
use super::change::{Image, State};

/// How many rows a report shows, and how many transactions of each dependent.
pub(super) const SAMPLES_MAX: usize = 20;

/// The first names, separated by commas, and the number of the others.
pub(super) fn listed(names: impl IntoIterator<Item = String>) -> String {
    let mut names = names.into_iter();
    let first = Vec::from_iter(names.by_ref().take(SAMPLES_MAX)).join(", ");
    match names.count() {
        0 => first,
        others => format!("{first} and {others} more"),
    }
}

/// The number of events, and their transactions.
type Uses = (i64, BTreeSet<i64>);

#[derive(Clone, Default)]
pub struct Report {
    pub committed: bool,
    /// Why nothing may be reverted.
    pub obstacle: Option<String>,
    /// The rows that are written.
    pub reverts: usize,
    pub conflicts: usize,
    /// The same two numbers for paths.
    pub file_reverts: usize,
    pub file_conflicts: usize,
    pub(super) files: Vec<Value>,
    pub(super) refusals: Vec<String>,
    pub(super) notes: Vec<String>,
    /// The services' tables, with the numbers of their changes.
    pub(super) services: Vec<(String, i64)>,
    tables: Vec<Value>,
    rows: Vec<Value>,
    /// By actor, kind of use and table.
    dependents: BTreeMap<(String, &'static str, String), Uses>,
}

impl Report {
    pub(super) fn refuse(&mut self, table: &str, why: &str) {
        let refusal = format!("{table} cannot be restored: {why}");
        if !self.refusals.contains(&refusal) {
            self.refusals.push(refusal);
        }
    }

    pub(super) fn depends(
        &mut self,
        actor: String,
        kind: &'static str,
        table: &str,
        transaction: i64,
        events: i64,
    ) {
        let uses = self
            .dependents
            .entry((actor, kind, table.into()))
            .or_default();
        uses.0 += events;
        uses.1.insert(transaction);
    }

    /// Takes over the dependents of a preview, which include the readers.
    pub fn with_dependents_of(mut self, preview: Self) -> Self {
        let mut dependents = preview.dependents;
        dependents.append(&mut self.dependents);
        Self { dependents, ..self }
    }

    pub(super) fn count(&mut self, undo: &Undo, states: &[State]) {
        let all = || undo.changes.iter().zip(states);
        self.reverts = states.iter().filter(|state| state.action.is_some()).count();
        self.conflicts = states
            .iter()
            .filter(|state| state.conflict.is_some())
            .count();
        self.tables.clear();
        for (index, table) in undo.tables.iter().enumerate() {
            let own = || all().filter(|(change, _)| change.table == index);
            let count = |is: fn(&State) -> bool| own().filter(|(_, state)| is(state)).count();
            let inserted = own().filter(|(change, _)| change.before.is_none()).count();
            let deleted = own().filter(|(change, _)| change.after.is_none()).count();
            self.tables.push(json!({
                "table": table.name,
                "inserted": inserted,
                "updated": own().count() - inserted - deleted,
                "deleted": deleted,
                "conflicts": count(|state| state.conflict.is_some()),
                "already_reverted": count(|state| state.conflict.is_none() && state.action.is_none()),
                "reverts": count(|state| state.action.is_some()),
            }));
        }
        let conflicting = all().filter(|(_, state)| state.conflict.is_some());
        let others = all().filter(|(_, state)| state.conflict.is_none() && state.action.is_some());
        self.rows.clear();
        for (change, state) in conflicting.chain(others).take(SAMPLES_MAX) {
            let table = &undo.tables[change.table];
            let differing = |image: &Option<Image>, other: &Option<Image>| {
                let values = image.as_ref()?.iter();
                let values = values.filter(|(at, value)| {
                    other
                        .as_ref()
                        .is_none_or(|other| other.get(at) != Some(value))
                });
                let named =
                    values.map(|(at, value)| (table.columns[*at].name.clone(), value.clone()));
                Some(named.collect::<BTreeMap<_, _>>())
            };
            self.rows.push(json!({
                "table": table.name,
                "key": change.key,
                "before": differing(&change.before, &change.after),
                "after": differing(&change.after, &change.before),
                "conflict": state.conflict,
            }));
        }
    }

    pub fn to_json(&self) -> Value {
        let dependents =
            self.dependents
                .iter()
                .map(|((actor, kind, table), (events, transactions))| {
                    let some: Vec<&i64> = transactions.iter().take(SAMPLES_MAX).collect();
                    json!({
                        "actor": actor, "did": kind, "table": table, "events": events,
                        "transactions": transactions.len(), "transaction_ids": some,
                    })
                });
        let services = self.services.iter();
        let services = services.map(|(table, changes)| json!({"table": table, "changes": changes}));
        json!({
            "committed": self.committed,
            "reverts": self.reverts,
            "conflicts": self.conflicts,
            "tables": self.tables,
            "rows": self.rows,
            "file_reverts": self.file_reverts,
            "file_conflicts": self.file_conflicts,
            "files": self.files,
            "dependents": dependents.collect::<Value>(),
            "not_reverted": services.collect::<Value>(),
            "refusals": self.refusals,
            "notes": self.notes,
        })
    }
}
