//! CREATE SEQUENCE, ALTER SEQUENCE, and the sequences of serial and identity columns.

use std::sync::Arc;

use super::layout::database_home;
use super::naming::{check_relation_name, may_create, relation_name, schema_for};
use super::{Target, column_of, named_table, texts};
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{
    AclKind, Catalog, Identity, Object, Sequence, SequenceType, Table,
};
use kernel_sql_syntax::ddl::tables::{CreateSequence, Name, SequenceOptions};

fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(Error::invalid_parameter(message))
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

pub(super) fn create_sequence(change: &mut Change<'_>, create: &CreateSequence) -> Result<()> {
    let schema = schema_for(change, &create.name, create.temporary)?.meta.oid;
    if !may_create(change, schema, &create.name.name, create.if_not_exists)? {
        return Ok(());
    }
    let id = change.catalog.take_id();
    let mut sequence = Sequence {
        meta: change.catalog.new_meta(id, schema, AclKind::Sequence),
        id,
        home: database_home(&change.catalog),
        name: create.name.name.clone(),
        ..Sequence::default()
    };
    apply_options(change, &mut sequence, &create.options, true)?;
    change.catalog.put(sequence);
    Ok(())
}

pub(super) fn alter_sequence(
    change: &mut Change<'_>,
    old: &Sequence,
    options: &SequenceOptions,
) -> Result<()> {
    if options.owned_by.is_some() && identity_of(change, old).is_some() {
        return Err(Error::new(
            sqlstate::FEATURE_NOT_SUPPORTED,
            "cannot change ownership of identity sequence",
        ));
    }
    let mut sequence = old.clone();
    sequence.remember_increment();
    apply_options(change, &mut sequence, options, false)?;
    if options.restart.is_some() {
        restart_counter(change, &mut sequence);
    }
    change.catalog.put(sequence);
    Ok(())
}

/// Gives the sequence a new counter, which a rollback discards with the definition.
pub(super) fn restart_counter(change: &mut Change<'_>, sequence: &mut Sequence) {
    change.drop_rows(sequence.id);
    sequence.id = change.catalog.take_id();
    sequence.forget_counters();
}

fn apply_options(
    change: &Change<'_>,
    sequence: &mut Sequence,
    options: &SequenceOptions,
    is_new: bool,
) -> Result<()> {
    if options.name.is_some() {
        return Err(Error::syntax("invalid sequence option SEQUENCE NAME"));
    }
    if let Some(sql) = &options.data_type {
        let Some(new) = SequenceType::of(change.catalog.data_type(sql)?.0) else {
            return invalid("sequence type must be smallint, integer, or bigint");
        };
        set_type(sequence, new);
    }
    configure(sequence, options, is_new)?;
    match &options.owned_by {
        Some(Some((table, column))) => {
            let table = named_table(&change.catalog, table)?;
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
    change: &mut Change<'_>,
    target: Target,
    position: usize,
    options: &SequenceOptions,
    identity: Option<Identity>,
) -> Result<()> {
    if options.data_type.is_some() {
        return Err(Error::syntax("conflicting or redundant options"));
    }
    let mut sequence = Sequence {
        value_type: identity_type(change.definition(target.oid)?.columns[position].data_type)?,
        ..Sequence::default()
    };
    configure(&mut sequence, options, true)?;
    attach_sequence(
        change,
        target,
        position,
        sequence,
        options.name.as_ref(),
        identity,
    )
}

/// Puts a new sequence with the options of `sequence`, and makes it a column's default.
pub(super) fn attach_sequence(
    change: &mut Change<'_>,
    target: Target,
    position: usize,
    mut sequence: Sequence,
    name: Option<&Name>,
    identity: Option<Identity>,
) -> Result<()> {
    let table = change.definition(target.oid)?;
    sequence.name = match name {
        Some(name) => name.name.clone(),
        None => relation_name(
            &change.catalog,
            &table,
            &[table.columns[position].name.clone()],
            "seq",
        ),
    };
    check_relation_name(&change.catalog, table.meta.parent, &sequence.name)?;
    sequence.id = change.catalog.take_id();
    sequence.home = database_home(&change.catalog);
    let (owner, schema) = (table.meta.owner, table.meta.parent);
    sequence.meta = change
        .catalog
        .new_meta_of(owner, sequence.id, schema, AclKind::Sequence);
    set_owner(&mut sequence, Some((&table, position)));
    let default = texts::next_value(&change.catalog, &sequence);
    change.catalog.put(sequence);
    change.revise(target.oid, |table| {
        let column = &mut table.columns[position];
        (column.default, column.identity) = (Some(default), identity);
    })
}

/// The sequences that are dropped with a table.
pub(crate) fn owned_sequences(catalog: &Catalog, table: u32) -> Vec<Arc<Sequence>> {
    let dependents = catalog.dependents(table);
    dependents
        .filter_map(Object::as_sequence)
        .cloned()
        .collect()
}

/// The sequence of an identity column.
pub(super) fn identity_sequence(
    change: &Change<'_>,
    table: &Table,
    position: usize,
) -> Result<Arc<Sequence>> {
    let used = texts::References::of_default(&change.shared(), &table.columns[position]).objects;
    let found = used
        .iter()
        .find_map(|oid| change.catalog.object(*oid)?.as_sequence());
    found
        .cloned()
        .ok_or_else(|| Error::internal("an identity column has no sequence"))
}

/// The identity column that takes its values from `sequence`, as messages name it.
pub(super) fn identity_of(change: &Change<'_>, sequence: &Sequence) -> Option<String> {
    let table = change
        .catalog
        .table_by_oid(*sequence.meta.depends.first()?)?;
    let position = table.position_of(sequence.owner_column?)?;
    let column = &table.columns[position];
    let own = column
        .identity
        .and_then(|_| identity_sequence(change, table, position).ok())?;
    (own.meta.oid == sequence.meta.oid)
        .then(|| format!("column {} of table {}", column.name, table.name))
}
