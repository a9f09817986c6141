//! The list of a merge's conflicts. It shows a role only what that role may read.

use std::cell::OnceCell;
use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;

use super::{Goal, Merge, sees_all};
use crate::catalog::{Catalog, Object, Privileges, Table};
use crate::exec::branch::{
    acting, database_of, handle_for, key_json, row_json, with_current_names,
};
use crate::exec::{ExecCtx, capture, policies, row_bytes, writer};
use crate::{Value, bind};
use kernel_base::error::{Class, Error, Result};
use kernel_sql_types::quote::qualified;

/// The conflicts in an error's detail, and in the result of a function.
const IN_ERROR_MAX: usize = 100;
const IN_RESULT_MAX: usize = 100_000;

pub struct Conflict {
    pub database: String,
    /// A table's qualified name. For another object, its kind comes first.
    pub table: String,
    /// JSON. None if the conflict concerns no single row, or if the role may not see the row.
    pub key: Option<String>,
    pub reason: String,
    /// The row in the base, in the branch and on the trunk. Only [`Goal::List`] fills them in.
    pub rows: [Value; 3],
    /// In a table without a primary key, the stored row, whose hidden id tells equal rows apart.
    stored: Option<Bytes>,
}

pub(super) struct Conflicts {
    pub count: u64,
    listed: Vec<Conflict>,
    listed_max: usize,
    /// The database, the table, the key and the reason of each, and its stored row.
    seen: HashSet<([String; 4], Option<Bytes>)>,
    bytes: u64,
    /// See [`Merge::shown`].
    catalog: OnceCell<Arc<Catalog>>,
}

/// The row that a conflict is about.
#[derive(Clone, Copy)]
pub(super) struct Subject<'r> {
    pub row: Option<&'r [Value]>,
    /// The merging role, or one of which it is a member, has written the row.
    pub is_own: bool,
}

impl Subject<'_> {
    pub const NO_ROW: Self = Self {
        row: None,
        is_own: false,
    };
}

impl Conflicts {
    pub fn new(goal: &Goal) -> Self {
        let listed_max = match goal {
            Goal::Merge | Goal::Rebase(_) => IN_ERROR_MAX,
            Goal::Check | Goal::List => IN_RESULT_MAX,
        };
        Self {
            count: 0,
            listed: Vec::new(),
            listed_max,
            seen: HashSet::new(),
            bytes: 0,
            catalog: OnceCell::new(),
        }
    }

    fn add(&mut self, conflict: Conflict) {
        let texts = [
            conflict.database.clone(),
            conflict.table.clone(),
            conflict.key.clone().unwrap_or_default(),
            conflict.reason.clone(),
        ];
        let identity = (texts, conflict.stored.clone());
        if self.seen.contains(&identity) {
            return;
        }
        self.count += 1;
        if self.listed.len() < self.listed_max {
            self.seen.insert(identity);
            self.listed.push(conflict);
        }
    }

    pub fn into_listed(self) -> Vec<Conflict> {
        self.listed
    }

    pub fn to_json(&self) -> String {
        let object = |conflict: &Conflict| {
            let texts = [&conflict.database, &conflict.table, &conflict.reason];
            let [database, table, reason] = texts.map(|text| serde_json::Value::from(&**text));
            let key = conflict.key.as_deref().unwrap_or("null");
            format!(
                r#"{{"database": {database}, "table": {table}, "key": {key}, "reason": {reason}}}"#
            )
        };
        let objects: Vec<String> = self.listed.iter().map(object).collect();
        format!("[{}]", objects.join(",\n"))
    }
}

impl Merge {
    /// A conflict shows rows of the base, so only the rights of that time count.
    fn shown(&self) -> &Arc<Catalog> {
        self.conflicts.catalog.get_or_init(|| {
            let mut catalog = Catalog::clone(&self.today);
            catalog.set_rights_version(self.base.then.version);
            Arc::new(catalog)
        })
    }

    fn may_read(&self, table: &Table) -> bool {
        // A grant to pg_database_owner means the owner of the table's database.
        handle_for(self.shown(), table, self.role).allows(
            self.role,
            table.secured(),
            Privileges::SELECT,
        ) && (table.personal.is_none() || self.today.scope().purpose.is_none())
    }

    fn conflict(&self, table: &Table, subject: Subject<'_>, reason: &str) -> Result<Conflict> {
        let catalog = handle_for(self.shown(), table, self.role);
        let is_visible =
            self.may_read(table) && (subject.is_own || !catalog.is_restricted(self.role, table));
        let key_of =
            |row: &[Value]| key_json(table, &with_current_names(&catalog, table, row.to_vec())?);
        let row = subject.row.filter(|_| is_visible);
        let keyless = row.filter(|_| table.hidden_row_id);
        Ok(Conflict {
            database: self.database_of(table.meta.parent),
            table: qualified(&table.schema, &table.name),
            key: row.map(key_of).transpose()?,
            stored: keyless
                .map(|row| writer::row_value(table, row))
                .transpose()?,
            reason: reason.to_owned(),
            rows: [Value::Null, Value::Null, Value::Null],
        })
    }

