//! The trigger functions that keep a `tsvector` column up to date.
//!
//! Their arguments are the vector's column, the configuration or its column, and the text columns.
//! Each trigger gets a PL/pgSQL body for its arguments, and then runs like any other.

use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{self, Citext, Regconfig, Text, Tsvector, Varchar};
use kernel_sql_types::Value;
use kernel_sql_types::errors::no_column;
use kernel_sql_types::text_search::Config;

use super::documents::vector_of;
use crate::FnCtx;

/// The name under which a body calls [`of_columns`].
pub(super) const OF_COLUMNS: &str = "tsvector of columns";

pub struct UpdateTrigger {
    pub name: &'static str,
    /// What a trigger stores as its function. No object of a catalogue has this id.
    pub id: u32,
    /// PostgreSQL's oid of the function.
    pub oid: u32,
    has_config_column: bool,
}

static ALL: [UpdateTrigger; 2] = [
    UpdateTrigger {
        name: "tsvector_update_trigger",
        id: u32::MAX - 1,
        oid: 3752,
        has_config_column: false,
    },
    UpdateTrigger {
        name: "tsvector_update_trigger_column",
        id: u32::MAX - 2,
        oid: 3753,
        has_config_column: true,
    },
];

/// Finds the type of a column by its name.
type TypeOf<'a> = &'a dyn Fn(&str) -> Option<DataType>;

impl UpdateTrigger {
    pub fn named(name: &str) -> Option<&'static Self> {
        ALL.iter().find(|own| own.name == name)
    }

    pub fn with_id(id: u32) -> Option<&'static Self> {
        ALL.iter().find(|own| own.id == id)
    }

    /// `can_change_row`: the trigger fires before the insert or update of a row. As in PostgreSQL,
    /// a wrong definition is an error only when the trigger fires.
    pub fn body(&self, arguments: &[String], can_change_row: bool, type_of: TypeOf<'_>) -> String {
        let statement = self
            .assignment(arguments, can_change_row, type_of)
            .unwrap_or_else(|error| {
                let (code, message) = (error.sqlstate(), error.message().replace('\'', "''"));
                format!("RAISE EXCEPTION USING ERRCODE = '{code}', MESSAGE = '{message}'")
            });
        format!("BEGIN {statement}; RETURN NEW; END")
    }

    fn assignment(
        &self,
        arguments: &[String],
        can_change_row: bool,
        type_of: TypeOf<'_>,
    ) -> Result<String> {
        let ([vector, config, _, ..], true) = (arguments, can_change_row) else {
            return Err(Error::invalid_parameter(format!(
                "{} needs at least three arguments, and a trigger BEFORE INSERT OR UPDATE FOR EACH ROW",
                self.name
            )));
        };
        let field = |name: &str, types: &[DataType]| {
            if !types.contains(&type_of(name).ok_or_else(|| no_column(name))?) {
                let message = format!("column \"{name}\" is not of {} type", types[0]);
                return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
            }
            Ok(format!("NEW.\"{}\"", name.replace('"', "\"\"")))
        };
        let target = field(vector, &[Tsvector])?;
        let mut inputs = vec![if self.has_config_column {
            field(config, &[Regconfig])?
        } else if config.contains('.') {
            format!("'{}'", Config::named(config)?.0)
        } else {
            return Err(Error::invalid_parameter(format!(
                "text search configuration name \"{config}\" must be schema-qualified"
            )));
        }];
        for name in &arguments[2..] {
            inputs.push(field(name, &[Text, Varchar, Citext])?);
        }
        Ok(format!(
            "{target} := pg_catalog.\"{OF_COLUMNS}\"({})",
            inputs.join(", ")
        ))
    }
}

/// The vector of the texts that are not NULL.
pub(super) fn of_columns(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let config = args[0].as_packed().map(Config::decode).ok_or_else(|| {
        Error::new(
            sqlstate::NULL_VALUE_NOT_ALLOWED,
            "configuration column must not be null",
        )
    })?;
    let texts: Vec<&str> = args[1..].iter().filter_map(Value::as_str).collect();
    vector_of(config, &texts, context.budget)
}
