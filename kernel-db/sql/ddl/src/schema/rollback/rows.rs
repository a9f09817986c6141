//! The rows that must not simply go back: opt-outs, and those by which a service grants access.
//!
//! A superuser gives the table `NAME` a rule with a function in the same schema:
//! `NAME_on_rollback(earlier jsonb, later jsonb) RETURNS TABLE (kind text, name text, change text)`.
//! It runs over the rows as the rollback would leave them, corrects them, and returns what it has
//! kept. Its arguments are arrays of the table's rows that differ, as of then and of now. A large
//! difference takes several calls, and both versions of one key come in the same call.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::{WayBack, full_name, in_database_of, namesakes};
use crate::buffer::{Buffer, RowChange, without_reactions};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{RowWrite, Scan, Slot, Store, TxnEnv};
use kernel_sql_engine::catalog::{Catalog, FunctionDef, Object, Table};
use kernel_sql_engine::exec::{ExecCtx, keys};
use kernel_sql_engine::prepare::prepare;
use kernel_sql_types::admin::ChangedObject;
use kernel_sql_types::quote::qualified;
use kernel_sql_types::{DataType, Value};

const RULE_SUFFIX: &str = "_on_rollback";
/// The rows of each time that one call compares.
const PAGE_ROWS: usize = 1_000;
/// The list of a rollback ends with a count after this many entries.
const LISTED_MAX: usize = 2_000;

type Rows = Vec<(Bytes, Bytes)>;

/// A statement that corrects the rows of one table. `$1` and `$2` are the earlier and the later rows.
struct Rule {
    table: Arc<Table>,
    sql: String,
    /// Today's definition of the function that `sql` calls.
    function: Option<Arc<FunctionDef>>,
}

impl WayBack {
    /// Returns the writes that replace those of a plain rollback, and adds to `kept`. `now` must
    /// show the rows after the rollback has locked them.
    pub fn amend_rows(
        &mut self,
        then: &mut dyn Store,
        now: &mut dyn Store,
        env: &mut TxnEnv,
    ) -> Result<Vec<RowChange>> {
        let returning: BTreeSet<u32> = self.storage_ids().into_iter().collect();
        let rules = self.rules(&returning);
        let quiet = without_reactions(self.target());
        let mut differences = Vec::new();
        for rule in &rules {
            differences.push(self.differences(&rule.table, then, now, env)?);
        }
        let mut rolled_back = RolledBack {
            returning,
            then,
            now,
        };
        let mut buffer = Buffer::over(&mut rolled_back);
        let mut unlisted = 0;
        for (rule, pages) in rules.iter().zip(differences) {
            let catalog = rule.catalog(&quiet);
            for page in pages {
                let rows = run(&catalog, &rule.sql, &page, &mut buffer, env);
                for row in rows.map_err(|error| self.rule_failed(rule, &error))? {
                    let text = |at: usize| row[at].as_str().unwrap_or_default().to_owned();
                    if self.kept.len() >= LISTED_MAX {
                        unlisted += 1;
                        continue;
                    }
                    self.kept.push(ChangedObject {
                        kind: text(0),
                        name: text(1),
                        change: text(2),
                    });
                }
            }
        }
        if unlisted > 0 {
            self.kept.push(ChangedObject {
                kind: "others".into(),
                name: unlisted.to_string(),
                change: "more shares, modes and opt-outs are not listed".into(),
            });
        }
        buffer.into_changes(self.target())
    }

    fn rules(&self, returning: &BTreeSet<u32>) -> Vec<Rule> {
        let mut rules = Vec::new();
        for table in self.target().all_tables() {
            let last = self.latest.table_by_oid(table.meta.oid);
            let Some(last) = last.filter(|_| returning.contains(&table.id)) else {
                continue;
            };
            if last.purpose_check().is_some() {
                let parents = table.foreign_keys.iter();
                let parents = parents.filter_map(|key| self.target().table_by_oid(key.parent));
                let parents = parents.filter(|parent| returning.contains(&parent.id));
                rules.extend(parents.map(|parent| Rule::keeping_new_rows(parent, "")));
                let listed =
                    " RETURNING 'subject', subject, 'the opt-out of ' || purpose || ' stays'";
                rules.push(Rule::keeping_new_rows(table, listed));
            } else if !self.restores_access {
                rules.extend(self.declared_rule(table, last));
            }
        }
        rules
    }

    fn declared_rule(&self, table: &Arc<Table>, last: &Table) -> Option<Rule> {
        let name = format!("{}{RULE_SUFFIX}", last.name);
        let siblings = self.latest.children(last.meta.parent);
        let mut functions = siblings.filter_map(Object::as_function);
        let function = functions
            .find(|def| def.name == name && self.latest.is_superuser_role(def.meta.owner))?;
        let called = qualified(&table.schema, &name);
        let mut function = FunctionDef::clone(function);
        function.meta.parent = table.meta.parent;
        Some(Rule {
            table: Arc::clone(table),
            sql: format!("SELECT kind::text, name::text, change::text FROM {called}($1, $2)"),
            function: Some(Arc::new(function)),
        })
    }