    /// The name of the database that is or holds `parent`.
    fn database_of(&self, parent: u32) -> String {
        let names = [&self.today, &self.base.then].map(|catalog| database_of(catalog, parent).1);
        let found = names.into_iter().find(|name| !name.is_empty());
        found.unwrap_or_default().to_owned()
    }

    pub(super) fn add_conflict(
        &mut self,
        table: &Table,
        subject: Subject<'_>,
        reason: &str,
    ) -> Result<()> {
        let conflict = self.conflict(table, subject, reason)?;
        self.conflicts.add(conflict);
        Ok(())
    }

    /// As `add_conflict`, for the row in the base, in the branch and on the trunk.
    pub(super) fn add_row_conflict(
        &mut self,
        table: &Table,
        rows: [Option<&[Value]>; 3],
        is_own: bool,
        reason: &str,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let row = rows[1].or(rows[0]).or(rows[2]);
        let is_own = is_own && rows[..2] != [None, None];
        let mut conflict = self.conflict(table, Subject { row, is_own }, reason)?;
        let has_values = !self.base.rules.unvalidated.contains(&table.id);
        if matches!(self.goal, Goal::List) && has_values && self.may_read(table) {
            conflict.rows = self.visible_rows(table, rows, ctx)?;
            self.conflicts.bytes += row_bytes(&conflict.rows);
            ctx.env.budget.check_result(self.conflicts.bytes)?;
        }
        self.conflicts.add(conflict);
        Ok(())
    }

    /// Each row as `jsonb`, or NULL if today's policies hide it from the merging role.
    fn visible_rows(
        &self,
        table: &Table,
        rows: [Option<&[Value]>; 3],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<[Value; 3]> {
        let mut shown = [Value::Null, Value::Null, Value::Null];
        let catalog = handle_for(self.shown(), table, self.role);
        if catalog.require_visible(&table.meta).is_err() {
            return Ok(shown);
        }
        let guard = bind::select_guard(&catalog, table)?;
        acting(&catalog, ctx, |ctx| {
            for (row, value) in rows.into_iter().zip(&mut shown) {
                let Some(row) = row else { continue };
                let stored = writer::row_value(table, row)?;
                if let Some(guard) = &guard
                    && !policies::is_visible(
                        guard,
                        &*table.arranged(&stored)?,
                        &table.types(),
                        ctx,
                    )?
                {
                    continue;
                }
                capture::read(table, row, false, ctx)?;
                let row = with_current_names(&catalog, table, row.to_vec())?;
                *value = row_json(table, Some(&row))?;
            }
            Ok(())
        })?;
        Ok(shown)
    }

    pub(super) fn add_object_conflict(&mut self, object: &Object, reason: String) {
        let table = match object {
            Object::Table(table) => qualified(&table.schema, &table.name),
            other => format!("{} {}", other.kind(), other.name()),
        };
        self.add_named_conflict(self.database_of(object.meta().parent), table, reason);
    }

    /// A conflict that concerns the branch as a whole.
    pub(super) fn add_branch_conflict(&mut self, reason: &str) {
        let name = format!("branch {}", self.record.name);
        self.add_named_conflict(String::new(), name, reason.to_owned());
    }

    fn add_named_conflict(&mut self, database: String, table: String, reason: String) {
        self.conflicts.add(Conflict {
            database,
            table,
            key: None,
            stored: None,
            reason,
            rows: [Value::Null, Value::Null, Value::Null],
        });
    }

    /// A check notes the error of a constraint, a right or a quota, and goes on. A merge fails.
    pub(super) fn violated(
        &mut self,
        table: &Table,
        subject: Subject<'_>,
        error: Error,
    ) -> Result<()> {
        let is_of_request = error.class() == Class::Request
            && error.restart_reason().is_none()
            && !matches!(
                error.sqlstate(),
                sqlstate::QUERY_CANCELED | sqlstate::INTERNAL_ERROR
            );
        if !matches!(self.goal, Goal::Check) || !is_of_request {
            return Err(error);
        }
        let mut reason = format!("{} ({})", error.message(), error.sqlstate());
        if let Some(detail) = error
            .get_detail()
            .filter(|_| sees_all(&self.today, self.role))
        {
            reason = format!("{reason}: {detail:.300}");
        }
        self.add_conflict(table, subject, &reason)
    }

    /// A check and a list go on.
    pub(super) fn require_no_conflict(&self) -> Result<()> {
        let (verb, hint) = match self.goal {
            Goal::Check | Goal::List => return Ok(()),
            Goal::Merge => ("merged", "`dbos branch rebase` resolves conflicts"),
            Goal::Rebase(_) => ("changed", "take a side for each, or edit the branch"),
        };
        let conflicts = match self.conflicts.count {
            0 => return Ok(()),
            1 => "1 conflict".to_owned(),
            count => format!("{count} conflicts"),
        };
        let name = &self.record.name;
        let message =
            format!("branch \"{name}\" has {conflicts} with the trunk, so nothing was {verb}");
        Err(Error::new(sqlstate::MERGE_CONFLICT, message)
            .detail(self.conflicts.to_json())
            .hint(hint))
    }
}
