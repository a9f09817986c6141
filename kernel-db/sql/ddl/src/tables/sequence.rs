//! CREATE SEQUENCE, ALTER SEQUENCE, and the sequences of serial and identity columns.

use std::sync::Arc;

use super::super::Change;
use super::{Target, column_of, texts};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind;
use kernel_sql_engine::catalog::{AclKind, Identity, Object, Sequence, SequenceType, Table};
use kernel_sql_syntax::ddl::tables::{CreateSequence, Name, SequenceOptions};

fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message))
}

/// Changes a sequence's type. A bound that was the old type's limit becomes the new type's.
pub(super) fn set_type(sequence: &mut Sequence, new: SequenceType) {
    let ((old_min, old_max), (min, max)) = (sequence.value_type.range(), new.range());
    if sequence.min == old_min {
        sequence.min = min;
    }
    if sequence.max == old_max {
        sequence.max = max;
    }
    sequence.value_type = new;
}

/// Applies the numeric options. A new sequence takes the defaults of those that are not given.
fn configure(sequence: &mut Sequence, options: &SequenceOptions, is_new: bool) -> Result<()> {
    sequence.increment = options
        .increment
        .unwrap_or(if is_new { 1 } else { sequence.increment });
    let ascends = sequence.increment > 0;
    let (least, greatest) = sequence.value_type.range();
    if let Some(min) = options.min.or(is_new.then_some(None)) {
        sequence.min = min.unwrap_or(if ascends { 1 } else { least });
    }
    if let Some(max) = options.max.or(is_new.then_some(None)) {
        sequence.max = max.unwrap_or(if ascends { greatest } else { -1 });
    }
    let first = if ascends { sequence.min } else { sequence.max };
    let old_start = sequence.start;
    sequence.start = options
        .start
        .unwrap_or(if is_new { first } else { sequence.start });
    sequence.cycle = options.cycle.unwrap_or(sequence.cycle);
    sequence.cache = options.cache.or(sequence.cache);
    if let Some(restart) = options.restart {
        sequence.restart = restart;
        check_within(sequence, "RESTART", restart.unwrap_or(sequence.start))?;
    } else if options.start.is_some() && !is_new {
        // START alone only affects later restarts.
        sequence.restart = sequence.restart.or(Some(old_start));
    }
    check(sequence)
}

pub(super) fn check(sequence: &Sequence) -> Result<()> {
    let Sequence { min, max, .. } = *sequence;
    let (least, greatest) = sequence.value_type.range();
    if sequence.increment == 0 {
        return invalid("INCREMENT must not be zero");
    }
    for (name, bound) in [("MAXVALUE", max), ("MINVALUE", min)] {
        if !(least..=greatest).contains(&bound) {
            let data_type = sequence.value_type.data_type();
            return invalid(format!(
                "{name} ({bound}) is out of range for sequence data type {data_type}"
            ));
        }
    }
    if min >= max {
        return invalid(format!(
            "MINVALUE ({min}) must be less than MAXVALUE ({max})"
        ));
    }
    if let Some(cache) = sequence.cache.filter(|cache| *cache < 1) {
        return invalid(format!("CACHE ({cache}) must be greater than zero"));
    }
    check_within(sequence, "START", sequence.start)
}

fn check_within(sequence: &Sequence, option: &str, value: i64) -> Result<()> {
    let Sequence { min, max, .. } = *sequence;
    if value < min {
        invalid(format!(
            "{option} value ({value}) cannot be less than MINVALUE ({min})"
        ))
    } else if value > max {
        invalid(format!(
            "{option} value ({value}) cannot be greater than MAXVALUE ({max})"
        ))
    } else {
        Ok(())
    }
}

pub(super) fn identity_type(data_type: kernel_sql_types::DataType) -> Result<SequenceType> {
    let found = SequenceType::of(data_type);
    found.map_or_else(
        || invalid("identity column type must be smallint, integer, or bigint"),
        Ok,
    )
}

fn set_owner(sequence: &mut Sequence, owner: Option<(&Table, usize)>) {
    sequence.owner = owner.map(|(table, _)| table.name.clone());
    sequence.owner_column = owner.map(|(table, position)| table.number_of(position));
    sequence.meta.depends = owner.iter().map(|(table, _)| table.meta.oid).collect();
}

