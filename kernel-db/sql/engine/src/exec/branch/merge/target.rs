//! A table of the trunk, as one writer of the branch may change it today.

use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;

use super::Merge;
use crate::catalog::{Catalog, FunctionDef, Object, Returned, Table};
use crate::exec::branch::{handle_for, row_json};
use crate::exec::{ExecCtx, eval};
use crate::plan::RowRules;
use crate::{Value, bind};
use kernel_base::branch::{Change, Command, Writer};
use kernel_base::error::{Error, Result};

/// A row's last writer, and the command that must have come before.
type Writes = (Writer, Option<Command>);

pub(super) fn writes_of(change: &Change) -> Writes {
    let earlier = match (change.writer.command, &change.base) {
        (Command::Update, None) => Some(Command::Insert),
        (Command::Insert, Some(_)) => Some(Command::Delete),
        _ => None,
    };
    (change.writer, earlier)
}

pub(super) struct Target {
    /// Its place in [`Targets::all`].
    pub number: usize,
    /// Has the role with which expressions and the service's functions run.
    pub catalog: Arc<Catalog>,
    pub rules: RowRules,
    /// False if only the finisher gets the rows.
    pub is_merged: bool,
    /// See [`Merge::add_conflict`].
    pub is_own: bool,
    pub resolver: Option<Arc<FunctionDef>>,
    pub finisher: Option<Arc<FunctionDef>>,
}

#[derive(Default)]
pub(super) struct Targets {
    pub all: Vec<Rc<Target>>,
    /// By storage id. None if the merge applies no row of the table.
    known: HashMap<(u32, Writes), Option<Rc<Target>>>,
}

impl Merge {
    pub(super) fn target(&mut self, id: u32, writer: Writes) -> Result<Option<Rc<Target>>> {
        if let Some(known) = self.targets.known.get(&(id, writer)) {
            return Ok(known.clone());
        }
        let target = self.table_today(id)?.map(|table| self.bind(&table, writer));
        let target = target.transpose()?.map(Rc::new);
        self.targets.all.extend(target.clone());
        self.targets.known.insert((id, writer), target.clone());
        Ok(target)
    }

    fn table_today(&mut self, id: u32) -> Result<Option<Arc<Table>>> {
        let rules = &self.base.rules;
        let counts = rules.modes.of(id).is_merged() || rules.finishers.contains_key(&id);
        // A table that the base lacks is temporary, or the branch has dropped it again.
        let Some(then) = self.base.then.table_by_id(id).filter(|_| counts).cloned() else {
            return Ok(None);
        };
        let reason = match self.today.table_by_oid(then.meta.oid) {
            None => "the trunk has dropped the table",
            Some(table) if table.id != id => "the trunk has truncated or rewritten the table",
            Some(table) if !has_columns_of(table, &then) => {
                "the trunk has dropped or changed a column of the table"
            }
            Some(_) if !self.has_labels_of(&then) => {
                "the trunk has renamed a label of an enum in the table"
            }
            Some(table) => return Ok(Some(Arc::clone(table))),
        };
        self.add_conflict(&then, (None, false), reason)
            .map(|()| None)
    }

    /// A stored value of an enum has its label.
    fn has_labels_of(&self, table: &Table) -> bool {
        let types = table
            .visible_columns()
            .iter()
            .map(|column| column.data_type.scalar());
        let mut enums = types.filter(|own| matches!(own, crate::DataType::Enum(_)));
        enums.all(
            |own| match (self.base.then.enum_of(own), self.today.enum_of(own)) {
                (Ok(old), Ok(new)) => old.labels.iter().all(|label| new.labels.contains(label)),
                _ => false,
            },
        )
    }

    /// True if nothing that gives the role its rights on the table has changed since the base.
    fn are_rights_old(&self, table: &Table, role: u32) -> bool {
        let both = [&self.base.then, &self.today];
        let groups = both.into_iter().flat_map(|catalog| {
            catalog
                .roles()
                .map(|group| group.meta.oid)
                .filter(move |group| catalog.is_member(role, *group))
        });
        let mut sources = groups
            .chain(table.meta.depends.iter().copied())
            .chain([table.meta.oid]);
        sources.all(|oid| {
            let [old, new] = both.map(|catalog| catalog.object(oid).map(|own| own.meta().version));
            old == new
        })
    }

    /// A role gains no rights by merging what another has written with its own.
    fn checked_role(&self, writer: Writer) -> u32 {
        let exists = self.today.role_by_oid(writer.role).is_some();
        match writer.role {
            role if role == 0 || writer.is_lent => role,
            _ if !exists => self.record.owner,
            role if self.today.is_superuser_role(self.role)
                || self.today.is_member(self.role, role) =>
            {
                role
            }
            _ => self.role,
        }
    }

    fn bind(&self, table: &Arc<Table>, (writer, earlier): Writes) -> Result<Target> {
        let (role, rules) = (self.checked_role(writer), &self.base.rules);
        let catalog = handle_for(
            &self.today,
            table,
            if role == 0 { table.meta.owner } else { role },
        );
        let function = |oid: &u32| {
            let def = catalog.object(*oid).and_then(Object::as_function);
            let message = "a function of the schema dbos_branch was dropped since the branch began";
            let missing = || Error::new(sqlstate::UNDEFINED_FUNCTION, message);
            def.map(|def| catalog.callable(def)).ok_or_else(missing)
        };
        let are_rights_old = role == writer.role && self.are_rights_old(table, role);
        Ok(Target {
            number: self.targets.all.len(),
            rules: bind::merged_rules(
                &catalog,
                table,
                (Writer { role, ..writer }, earlier),
                are_rights_old,
            )?,
            is_merged: rules.modes.of(table.id).is_merged(),
            is_own: role != 0 && !writer.is_lent,
            resolver: rules.resolvers.get(&table.id).map(function).transpose()?,
            finisher: rules.finishers.get(&table.id).map(function).transpose()?,
            catalog,
        })
    }
}

/// True if every column of `then` is still there, and takes the same values.
fn has_columns_of(table: &Table, then: &Table) -> bool {
    then.visible_columns().iter().enumerate().all(|(at, old)| {
        let new = table
            .position_of(then.number_of(at))
            .map(|at| &table.columns[at]);
        new.is_some_and(|new| (new.data_type, new.max_len) == (old.data_type, old.max_len))
    })
}

impl Target {
    pub fn decode(&self, stored: Option<&Bytes>) -> Result<Option<Vec<Value>>> {
        stored.map(|stored| self.rules.decode(stored)).transpose()
    }

    /// Calls a function of the service with rows as `jsonb`. It needs no privilege on the function.
    pub fn call(
        &self,
        def: &Arc<FunctionDef>,
        rows: &[Option<&[Value]>],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Value> {
        let args = rows.iter().map(|row| row_json(&self.rules.table, *row));
        let fits = def.arg_types() == vec![crate::DataType::Jsonb; rows.len()];
        if fits
            && let Returned::One(value) = eval::invoke(
                def,
                def.compiled(&self.catalog)?,
                args.collect::<Result<_>>()?,
                ctx,
            )?
        {
            return Ok(value);
        }
        let message = format!(
            "{} must take {} rows as jsonb, and return one value",
            def.name,
            rows.len()
        );
        Err(Error::new(sqlstate::INVALID_FUNCTION_DEFINITION, message))
    }
}
