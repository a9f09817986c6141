//! Sorts the objects that an actor has changed into those that an undo reverts and those that it cannot.

use std::collections::{BTreeMap, BTreeSet};

use tokio_postgres::Client;

use super::report::listed;
use super::services::{Services, effect_of};
use super::table::Table;
use super::{CHANGES_MAX, Error, Result, Undo, files};

const SUMMARY: &str = include_str!("../../sql/undo/summary.sql");
pub(super) const SCHEMA_CHANGES: &str = "schema changes cannot be reverted";

/// An actor's events of one object.
#[derive(Default)]
struct Changed {
    name: String,
    /// None for the database of the undo.
    database: Option<String>,
    /// The number of events of each kind.
    kinds: BTreeMap<String, i64>,
}

impl Changed {
    fn has(&self, kind: &str) -> bool {
        self.kinds.contains_key(kind)
    }

    fn rows(&self) -> i64 {
        let kinds = ["insert", "update", "delete", "truncate"].into_iter();
        kinds.filter_map(|kind| self.kinds.get(kind)).sum()
    }
}

/// The names of what stays changed, by the reason.
type Staying = BTreeMap<String, BTreeSet<String>>;

impl Undo {
    /// Loads the tables to revert, and refuses every other change.
    pub(super) async fn find_tables(&mut self, client: &Client) -> Result<()> {
        let mut staying = Staying::new();
        let mut total = 0;
        for (oid, changed) in self.summary(client).await? {
            // An object that the actor has created and dropped again leaves nothing to revert.
            if !self.is_wanted(oid) || changed.has("create") && changed.has("drop") {
                continue;
            }
            for reason in self.reasons(&changed) {
                let names = staying.entry(reason).or_default();
                names.insert(changed.name.clone());
            }
            if changed.rows() == 0 || changed.database.is_some() {
                continue;
            }
            match Table::load(client, oid).await? {
                None => self.base.refuse(&changed.name, "it has been dropped"),
                Some(table) if self.services.own(&table.name) => {
                    self.base.services.push((table.name, changed.rows()));
                }
                Some(table) if changed.has("truncate") => {
                    let why = "it was truncated, and TRUNCATE records no rows";
                    self.base.refuse(&table.name, why);
                }
                Some(table) => {
                    total += changed.rows();
                    self.tables.push(table);
                }
            }
        }
        self.base.services.sort();
        self.tables.sort_by(|a, b| a.name.cmp(&b.name));
        for (reason, names) in staying {
            let refusal = format!("{reason}: {}", listed(names));
            self.base.refusals.push(refusal);
        }
        if total > CHANGES_MAX {
            return Err(Error::Refused(format!(
                "there are {total} changes, and one undo reverts at most {CHANGES_MAX}; \
                 divide them with --table, or with --since and --until, the newest first"
            )));
        }
        Ok(())
    }

    async fn summary(&mut self, client: &Client) -> Result<BTreeMap<u32, Changed>> {
        let mut objects = BTreeMap::<u32, Changed>::new();
        for row in self.of_actor(client, SUMMARY, &[]).await? {
            let Some(oid) = row.get(2) else {
                let time: String = row.get(5);
                let refusal = format!("capture has a gap at {time}, so the period is not complete");
                self.base.refusals.push(refusal);
                continue;
            };
            let changed = objects.entry(oid).or_default();
            changed.database = row.get(1);
            changed.name = row.get(3);
            changed.kinds.insert(row.get(0), row.get(4));
        }
        Ok(objects)
    }

    /// Why changes of this object stay, whatever its rows and its definition are now.
    fn reasons(&self, changed: &Changed) -> Vec<String> {
        let name = changed.name.as_str();
        let counts_as_files = name == files::TABLE && self.request.files.is_some();
        if let Some(database) = &changed.database {
            let matters =
                !Services::all().own(name) || counts_as_files || effect_of(name).is_some();
            let reason = format!("changes in the database {database} need an undo there");
            return Vec::from_iter(matters.then_some(reason));
        }
        let mut reasons = Vec::new();
        if changed.has("create") || changed.has("alter") || changed.has("drop") {
            reasons.push(SCHEMA_CHANGES.to_owned());
        }
        let is_service = self.services.own(name);
        if let Some(effect) = effect_of(name).filter(|_| is_service) {
            reasons.push(format!("changes of {effect} cannot be reverted"));
        } else if changed.has("uncaptured") && (!is_service || counts_as_files) {
            reasons.push("writes without capture cannot be reverted".to_owned());
        }
        reasons
    }
}