    /// The earlier and the later versions of the rows that differ, as pairs of JSON arrays. The rows
    /// of a dropped table are still stored as they were last.
    fn differences(
        &self,
        table: &Table,
        then: &mut dyn Store,
        now: &mut dyn Store,
        env: &mut TxnEnv,
    ) -> Result<Vec<[Value; 2]>> {
        let Some(last) = self.latest.table_by_oid(table.meta.oid) else {
            return Ok(Vec::new());
        };
        let mut pages = Vec::new();
        let mut from = Some(Bytes::new());
        while let Some(start) = from {
            let mut earlier = read_page(then, table, &start)?;
            let mut later = read_page(now, last, &start)?;
            let full = [&earlier, &later].into_iter();
            let full = full.filter(|page| page.len() == PAGE_ROWS);
            let end = full.filter_map(|page| page.keys().next_back()).min();
            from = end.map(|key| [&key[..], &[0]].concat().into());
            if let Some(next) = &from {
                earlier.split_off(next);
                later.split_off(next);
            }
            let removed = missing_in(&later, &earlier);
            let added = missing_in(&earlier, &later);
            if !removed.is_empty() || !added.is_empty() {
                pages.push([
                    as_json(self.target(), table, removed, env)?,
                    as_json(&self.latest, last, added, env)?,
                ]);
            }
        }
        Ok(pages)
    }

    fn rule_failed(&self, rule: &Rule, cause: &Error) -> Error {
        let name = full_name(self.target(), &Object::Table(Arc::clone(&rule.table)));
        let message = format!(
            "cannot keep the later changes of {name}: {}",
            cause.message()
        );
        let hint = if rule.function.is_some() {
            "correct the table's function, or pass --restore-access"
        } else {
            "choose other tables with --table"
        };
        Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint)
    }
}

impl Rule {
    fn keeping_new_rows(table: &Arc<Table>, returning: &str) -> Self {
        let name = qualified(&table.schema, &table.name);
        let sql = format!(
            "INSERT INTO {name} SELECT r.* FROM jsonb_array_elements($2) e, \
             jsonb_populate_record(NULL::{name}, e) r ON CONFLICT DO NOTHING{returning}"
        );
        Self {
            table: Arc::clone(table),
            sql,
            function: None,
        }
    }

    /// The catalogue in which the rule runs.
    fn catalog(&self, target: &Catalog) -> Arc<Catalog> {
        let mut catalog = target.clone();
        if let Some(function) = &self.function {
            install_over(&mut catalog, Object::Function(Arc::clone(function)));
        }
        Arc::new(in_database_of(&catalog, &self.table))
    }
}

fn install_over(catalog: &mut Catalog, object: Object) {
    for oid in namesakes(catalog, &object) {
        catalog.uninstall(oid);
    }
    catalog.install(object);
}

fn run(
    catalog: &Arc<Catalog>,
    sql: &str,
    params: &[Value],
    store: &mut dyn Store,
    env: &mut TxnEnv,
) -> Result<Vec<Vec<Value>>> {
    let prepared = prepare(catalog, sql, &vec![Some(DataType::Jsonb); params.len()])?;
    let mut ctx = ExecCtx::new(store, env, catalog, None);
    Ok(prepared.run_quiet(&mut ctx, params)?.rows)
}

/// The rows from the primary key `from` on, by their primary keys.
fn read_page(store: &mut dyn Store, table: &Table, from: &[u8]) -> Result<BTreeMap<Bytes, Bytes>> {
    let (prefix, end) = keys::range_of(table.id, Some(0));
    let start = [&prefix[..], from].concat();
    let mut rows = Vec::new();
    store.scan(Scan::forward(&start, &end, PAGE_ROWS, None), &mut rows)?;
    let by_key = |(key, value): (Bytes, Bytes)| (key.slice(prefix.len()..), value);
    Ok(rows.into_iter().map(by_key).collect())
}

fn missing_in(other: &BTreeMap<Bytes, Bytes>, rows: &BTreeMap<Bytes, Bytes>) -> Rows {
    let missing = rows
        .iter()
        .filter(|(key, row)| other.get(*key) != Some(row));
    missing
        .map(|(key, row)| (key.clone(), row.clone()))
        .collect()
}

fn as_json(catalog: &Catalog, table: &Table, rows: Rows, env: &mut TxnEnv) -> Result<Value> {
    let mut empty = Empty;
    let mut store = Buffer::over(&mut empty);
    for (key, row) in rows {
        let key = [&keys::start(table.id, 0)[..], &key].concat();
        store.write(&key, None, RowWrite::Put(row))?;
    }
    // The table's name and its schema's may be taken by others in a catalogue with dropped objects.
    let mut catalog = catalog.clone();
    let Some(schema) = catalog.object(table.meta.parent).cloned() else {
        return Err(Error::internal("a table without a schema"));
    };
    let name = qualified(schema.name(), &table.name);
    install_over(&mut catalog, schema);
    install_over(&mut catalog, table.clone().into());
    let sql = format!("SELECT coalesce(jsonb_agg(whole_row), '[]') FROM {name} whole_row");
    let catalog = Arc::new(in_database_of(&catalog, table));
    let mut result = run(&catalog, &sql, &[], &mut store, env)?
        .into_iter()
        .flatten();
    result
        .next()
        .ok_or_else(|| Error::internal("an aggregate without a row"))
}

struct Empty;

impl Store for Empty {
    fn get(&mut self, _key: &[u8], _slot: Option<Slot>) -> Result<Option<Bytes>> {
        Ok(None)
    }

    fn scan(&mut self, _scan: Scan<'_>, _out: &mut Rows) -> Result<()> {
        Ok(())
    }
}

/// The rows as a plain rollback would leave them.
struct RolledBack<'a> {
    /// The storage ids that go back.
    returning: BTreeSet<u32>,
    then: &'a mut dyn Store,
    now: &'a mut dyn Store,
}

impl RolledBack<'_> {
    fn source(&mut self, key: &[u8]) -> &mut dyn Store {
        let id = key.first_chunk().map(|id| u32::from_be_bytes(*id));
        if id.is_some_and(|id| self.returning.contains(&id)) {
            &mut *self.then
        } else {
            &mut *self.now
        }
    }
}

impl Store for RolledBack<'_> {
    fn get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.source(key).get(key, slot)
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Rows) -> Result<()> {
        self.source(scan.from).scan(scan, out)
    }
}
