//! Binds what the merge and the diff of a branch check on today's trunk.

use std::sync::Arc;

use super::rules::{alone, table_rules};
use crate::catalog::{Catalog, ForeignKey, PolicyCommand, Privileges, ReferentialAction, Table};
use crate::plan::{Expr, Link, RowPolicies, RowRules};
use kernel_base::branch::{Command, Writer};
use kernel_base::error::Result;

/// The rules for the rows of one writer. `conflicting` has the policies on the old rows, and
/// `updated` those on the new ones. 42501 if the writer has lost its privilege.
///
/// `earlier` is a command that must have come before the writer's: the INSERT of a row that it has
/// updated, or the DELETE of one that it has inserted again. `are_rights_old`: the writer's privileges
/// and policies are those under which the branch has checked each statement. Then only a policy that
/// reads tables can have another result.
///
/// A branch does not record which columns a statement wrote. If the writer has its privilege only
/// on columns, the role `merger` therefore needs it on the whole table.
pub fn merged_rules(
    catalog: &Arc<Catalog>,
    table: &Arc<Table>,
    (writer, earlier): (Writer, Option<Command>),
    are_rights_old: bool,
    merger: u32,
) -> Result<RowRules> {
    let mut rules = table_rules(catalog, table)?;
    rules.writer = writer;
    rules.is_merged = true;
    // `table` may lack an index that is built after its rows, and before the keys are checked.
    let defined = catalog.table_by_oid(table.meta.oid).unwrap_or(table);
    rules.parents = Link::outgoing(catalog, defined)?;
    for link in Link::incoming(catalog, defined)? {
        // The actions ran in the branch. A child that the trunk has added must not vanish unseen.
        let key = ForeignKey {
            on_delete: ReferentialAction::NoAction,
            on_update: ReferentialAction::NoAction,
            ..link.key.clone()
        };
        rules
            .children
            .push(Arc::new(Link::new(&link.child.table, &key, defined)?));
    }
    let (privilege, command) = match writer.command {
        _ if writer.role == 0 => return Ok(rules),
        Command::Insert => (Privileges::INSERT, Some(PolicyCommand::Insert)),
        Command::Update => (Privileges::UPDATE, Some(PolicyCommand::Update)),
        Command::Delete => (Privileges::DELETE, Some(PolicyCommand::Delete)),
        Command::Truncate => (Privileges::TRUNCATE, None),
    };
    if !writer.is_lent {
        catalog.require_visible(&table.meta)?;
    }
    let require = |privilege| require_merged(catalog, table, writer.role, merger, privilege);
    require(privilege)?;
    let earlier = earlier.filter(|_| !are_rights_old);
    match earlier {
        Some(Command::Insert) => require(Privileges::INSERT)?,
        Some(_) if !catalog.allows(writer.role, table.secured(), Privileges::TRUNCATE) => {
            catalog.require_of(writer.role, table.secured(), Privileges::DELETE)?;
        }
        _ => {}
    }
    if let Some(command) = command.filter(|_| catalog.is_restricted(writer.role, table)) {
        // An INSERT replaces a row only after a DELETE.
        let removal = if command == PolicyCommand::Insert {
            PolicyCommand::Delete
        } else {
            command
        };
        rules.policies = Some(Arc::new(alone(catalog, |binder| {
            let mut conflicting = binder.existing_row_checks(writer.role, table, &[removal])?;
            let mut updated = binder.new_row_checks(writer.role, table, command, false)?;
            if earlier == Some(Command::Insert) {
                updated.extend(binder.new_row_checks(
                    writer.role,
                    table,
                    PolicyCommand::Insert,
                    false,
                )?);
            }
            for checks in [&mut conflicting, &mut updated] {
                checks.retain(|check| !are_rights_old || check.condition.reads_tables());
            }
            Ok(RowPolicies {
                conflicting,
                updated,
                inserted: Vec::new(),
            })
        })?));
    }
    Ok(rules)
}

fn require_merged(
    catalog: &Catalog,
    table: &Table,
    writer: u32,
    merger: u32,
    privilege: Privileges,
) -> Result<()> {
    catalog.require_on_any_column(writer, table.secured(), privilege)?;
    if catalog.allows(writer, table.secured(), privilege) {
        return Ok(());
    }
    let hint = "the branch has rows that were written with privileges on columns: \
        merge it as a role that has the privilege on the whole table";
    catalog
        .require_of(merger, table.secured(), privilege)
        .map_err(|error| error.hint(hint))
}

/// The condition on the rows that the current role may read. None if it may read all.
pub fn select_guard(catalog: &Arc<Catalog>, table: &Table) -> Result<Option<Arc<Expr>>> {
    alone(catalog, |binder| {
        binder.guard(catalog.current_role(), table, &[PolicyCommand::Select])
    })
}
