//! How the services' tables and procedures behave in a branch.
//!
//! The kernel knows no service. It calls `dbos_branch.rules()`, if a superuser owns that function and
//! its schema. Each row has the name of an object, a rule, and perhaps a function of that schema.
//! `docs/internals/branches.md` lists the rules. A later row overrides an earlier one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::Value;
use crate::catalog::{AUDIT, Catalog, FunctionDef, NameScope, Object};
use crate::exec::{NoStore, detached_env};
use crate::prepare::prepare;
use kernel_base::branch::{Mode, Modes};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Budget;
use kernel_sql_types::quote::qualified;

const SCHEMA: &str = "dbos_branch";
const STEPS_MAX: u64 = 10_000;

#[derive(Debug, Default)]
pub struct Rules {
    pub modes: Modes,
    /// By storage id: the oid of the function that combines two changes of one row.
    pub(super) resolvers: BTreeMap<u32, u32>,
    /// By storage id: the oid of the function that the merge calls for each changed row.
    pub(super) finishers: BTreeMap<u32, u32>,
    /// By the oid of a function: its definition in a branch.
    pub substitutes: BTreeMap<u32, Object>,
    /// By the storage id of a table whose rows are locks: the oid of the function that looks for a
    /// holder on the trunk.
    pub(super) lock_checks: BTreeMap<u32, u32>,
    /// The storage ids of the tables whose reads no merge compares.
    pub(super) unvalidated: BTreeSet<u32>,
    /// The oids of the functions that each merge calls at its end.
    pub(super) recorders: Vec<u32>,
    /// The oids of the base's sequences. The trunk and all branches share their values.
    pub shared_sequences: BTreeSet<u32>,
}

impl Rules {
    pub(super) fn of(catalog: &Arc<Catalog>) -> Result<Self> {
        let mut rules = Self::default();
        let audit = (Mode::Live, qualified(&AUDIT.schema, &AUDIT.name));
        rules.modes.0.insert(AUDIT.id, audit);
        let sequences = catalog.objects().filter_map(Object::as_sequence);
        rules.shared_sequences = sequences.map(|sequence| sequence.meta.oid).collect();
        for database in catalog.databases().map(|database| database.meta.oid) {
            let catalog = catalog.scoped(&Arc::new(NameScope {
                database,
                ..NameScope::default()
            }));
            if trusted(&catalog, "rules").is_none() {
                continue;
            }
            let mut env = detached_env();
            env.budget = Budget::new(STEPS_MAX);
            let listed = prepare(&catalog, "SELECT * FROM dbos_branch.rules()", &[])?;
            for row in listed.execute(&mut NoStore, &mut env, &[])?.rows {
                let text = |at: usize| row.get(at).and_then(Value::as_str).unwrap_or_default();
                rules.add(&catalog, text(0), text(1), text(2))?;
            }
        }
        Ok(rules)
    }

    /// True if a merge does something with the table's rows in the delta.
    pub(super) fn counts(&self, id: u32) -> bool {
        self.modes.of(id).is_merged()
            || self.finishers.contains_key(&id)
            || self.lock_checks.contains_key(&id)
    }

    /// An object that does not exist belongs to a service that is not installed.
    fn add(&mut self, catalog: &Catalog, name: &str, rule: &str, function: &str) -> Result<()> {
        let invalid = || Error::invalid_parameter(format!("invalid rule for {name} in {SCHEMA}"));
        let function = || trusted(catalog, function).ok_or_else(invalid);
        let (schema, name) = name.split_once('.').ok_or_else(invalid)?;
        let schema = catalog.schema(schema).into_iter();
        let objects = schema.flat_map(|schema| catalog.children(schema.meta.oid));
        for object in objects.filter(|object| name == "*" || object.name() == name) {
            match (object, rule) {
                (Object::Function(old), "substitute") => {
                    let (new, mut def) = (function()?, FunctionDef::clone(old));
                    if new.arg_types() == old.arg_types() {
                        (def.language, def.body) = (new.language, new.body.clone());
                        self.substitutes.insert(old.meta.oid, def.into());
                    }
                }
                (Object::Table(table), "resolve") => {
                    self.resolvers.insert(table.id, function()?.meta.oid);
                }
                (Object::Table(table), "finish") => {
                    self.finishers.insert(table.id, function()?.meta.oid);
                }
                (Object::Table(table), "lock") => {
                    self.lock_checks.insert(table.id, function()?.meta.oid);
                }
                (Object::Table(table), "unvalidated") => {
                    self.unvalidated.insert(table.id);
                }
                (Object::Table(_), "record") => self.recorders.push(function()?.meta.oid),
                (Object::Table(table), mode) => {
                    let name = qualified(&table.schema, &table.name);
                    self.modes
                        .0
                        .insert(table.id, (mode_named(mode).ok_or_else(invalid)?, name));
                }
                _ => {}
            }
        }
        Ok(())
    }
}

fn mode_named(name: &str) -> Option<Mode> {
    Some(match name {
        "merged" => Mode::Merged,
        "private" => Mode::Private,
        "empty" => Mode::Empty,
        "live" => Mode::Live,
        _ => return None,
    })
}

fn trusted(catalog: &Catalog, name: &str) -> Option<Arc<FunctionDef>> {
    let schema = catalog.schema(SCHEMA)?;
    let def = catalog.functions_in(Some(SCHEMA), name).pop()?;
    let mut owners = [schema.meta.owner, def.meta.owner].into_iter();
    owners
        .all(|owner| catalog.is_superuser_role(owner))
        .then_some(def)
}
