//! Withholds personal values from a session that names a purpose.
//!
//! A table with personal columns is bound like a view that returns NULL for people who opted out.
//! No expression of the statement therefore sees a withheld value, and no index finds one.

use super::Binder;
use crate::catalog::{Table, denied};
use crate::plan::{Expr, Query, Source, Step};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::parser::parse_query;
use kernel_sql_types::quote::{qualified, quoted_identifier, quoted_literal};

impl Binder<'_> {
    /// True if the statement must not see all values of `table`. Policies see all values.
    pub(super) fn withholds(&self, table: &Table) -> bool {
        table.personal.is_some()
            && self.catalog.scope().purpose.is_some()
            && !self.authority.is_withholding
            && self.authority.policies.is_empty()
    }

    /// True for the lookup of opt-outs within [`Binder::permitted_rows`]. It needs no privilege.
    pub(super) fn looks_up_opt_outs(&self, table: &Table) -> bool {
        self.authority.is_withholding
            && self.authority.policies.is_empty()
            && self
                .opt_outs()
                .is_ok_and(|own| own.meta.oid == table.meta.oid)
    }

    /// The table that lists the opt-outs. 55000 unless there is exactly one.
    fn opt_outs(&self) -> Result<&Table> {
        let tables = self.catalog.opt_out_tables();
        let names = tables.iter().map(|t| qualified(&t.schema, &t.name));
        let (problem, hint) = match tables[..] {
            [only] => return Ok(only),
            [] => (
                "no superuser has installed a table of opt-outs".to_string(),
                "add the first purpose as a superuser, or RESET dbos.purpose",
            ),
            _ => (
                format!("{} all list opt-outs", names.collect::<Vec<_>>().join(", ")),
                "RESET the option dbos.opt_outs of those that you have added",
            ),
        };
        Err(Error::new(
            sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
            format!("dbos.purpose is set, but {problem}"),
        )
        .hint(hint))
    }

    /// The query that stands for `table`.
    pub(super) fn permitted_rows(&mut self, table: &Table) -> Result<Query> {
        self.require_select(table.secured())?;
        let purpose = self.catalog.scope().purpose.as_deref().unwrap_or_default();
        let parsed = parse_query(&text(table, self.opt_outs()?, purpose)?)?;
        let reader = self.reader();
        let mut query = self.with_authority(
            |authority| authority.is_withholding = true,
            |binder| binder.isolated(reader, true, |binder| binder.query(&parsed)),
        )?;
        query.table_key = Some(match table.hidden_row_id {
            true => Vec::new(),
            false => table.primary_key.clone(),
        });
        Ok(query)
    }

    /// 42501 if a write reads a personal column of its table, in `exprs` or in the unplanned `steps`.
    /// Withholding the value instead would make `SET c = c` destroy it.
    pub(super) fn refuse_personal_reads<'e>(
        &self,
        table: &Table,
        exprs: impl IntoIterator<Item = &'e Expr>,
        steps: &[Step],
    ) -> Result<()> {
        if !self.withholds(table) {
            return Ok(());
        }
        let mut found = None;
        let mut note = |place: usize| found = found.or(table.is_personal(place).then_some(place));
        exprs.into_iter().for_each(|expr| expr.columns(&mut note));
        for step in steps {
            step.early.iter().for_each(|expr| expr.columns(&mut note));
            step.expressions(&mut |expr| expr.columns(&mut note));
            if let Source::Query(query) = &step.source {
                query.outer_columns(&mut note);
            }
        }
        let Some(name) = found.map(|place| &table.columns[place].name) else {
            return Ok(());
        };
        let message = format!("a write with a purpose cannot read the personal column \"{name}\"");
        Err(denied(message).hint("read the column in a subquery, or RESET dbos.purpose"))
    }
}

/// What a locking clause that covers `query` means inside it. It must not lock the opt-outs.
pub(super) fn locked_part(query: &Query) -> Option<&'static str> {
    query.table_key.is_some().then_some("t")
}

fn text(table: &Table, opt_outs: &Table, purpose: &str) -> Result<String> {
    let subject = table.subject_column();
    let subject = subject.ok_or_else(|| Error::internal("personal columns without a subject"))?;
    let (subject, purpose) = (quoted_identifier(&subject.name), quoted_literal(purpose));
    let check = qualified(
        &opt_outs.schema,
        opt_outs.purpose_check().unwrap_or_default(),
    );
    let opt_outs = qualified(&opt_outs.schema, &opt_outs.name);
    let is_permitted = format!("(SELECT {check}({purpose})) AND o.subject IS NULL");
    let mut columns = Vec::new();
    for (position, column) in table.visible_columns().iter().enumerate() {
        let name = quoted_identifier(&column.name);
        columns.push(match table.is_personal(position) {
            true => format!("CASE WHEN {is_permitted} THEN t.{name} END AS {name}"),
            false => format!("t.{name}"),
        });
    }
    let name = qualified(&table.schema, &table.name);
    // Unlike EXISTS, a join changes from lookups to hashing when it meets many rows.
    Ok(format!(
        "SELECT {} FROM {name} t LEFT JOIN {opt_outs} o \
         ON o.purpose = {purpose} AND o.subject = t.{subject}::text",
        columns.join(", ")
    ))
}
