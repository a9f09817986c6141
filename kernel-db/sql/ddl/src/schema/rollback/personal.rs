//! A rollback keeps the marks of personal data, and the table of opt-outs.

use std::collections::BTreeSet;

use super::chosen::describe;
use super::{Keeper, listed, namesakes, visible};
use crate::erase_restored::allow_nulls;
use crate::tables::{check_no_personal_source, check_personal_tables};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Catalog, Object, Personal, Table};
use kernel_sql_types::admin::ChangedObject;

impl Keeper<'_> {
    /// A column is personal if it was then or is now. If the earlier table cannot have today's
    /// marks, the rollback fails unless it `may_lose` them.
    pub(super) fn keep_marks(&mut self, oid: u32, may_lose: bool) -> Result<()> {
        let last = self.latest.table_by_oid(oid);
        let Some(marks) = last.and_then(|last| last.personal.as_ref()) else {
            return Ok(());
        };
        let Some(mut table) = self
            .target
            .table_by_oid(oid)
            .map(|table| Table::clone(table))
        else {
            return Ok(());
        };
        let mut columns = Vec::from_iter(
            table
                .personal
                .iter()
                .flat_map(|personal| personal.columns.clone()),
        );
        let mut names = Vec::new();
        for &number in &marks.columns {
            if let Some(at) = table
                .position_of(number)
                .filter(|at| !table.is_personal(*at))
            {
                columns.push(number);
                names.push(table.columns[at].name.clone());
            }
        }
        if names.is_empty() {
            return Ok(());
        }
        let subject = table.personal.as_ref().unwrap_or(marks).subject;
        let marks = Personal { subject, columns };
        allow_nulls(&mut table, &marks);
        table.personal = Some(marks);

        let mut trial = self.target.clone();
        trial.take_changed();
        trial.put(table.clone());
        let names = names.join(", ");
        match check_personal_tables(&trial, true).and_then(|()| check_no_personal_source(&trial)) {
            Ok(()) => {
                self.target.put(table);
                self.note(oid, format!("these columns stay personal: {names}"));
            }
            Err(_) if may_lose => {
                self.note(oid, format!("these columns lose their marks: {names}"))
            }
            Err(cause) => {
                let message = format!(
                    "the earlier definition of {} cannot keep the marks of {names}: {}",
                    describe(&trial, &table.into()),
                    cause.message()
                );
                let error = Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
                return Err(
                    error.hint("pass --restore-access, and mark the table again afterwards")
                );
            }
        }
        Ok(())
    }
}

/// Takes each table of opt-outs that was created since out of `oids`, with the new objects that it
/// needs: its schema, its check and the tables that it refers to.
pub(super) fn keep_new_opt_outs(
    now: &Catalog,
    then: &Catalog,
    oids: &mut BTreeSet<u32>,
) -> Result<Vec<ChangedObject>> {
    let mut kept = Vec::new();
    for table in now.all_tables() {
        let Some(check) = table.purpose_check() else {
            continue;
        };
        let database = now.database_of(&table.meta);
        let has_database = database.is_some_and(|oid| visible(then, oid).is_some());
        let oid = table.meta.oid;
        if !has_database || then.object(oid).is_some() || !oids.contains(&oid) {
            continue;
        }
        let siblings = now.children(table.meta.parent);
        let checks =
            siblings.filter(|object| object.as_function().is_some() && object.name() == check);
        let mut needed: Vec<u32> = checks.map(Object::oid).chain([oid]).collect();
        while let Some(oid) = needed.pop() {
            let Some(object) = now.object(oid).filter(|_| then.object(oid).is_none()) else {
                continue;
            };
            if !namesakes(then, object).is_empty() {
                let what = describe(now, object);
                let message =
                    format!("the opt-outs need {what}, which has replaced an earlier one");
                return Err(Error::new(sqlstate::DUPLICATE_OBJECT, message)
                    .hint("go back to a later time, or choose other tables with --table"));
            }
            if oids.remove(&oid) {
                needed.push(object.meta().parent);
                needed.extend(&object.meta().depends);
            }
        }
        let change = "it stays with all opt-outs".to_owned();
        kept.push(listed(now, &Object::Table(table.clone()), change));
    }
    Ok(kept)
}
