//! A table of the trunk, as one writer of the branch may change it today.

use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;

use super::Merge;
use super::choices::Side;
use super::conflicts::Subject;
use crate::catalog::upgrade::is_added_by_upgrade;
use crate::catalog::{Catalog, FunctionDef, Object, Returned, Table, Trigger, TriggerEvent};
use crate::exec::branch::{handle_for, row_json};
use crate::exec::{ExecCtx, eval, keys};
use crate::plan::RowRules;
use crate::{Value, bind};
use kernel_base::branch::{Change, Command, Mode, Writer};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Slot;
use kernel_sql_syntax::ddl::options::TriggerState;

/// How a row was written. The default value stands for a read.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Writes {
    /// The last one.
    writer: Option<Writer>,
    /// The command that must have come before the writer's.
    earlier: Option<Command>,
    /// The write replaces a row of the trunk that the branch has not seen.
    is_blind: bool,
}

impl Writes {
    pub fn of(change: &Change) -> Self {
        Self {
            is_blind: false,
            ..Self::over(change.writer, change.base.is_some())
        }
    }

    pub fn over(writer: Writer, has_row: bool) -> Self {
        let earlier = match writer.command {
            Command::Update if !has_row => Some(Command::Insert),
            Command::Insert if has_row => Some(Command::Delete),
            _ => None,
        };
        Self {
            writer: Some(writer),
            earlier,
            is_blind: true,
        }
    }

    /// True if one of the commands would fire the trigger.
    fn fire(self, trigger: &Trigger) -> bool {
        let event = |command| match command {
            Command::Insert => TriggerEvent::Insert,
            Command::Update => TriggerEvent::Update,
            Command::Delete => TriggerEvent::Delete,
            Command::Truncate => TriggerEvent::Truncate,
        };
        let commands = [self.writer.map(|writer| writer.command), self.earlier];
        let mut events = commands.into_iter().flatten().map(event);
        matches!(trigger.state, TriggerState::Enabled | TriggerState::Always)
            && events.any(|event| trigger.events.contains(&event))
    }
}

pub(super) struct Target {
    /// Its place in [`Targets::all`].
    pub number: usize,
    /// Has the role with which expressions and the service's functions run.
    pub catalog: Arc<Catalog>,
    pub rules: RowRules,
    /// The table as the base and the delta store it, if the trunk has changed its layout since.
    pub before_move: Option<Arc<Table>>,
    /// False if only the finisher gets the rows.
    pub is_merged: bool,
    /// The rows are calls or locks that wait for the merge.
    pub is_pending: bool,
    /// The table is no service's.
    pub is_of_user: bool,
    /// See [`Subject::is_own`].
    pub is_own: bool,
    pub resolver: Option<Arc<FunctionDef>>,
    pub finisher: Option<Arc<FunctionDef>>,
    pub lock_check: Option<Arc<FunctionDef>>,
}

#[derive(Default)]
pub(super) struct Targets {
    pub all: Vec<Rc<Target>>,
    /// By storage id. None if the merge applies no row of the table.
    known: HashMap<(u32, Writes), Option<Rc<Target>>>,
}

fn trigger_reason(trigger: &Trigger) -> String {
    format!(
        "the trunk has added or changed the trigger {}",
        trigger.name
    )
}

impl Merge {
    pub(super) fn is_of_user(&self, id: u32) -> bool {
        self.base.rules.modes.of(id) == Mode::Plain
            && (self.base.then.table_by_id(id).is_some() || self.schema.table(id).is_some())
    }

    pub(super) fn target(&mut self, id: u32, writes: Writes) -> Result<Option<Rc<Target>>> {
        if let Some(known) = self.targets.known.get(&(id, writes)) {
            return Ok(known.clone());
        }
        let mut target = None;
        if let Some(table) = self.table_today(id, writes)? {
            let mut bound = self.bind(&table, writes);
            if let Err(error) = &bound {
                // A check goes on without the writer's rights. So does a list, which checks none.
                if !matches!(self.goal, super::Goal::List) {
                    self.violated(&table, Subject::NO_ROW, error.clone())?;
                }
                bound = self.bind(&table, Writes::default());
            }
            let before_move = self.base.then.table_by_id(id).filter(|_| table.id != id);
            target = Some(Rc::new(Target {
                before_move: before_move.cloned(),
                ..bound?
            }));
        }
        self.targets.all.extend(target.clone());
        self.targets.known.insert((id, writes), target.clone());
        Ok(target)
    }

