//! Rewrites the literals of definitions. `kernel_sql_engine::bind::constants` explains why.

use std::sync::Arc;

use crate::Change;
use kernel_base::error::Result;
use kernel_sql_engine::bind::constants::{self, Edit, Fix, Place};
use kernel_sql_engine::catalog::{Catalog, EnumDef, NameScope, Object};
use kernel_sql_types::record::Record;
use kernel_sql_types::{DataType, Value, array, text};

/// A new definition's text, with its literals as the session reads them now.
pub(crate) fn fixed(change: &Change<'_>, mut text: String, place: Place<'_>) -> Result<String> {
    let now_us = Some(change.env.wall_us);
    constants::rewrite(&change.catalog, &mut text, place, &mut Fix { now_us })?;
    Ok(text)
}

/// Before the settings of a database change: fixes the literals that are read under them.
pub(crate) fn fix_released(change: &mut Change<'_>, database: u32) -> Result<()> {
    rewrite_database(change, database, &mut Fix { now_us: None })
}

/// Before a label of `def` is renamed: writes the new label into all definitions.
pub(crate) fn relabel(change: &mut Change<'_>, def: &EnumDef, old: &str, new: &str) -> Result<()> {
    let mut edit = Relabel {
        enum_id: def.meta.oid,
        old,
        new,
    };
    rewrite_database(change, change.catalog.scope().database, &mut edit)
}

fn rewrite_database(change: &mut Change<'_>, database: u32, edit: &mut dyn Edit) -> Result<()> {
    let catalog = change.shared().scoped(&Arc::new(NameScope {
        database,
        ..NameScope::clone(change.catalog.scope())
    }));
    let _settings = constants::enter_database_settings(&catalog);
    let is_inside = |object: &&Object| catalog.database_of(object.meta()) == Some(database);
    for object in catalog.objects().filter(is_inside) {
        let mut object = object.clone();
        let mut is_changed = false;
        constants::definitions(&mut object, &mut |_, text, place| {
            let before = text.clone();
            constants::rewrite(&catalog, text, place, edit)?;
            is_changed |= *text != before;
            Ok(())
        })?;
        if is_changed {
            change.catalog.put(object);
        }
    }
    Ok(())
}

struct Relabel<'a> {
    enum_id: u32,
    old: &'a str,
    new: &'a str,
}

impl Relabel<'_> {
    fn apply(&self, value: &Value) -> Result<Value> {
        Ok(match value {
            Value::Enum {
                type_id,
                rank,
                label,
            } if *type_id == self.enum_id && **label == *self.old => Value::Enum {
                type_id: *type_id,
                rank: *rank,
                label: self.new.into(),
            },
            Value::Array { element, .. } => array::map(value, *element, |item| self.apply(item))?,
            Value::Record(record) => {
                let fields = record.iter().map(|field| self.apply(field));
                let fields: Vec<Value> = fields.collect::<Result<_>>()?;
                Value::Record(Record::from(fields).named_like(record))
            }
            other => other.clone(),
        })
    }
}

impl Edit for Relabel<'_> {
    fn may_change(&self, literal: &str) -> bool {
        // An array or a record may spell the label with quotes and escapes.
        literal.contains(self.old) || literal.contains(['"', '\\'])
    }

    fn change(&mut self, catalog: &Catalog, literal: &str, of: DataType) -> Result<Option<String>> {
        if !of.needs_catalog() {
            return Ok(None);
        }
        let Ok(value) = constants::read(catalog, literal, of, None) else {
            return Ok(None);
        };
        let renamed = self.apply(&value)?;
        Ok(text::to_text(&renamed).filter(|_| renamed != value))
    }
}
