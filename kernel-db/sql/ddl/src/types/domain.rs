//! CREATE DOMAIN and ALTER DOMAIN.

use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind;
use kernel_sql_engine::bind::constants::Place;
use kernel_sql_engine::catalog::{CheckDef, DomainDef};
use kernel_sql_syntax::ddl::namespace::Target;
use kernel_sql_syntax::ddl::types::DomainAction;
use kernel_sql_types::DataType;
use sqlparser::ast;

use super::{new_type, put_type, tables_with};
use crate::change::Change;
use crate::namespace::target::owned_target;
use crate::tables::texts::{require_boolean, stored_default, stored_text};
use crate::tables::{self, check_storable, validate_rows};

pub(super) fn create(
    change: &mut Change<'_>,
    name: &ast::ObjectName,
    base: &ast::DataType,
    actions: &[DomainAction],
) -> Result<()> {
    let (meta, name) = new_type(change, name)?;
    let mut value = change.catalog.column_of_type("value", base)?;
    check_storable(&value)?;
    value.default = change.catalog.default_of(&value).cloned();
    let mut def = DomainDef {
        meta,
        name,
        value,
        checks: Vec::new(),
    };
    actions
        .iter()
        .try_for_each(|action| edit(change, &mut def, action))?;
    put_type(change, def.into());
    Ok(())
}

pub(super) fn alter(change: &mut Change<'_>, target: &Target, action: &DomainAction) -> Result<()> {
    let object = owned_target(change, target)?;
    let mut def = DomainDef::clone(
        object
            .as_domain()
            .ok_or_else(|| Error::internal("a domain was expected"))?,
    );
    edit(change, &mut def, action)?;
    put_type(change, def.into());
    // A check that casts to its own domain fails here.
    bind::domain_check(&change.shared(), DataType::Domain(object.oid()))?;
    if matches!(
        action,
        DomainAction::NotNull(true)
            | DomainAction::Validate(_)
            | DomainAction::Check {
                not_valid: false,
                ..
            }
    ) {
        for table in tables_with(&change.catalog, object.oid()) {
            // The conditions run as the table's owner.
            change.catalog.require_owner(table.secured())?;
            validate_rows(change, tables::Target::existing(table.meta.oid), Some(""))?;
            // The rules for personal columns apply to changed tables.
            change.revise(table.meta.oid, |_| ())?;
        }
    }
    Ok(())
}

fn edit(change: &mut Change<'_>, def: &mut DomainDef, action: &DomainAction) -> Result<()> {
    if let DomainAction::Check {
        name: Some(new), ..
    }
    | DomainAction::Rename(_, new) = action
        && check_of(def, new).is_ok()
    {
        return Err(Error::new(
            sqlstate::DUPLICATE_OBJECT,
            format!(
                "constraint \"{new}\" for domain \"{}\" already exists",
                def.name
            ),
        ));
    }
    match action {
        DomainAction::NotNull(not_null) => def.value.not_null = *not_null,
        DomainAction::Default(value) => {
            let stored = |expr| stored_default(change, &def.value, expr);
            def.value.default = value.as_deref().map(stored).transpose()?;
            bind::bind_default(&change.shared(), &def.value)?;
        }
        DomainAction::Check {
            name,
            condition,
            not_valid,
        } => {
            let expr = stored_text(change, condition, Place::Row(&def.as_table()))?;
            require_boolean(
                &bind::bind_definition(
                    &change.shared(),
                    &def.as_table(),
                    &expr,
                    None,
                    "check constraint",
                )?,
                "CHECK",
            )?;
            let name = name.clone().unwrap_or_else(|| free_name(def));
            def.checks.push(CheckDef {
                name,
                expr,
                not_valid: *not_valid,
                comment: None,
            });
        }
        DomainAction::Rename(old, new) => check_of(def, old)?.name.clone_from(new),
        DomainAction::Validate(name) => check_of(def, name)?.not_valid = false,
        DomainAction::Drop { name, if_exists } => match check_of(def, name) {
            Err(error) if *if_exists => change.skip_missing(&error),
            Err(error) => return Err(error),
            Ok(_) => def.checks.retain(|own| own.name != *name),
        },
    }
    def.checks.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(())
}

fn check_of<'a>(def: &'a mut DomainDef, name: &str) -> Result<&'a mut CheckDef> {
    let message = || {
        format!(
            "constraint \"{name}\" of domain \"{}\" does not exist",
            def.name
        )
    };
    def.checks
        .iter_mut()
        .find(|own| own.name == name)
        .ok_or_else(|| Error::new(sqlstate::UNDEFINED_OBJECT, message()))
}

fn free_name(def: &DomainDef) -> String {
    let suffixes = [String::new()]
        .into_iter()
        .chain((1..=def.checks.len()).map(|n| n.to_string()));
    let mut names = suffixes.map(|suffix| format!("{}_check{suffix}", def.name));
    names
        .find(|name| def.checks.iter().all(|own| own.name != *name))
        .unwrap_or_default()
}