    /// The table that takes the rows under a storage id of the delta.
    fn table_today(&mut self, id: u32, writes: Writes) -> Result<Option<Arc<Table>>> {
        if let Some(table) = self.schema.table(id).cloned() {
            let mut fired = table.triggers.iter().filter(|trigger| writes.fire(trigger));
            let side = self.chosen_side(&table);
            match fired.find(|trigger| self.has_new_body(&table, trigger)) {
                Some(_) if side == Some(Side::Trunk) => return Ok(None),
                Some(trigger) if side.is_none() => {
                    self.add_conflict(&table, Subject::NO_ROW, &trigger_reason(trigger))?;
                    return Ok(None);
                }
                _ => return Ok(Some(table)),
            }
        }
        // A table that the base lacks is temporary, or the branch has dropped it again.
        let then = self.base.then.table_by_id(id);
        let then =
            then.filter(|then| self.base.rules.counts(id) && !self.schema.has(then.meta.oid));
        let Some(then) = then.cloned() else {
            return Ok(None);
        };
        let side = self.chosen_side(&then).filter(|_| writes.writer.is_some());
        // Written rows are compared one by one, so they can follow a move. Ranges cannot.
        let follows_move = writes.writer.is_some() && self.is_of_user(id);
        let reason = match self.today.table_by_oid(then.meta.oid) {
            None => "the trunk has dropped the table".to_owned(),
            Some(table) if table.moved_from.contains(&id) && !follows_move => {
                "the trunk has changed the layout of the table".to_owned()
            }
            Some(table) if table.id != id && !table.moved_from.contains(&id) => {
                "the trunk has truncated or rewritten the table".to_owned()
            }
            Some(table) if !has_columns_of(table, &then) => {
                "the trunk has dropped or changed a column of the table".to_owned()
            }
            Some(_) if !self.has_labels_of(&then) => {
                "the trunk has renamed a label of an enum in the table".to_owned()
            }
            Some(table) => match self.new_trigger(table, &then, writes) {
                Some(trigger) if side != Some(Side::Branch) => trigger_reason(trigger),
                _ => return Ok(Some(Arc::clone(table))),
            },
        };
        if side != Some(Side::Trunk) {
            self.add_conflict(&then, Subject::NO_ROW, &reason)?;
        }
        Ok(None)
    }

