//! What the catalogue shows of domains and aggregates.

use kernel_sql_engine::catalog::{Catalog, CheckDef, DomainDef, Object, Support};
use kernel_sql_types::{DataType, Value};

use super::super::model::namespace;
use super::super::oid::{self, Part};
use super::super::rows::{Rows, row, set};
use super::super::{deparse, reg};

/// The domain's default as SQL.
pub(super) fn default(catalog: &Catalog, def: &DomainDef) -> Option<String> {
    let text = deparse::typed(catalog, def.value.default.as_ref()?, def.value.data_type);
    Some(deparse::expression(catalog, None, &text, false))
}

/// Completes a domain's row of `pg_type`.
pub(super) fn domain(rows: &mut Rows<'_>, catalog: &Catalog, def: &DomainDef) {
    let value = &def.value;
    set!(rows;
        typtype = "d",
        typnotnull = value.not_null,
        typbasetype = value.declared_type().oid(),
        typtypmod = value.domain.map_or(value.type_modifier(), |_| -1),
        typndims = i32::from(value.declared_type().element().is_some()),
        typdefaultbin = default(catalog, def),
        typdefault = default(catalog, def),
    );
}

/// The domains' rows of `pg_constraint`.
pub(super) fn constraints(rows: &mut Rows<'_>, catalog: &Catalog) {
    for def in rows.selection().members().filter_map(Object::as_domain) {
        for check in &def.checks {
            row!(rows;
                oid = oid::part(catalog, &def.meta, Part::check(&check.name)),
                conname = &check.name,
                connamespace = namespace(catalog, &def.meta),
                contype = "c",
                convalidated = !check.not_valid,
                contypid = DataType::Domain(def.meta.oid).oid(),
                confupdtype = " ",
                confdeltype = " ",
                confmatchtype = " ",
                conislocal = true,
                conbin = &check.expr,
            );
        }
    }
}

/// `pg_get_constraintdef` of a domain's check.
pub(in super::super) fn check_definition(
    catalog: &Catalog,
    oid: u32,
    pretty: bool,
) -> Option<String> {
    let (owner, part) = oid::part_of(catalog, oid)?;
    let def = catalog.object(owner)?.as_domain()?;
    let check: &CheckDef = def
        .checks
        .iter()
        .find(|own| Part::check(&own.name) == part)?;
    let text = deparse::expression(catalog, Some(&def.as_table()), &check.expr, pretty);
    Some(format!(
        "CHECK ({}){}",
        with_keyword(&text),
        if check.not_valid { " NOT VALID" } else { "" }
    ))
}

/// Writes the column `value` as the keyword VALUE.
fn with_keyword(text: &str) -> String {
    let is_separator = |c: char| !c.is_alphanumeric() && c != '_';
    let mut quote = None;
    let pieces = text.split_inclusive(is_separator).map(|piece| {
        let is_keyword = quote.is_none() && piece.trim_end_matches(is_separator) == "value";
        match piece.chars().last().filter(|c| ['"', '\''].contains(c)) {
            mark if quote.is_none() => quote = mark,
            mark if mark == quote => quote = None,
            _ => {}
        }
        if is_keyword {
            piece.to_uppercase()
        } else {
            piece.into()
        }
    });
    pieces.collect()
}

pub(super) fn aggregates(rows: &mut Rows<'_>, catalog: &Catalog) {
    let kind = DataType::Regproc;
    let function = |own: Option<&Support>| match own {
        Some(Support::BuiltIn(name)) => Value::Reg {
            kind,
            oid: 0,
            name: name.as_str().into(),
        },
        Some(Support::Stored(id)) => reg::value(catalog, kind, oid::FIRST_OBJECT + id),
        None => reg::value(catalog, kind, 0),
    };
    for def in catalog.functions() {
        let Some(own) = &def.options.aggregate else {
            continue;
        };
        row!(rows;
            aggfnoid = oid::object(&def.meta),
            aggkind = "n",
            aggtransfn = function(Some(&own.step)),
            aggfinalfn = function(own.finish.as_ref()),
            aggfinalmodify = "r",
            aggmfinalmodify = "r",
            aggtranstype = own.state.oid(),
            agginitval = own.initial.as_ref(),
        );
    }
}