impl Change<'_> {
    pub(super) fn create_sequence(&mut self, create: &CreateSequence) -> Result<()> {
        let schema = self.schema_for(&create.name, create.temporary)?.meta.oid;
        if !self.may_create(schema, &create.name.name, create.if_not_exists)? {
            return Ok(());
        }
        let id = self.catalog.take_id();
        let mut sequence = Sequence {
            meta: self.catalog.new_meta(id, schema, AclKind::Sequence),
            id,
            name: create.name.name.clone(),
            ..Sequence::default()
        };
        self.apply_options(&mut sequence, &create.options, true)?;
        self.catalog.put(sequence);
        Ok(())
    }

    pub(super) fn alter_sequence(
        &mut self,
        old: &Sequence,
        options: &SequenceOptions,
    ) -> Result<()> {
        if options.owned_by.is_some() && self.identity_of(old).is_some() {
            return Err(Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                "cannot change ownership of identity sequence",
            ));
        }
        let mut sequence = old.clone();
        sequence.striped_increment = old
            .striped_increment
            .or(old.striped.then_some(old.increment));
        self.apply_options(&mut sequence, options, false)?;
        if options.restart.is_some() {
            self.restart_counter(&mut sequence);
        }
        self.catalog.put(sequence);
        Ok(())
    }

    /// Gives the sequence a new counter, which a rollback discards with the definition.
    pub(super) fn restart_counter(&mut self, sequence: &mut Sequence) {
        self.drop_rows(sequence.id);
        sequence.id = self.catalog.take_id();
        sequence.striped = false;
    }

    fn apply_options(
        &self,
        sequence: &mut Sequence,
        options: &SequenceOptions,
        is_new: bool,
    ) -> Result<()> {
        if options.name.is_some() {
            return Err(Error::new(
                sqlstate::SYNTAX_ERROR,
                "invalid sequence option SEQUENCE NAME",
            ));
        }
        if let Some(sql) = &options.data_type {
            let Some(new) = SequenceType::of(bind::named_type(&self.shared(), sql)?.0) else {
                return invalid("sequence type must be smallint, integer, or bigint");
            };
            set_type(sequence, new);
        }
        configure(sequence, options, is_new)?;
        match &options.owned_by {
            Some(Some((table, column))) => {
                let table = self.named_table(table)?;
                if table.meta.owner != sequence.meta.owner {
                    let message = "sequence must have same owner as table it is linked to";
                    return Err(Error::new(
                        sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                        message,
                    ));
                }
                if table.meta.parent != sequence.meta.parent {
                    let message = "sequence must be in same schema as table it is linked to";
                    return Err(Error::new(
                        sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                        message,
                    ));
                }
                set_owner(sequence, Some((&table, column_of(&table, column)?)));
            }
            Some(None) => set_owner(sequence, None),
            None => {}
        }
        Ok(())
    }

    /// Creates the sequence of a serial column, or of an `identity` column.
    pub(super) fn add_column_sequence(
        &mut self,
        target: Target,
        position: usize,
        options: &SequenceOptions,
        identity: Option<Identity>,
    ) -> Result<()> {
        if options.data_type.is_some() {
            return Err(Error::new(
                sqlstate::SYNTAX_ERROR,
                "conflicting or redundant options",
            ));
        }
        let mut sequence = Sequence {
            value_type: identity_type(self.definition(target.oid)?.columns[position].data_type)?,
            ..Sequence::default()
        };
        configure(&mut sequence, options, true)?;
        self.attach_sequence(target, position, sequence, options.name.as_ref(), identity)
    }

    /// Puts a new sequence with the options of `sequence`, and makes it a column's default.
    pub(super) fn attach_sequence(
        &mut self,
        target: Target,
        position: usize,
        mut sequence: Sequence,
        name: Option<&Name>,
        identity: Option<Identity>,
    ) -> Result<()> {
        let table = self.definition(target.oid)?;
        sequence.name = match name {
            Some(name) => name.name.clone(),
            None => self.relation_name(&table, &[table.columns[position].name.clone()], "seq"),
        };
        self.check_relation_name(table.meta.parent, &sequence.name)?;
        sequence.id = self.catalog.take_id();
        let (owner, schema) = (table.meta.owner, table.meta.parent);
        sequence.meta = self
            .catalog
            .new_meta_of(owner, sequence.id, schema, AclKind::Sequence);
        set_owner(&mut sequence, Some((&table, position)));
        let default = texts::next_value(&self.catalog, &sequence);
        self.catalog.put(sequence);
        self.revise(target.oid, |table| {
            let column = &mut table.columns[position];
            (column.default, column.identity) = (Some(default), identity);
        })
    }

    /// The sequences that are dropped with a table.
    pub(in super::super) fn owned_sequences(&self, table: u32) -> Vec<Arc<Sequence>> {
        let dependents = self.catalog.dependents(table);
        dependents
            .filter_map(Object::as_sequence)
            .cloned()
            .collect()
    }

    /// The sequence of an identity column.
    pub(super) fn identity_sequence(
        &self,
        table: &Table,
        position: usize,
    ) -> Result<Arc<Sequence>> {
        let used = texts::References::of_default(&self.shared(), &table.columns[position]).objects;
        let found = used
            .iter()
            .find_map(|oid| self.catalog.object(*oid)?.as_sequence());
        found
            .cloned()
            .ok_or_else(|| Error::internal("an identity column has no sequence"))
    }

    /// The identity column that takes its values from `sequence`, as messages name it.
    pub(super) fn identity_of(&self, sequence: &Sequence) -> Option<String> {
        let table = self.catalog.table_by_oid(*sequence.meta.depends.first()?)?;
        let position = table.position_of(sequence.owner_column?)?;
        let column = &table.columns[position];
        let own = column
            .identity
            .and_then(|_| self.identity_sequence(table, position).ok())?;
        (own.meta.oid == sequence.meta.oid)
            .then(|| format!("column {} of table {}", column.name, table.name))
    }

    /// Removes a sequence that nothing uses.
    pub(in super::super) fn remove_sequence(&mut self, sequence: &Sequence) {
        self.catalog.remove(sequence.meta.oid);
        self.drop_rows(sequence.id);
    }
}