    /// A trigger that the writes would fire on the trunk, and that they have not fired in the branch.
    fn new_trigger<'t>(
        &self,
        table: &'t Table,
        then: &Table,
        writes: Writes,
    ) -> Option<&'t Trigger> {
        let has_run = |new: &Trigger| {
            let is_same = |old: &Trigger| {
                let mut old = old.clone();
                old.name.clone_from(&new.name);
                old.comment.clone_from(&new.comment);
                // A rename of a column rewrites the condition.
                let names = |table: &'_ Table| -> Vec<String> {
                    let columns = table.columns.iter().take(then.visible_columns().len());
                    columns.map(|column| column.name.clone()).collect()
                };
                if names(table) != names(then) {
                    old.condition.clone_from(&new.condition);
                }
                old == *new
            };
            then.triggers.iter().any(is_same) && !self.has_new_body(then, new)
        };
        let is_exempt =
            |trigger: &Trigger| !self.is_of_user(then.id) && is_added_by_upgrade(table, trigger);
        let mut fired = table.triggers.iter().filter(|trigger| writes.fire(trigger));
        fired.find(|trigger| !has_run(trigger) && !is_exempt(trigger))
    }

    /// True if the trunk has replaced the trigger's function. An upgrade replaces those of the services.
    fn has_new_body(&self, table: &Table, trigger: &Trigger) -> bool {
        let [old, new] = [&self.base.then, &self.trunk].map(|catalog| {
            let function = catalog.object(trigger.function)?.as_function()?;
            Some(&function.body)
        });
        self.is_of_user(table.id) && old != new
    }

    /// A stored value of an enum has its label.
    fn has_labels_of(&self, table: &Table) -> bool {
        let types = table
            .visible_columns()
            .iter()
            .map(|column| column.data_type.scalar());
        let mut enums = types.filter(|data_type| matches!(data_type, crate::DataType::Enum(_)));
        enums.all(|data_type| {
            match (
                self.base.then.enum_of(data_type),
                self.trunk.enum_of(data_type),
            ) {
                (Ok(old), Ok(new)) => old.labels.iter().all(|label| new.labels.contains(label)),
                _ => false,
            }
        })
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

    fn bind(&self, table: &Arc<Table>, writes: Writes) -> Result<Target> {
        let writer = writes.writer.unwrap_or_default();
        let rules = &self.base.rules;
        let is_redefined = self.schema.has(table.meta.oid);
        // An owner that merges a table's definition could give itself any right on the rows.
        let is_owned = is_redefined && self.today.has_privileges_of(self.role, table.meta.owner);
        let role = if is_owned {
            0
        } else {
            self.checked_role(writer)
        };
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
        let are_rights_old =
            role == writer.role && !writes.is_blind && self.are_rights_old(table, role);
        let checked = (Writer { role, ..writer }, writes.earlier);
        let mut row_rules =
            bind::merged_rules(&catalog, table, checked, are_rights_old, self.role)?;
        if is_redefined {
            row_rules.parents.retain(|link| !link.key.not_valid);
        }
        let mode = rules.modes.of(table.id);
        Ok(Target {
            number: self.targets.all.len(),
            rules: row_rules,
            before_move: None,
            is_merged: mode.is_merged(),
            is_pending: mode == Mode::Empty,
            is_of_user: mode == Mode::Plain,
            is_own: role != 0 && !writer.is_lent,
            lock_check: rules.lock_checks.get(&table.id).map(function).transpose()?,
            resolver: rules.resolvers.get(&table.id).map(function).transpose()?,
            finisher: rules.finishers.get(&table.id).map(function).transpose()?,
            catalog,
        })
    }
}

/// True if every column of `then` is still there, and takes the same values.
pub(super) fn has_columns_of(table: &Table, then: &Table) -> bool {
    then.visible_columns().iter().enumerate().all(|(at, old)| {
        let new = table
            .position_of(then.number_of(at))
            .map(|at| &table.columns[at]);
        new.is_some_and(|new| (new.data_type, new.max_len) == (old.data_type, old.max_len))
    })
}

impl Target {
    /// The definition that gives the slots of the base's and the delta's rows.
    pub fn in_branch(&self) -> &Table {
        self.before_move.as_ref().unwrap_or(&self.rules.table)
    }

    /// The key and the slot of the trunk's row for a change of the branch.
    pub fn on_trunk(&self, change: &Change) -> (Bytes, Option<Slot>) {
        if self.before_move.is_none() {
            return (change.key.clone(), change.slot);
        }
        let key = keys::with_storage_id(self.rules.table.id, &change.key);
        let slot = keys::slot_of_key(&self.rules.table, &key);
        (key, slot)
    }

    pub fn decode(&self, stored: Option<&Bytes>) -> Result<Option<Vec<Value>>> {
        stored.map(|stored| self.rules.decode(stored)).transpose()
    }

    pub fn subject<'r>(&self, row: Option<&'r [Value]>) -> Subject<'r> {
        let is_own = self.is_own;
        Subject { row, is_own }
    }

    /// Calls a function of the service with rows as `jsonb`.
    pub fn call(
        &self,
        def: &Arc<FunctionDef>,
        rows: &[Option<&[Value]>],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Value> {
        let args = rows.iter().map(|row| row_json(&self.rules.table, *row));
        call(&self.catalog, def, args.collect::<Result<_>>()?, ctx)
    }
}

/// Calls a function of a service with `jsonb` values. It needs no privilege on the function.
pub(super) fn call(
    catalog: &Arc<Catalog>,
    def: &Arc<FunctionDef>,
    args: Vec<Value>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Value> {
    let count = args.len();
    if def.arg_types() == vec![crate::DataType::Jsonb; count]
        && let Returned::One(value) = eval::invoke(def, def.compiled(catalog)?, args, ctx)?
    {
        return Ok(value);
    }
    let message = format!(
        "{} must take {count} jsonb values, and return one value",
        def.name
    );
    Err(Error::new(sqlstate::INVALID_FUNCTION_DEFINITION, message))
}
