//! The views of `information_schema`.

use std::ops::ControlFlow;

use sqlparser::ast;

use super::super::model::{
    Class, Constraint, ConstraintKind, action_names, column_name, condition, constraints,
    database_name, is_accessible, namespace, owner, role_name, schema_names, secured_schema,
    sequence_owner,
};
use super::super::oid::{self, Part};
use super::super::rows::{Rows, row, set};
use super::super::search::Selection;
use super::super::type_limits::type_limits;
use super::super::updatable::is_writable;
use super::super::{definitions, deparse, reg};
use super::Source;
use super::types::internal_name;
use kernel_sql_engine::catalog::{
    ArgMode, Catalog, ColumnDef, Deferral, FunctionDef, Identity, Object, PG_CATALOG, Relation,
    Secured, Sequence, Table, TriggerEvent,
};
use kernel_sql_engine::functions::Volatility;
use kernel_sql_syntax::parser::parse_expression;
use kernel_sql_syntax::{ident, walk};
use kernel_sql_types::DataType;

pub(super) fn source(name: &str) -> Option<Source> {
    Some(match name {
        "attributes" => attributes,
        "check_constraints" => check_constraints,
        "column_column_usage" => column_column_usage,
        "column_privileges" => super::grants::column_privileges,
        "columns" => columns,
        "constraint_column_usage" => constraint_column_usage,
        "domains" => domains,
        "key_column_usage" => key_column_usage,
        "parameters" => parameters,
        "referential_constraints" => referential_constraints,
        "role_column_grants" => super::grants::role_column_grants,
        "role_table_grants" => super::grants::role_table_grants,
        "routines" => routines,
        "schemata" => schemata,
        "sequences" => sequences,
        "table_constraints" => table_constraints,
        "table_privileges" => super::grants::table_privileges,
        "tables" => tables,
        "triggers" => super::triggers::information,
        "views" => views,
        _ => return None,
    })
}

/// Sets the columns `PREFIX_catalog`, `PREFIX_schema` and `PREFIX_name`.
pub(super) fn name(rows: &mut Rows<'_>, catalog: &Catalog, prefix: &str, schema: &str, name: &str) {
    rows.set(&format!("{prefix}_catalog"), database_name(catalog));
    rows.set(&format!("{prefix}_schema"), schema);
    rows.set(&format!("{prefix}_name"), name);
}

/// The tables and views on which the current role has a privilege. Those of other connections' temporary schemas are left out.
fn listed<'a>(selection: &Selection<'a>) -> impl Iterator<Item = Class<'a>> {
    let catalog = selection.catalog();
    let own = catalog.scope().temp.as_deref();
    selection
        .classes()
        .into_iter()
        .filter(|class| matches!(class.kind(), "r" | "v"))
        .filter(move |class| !class.is_temporary() || own == Some(class.schema))
        .filter(move |class| {
            let mut columns = class
                .secured()
                .into_iter()
                .flat_map(Secured::granted_columns);
            is_accessible(catalog, class.secured())
                || columns.any(|column| is_accessible(catalog, Some(column)))
        })
}

fn schemata(rows: &mut Rows<'_>, catalog: &Catalog) {
    let names = schema_names(catalog);
    for name in names.filter(|name| is_accessible(catalog, secured_schema(catalog, name))) {
        row!(rows;
            catalog_name = database_name(catalog),
            schema_name = name,
            schema_owner = role_name(catalog, owner(secured_schema(catalog, name))),
        );
    }
}

fn tables(rows: &mut Rows<'_>, catalog: &Catalog) {
    for class in listed(rows.selection()) {
        row!(rows;
            table_type = match class.kind() {
                _ if class.is_temporary() => "LOCAL TEMPORARY",
                "r" => "BASE TABLE",
                _ => "VIEW",
            },
            is_insertable_into = is_writable(catalog, class, None),
            is_typed = false,
        );
        name(rows, catalog, "table", class.schema, class.name);
    }
}

fn views(rows: &mut Rows<'_>, catalog: &Catalog) {
    for class in listed(rows.selection()).filter(|class| class.kind() == "v") {
        let is_writable = is_writable(catalog, class, None);
        row!(rows;
            check_option = "NONE",
            is_updatable = is_writable,
            is_insertable_into = is_writable,
        );
        name(rows, catalog, "table", class.schema, class.name);
        if let Relation::View(view) = class.relation {
            set!(rows;
                view_definition = deparse::view(catalog, view, false),
                is_trigger_updatable = view.has_instead_trigger(TriggerEvent::Update),
                is_trigger_deletable = view.has_instead_trigger(TriggerEvent::Delete),
                is_trigger_insertable_into = view.has_instead_trigger(TriggerEvent::Insert),
            );
        }
    }
}

/// Sets `data_type`, and the type's name in the columns that start with `prefix`.
fn type_names(rows: &mut Rows<'_>, catalog: &Catalog, prefix: &str, data_type: DataType) {
    set!(rows; data_type = match data_type {
        DataType::Array(_) => "ARRAY".to_string(),
        _ if reg::type_schema(catalog, data_type) != PG_CATALOG => "USER-DEFINED".to_string(),
        other => reg::type_name(catalog, other),
    });
    let schema = reg::type_schema(catalog, data_type);
    let type_name = internal_name(catalog, data_type);
    name(rows, catalog, prefix, schema, &type_name);
}

fn attributes(rows: &mut Rows<'_>, catalog: &Catalog) {
    for def in catalog.composites() {
        let fields = catalog.object(def.meta.oid).map(Object::fields);
        for (number, field) in fields.into_iter().flatten() {
            let declared = field.declared_type();
            row!(rows;
                attribute_name = &field.name,
                ordinal_position = number,
                is_nullable = !catalog.domain_of(declared).is_some_and(|def| def.value.not_null),
                dtd_identifier = number,
                is_derived_reference_attribute = false,
            );
            name(
                rows,
                catalog,
                "udt",
                catalog.schema_name(&def.meta),
                &def.name,
            );
            type_names(rows, catalog, "attribute_udt", declared);
            type_limits(rows, field.data_type, field.type_modifier());
        }
    }
}

fn columns(rows: &mut Rows<'_>, catalog: &Catalog) {
    for class in listed(rows.selection()) {
        // Each answer binds a view's query, so a read-only view is asked once for all its columns.
        let takes_writes = is_writable(catalog, class, None);
        for (number, column) in class.columns() {
            let secured = class.secured().map(|relation| relation.column(number));
            if !is_accessible(catalog, secured) {
                continue;
            }
            row!(rows;
                column_name = &column.name,
                ordinal_position = number,
                is_nullable = !column.not_null,
                dtd_identifier = number,
                is_self_referencing = false,
                is_identity = column.identity.is_some(),
                identity_cycle = false,
                is_generated = column.generated.as_ref().map_or("NEVER", |_| "ALWAYS"),
                is_updatable = takes_writes && is_writable(catalog, class, Some(&column.name)),
            );
            name(rows, catalog, "table", class.schema, class.name);
            type_names(rows, catalog, "udt", column.data_type);
            type_limits(rows, column.data_type, column.type_modifier());
            if let Some(def) = catalog.domain_of(column.declared_type()) {
                name(
                    rows,
                    catalog,
                    "domain",
                    catalog.schema_name(&def.meta),
                    &def.name,
                );
                set!(rows; is_nullable = !column.not_null && !def.value.not_null);
            }
            if let Relation::Table(table) = class.relation {
                column_default(rows, catalog, table, number, column);
            }
        }
    }
}

/// The columns that generated columns read.
fn column_column_usage(rows: &mut Rows<'_>, catalog: &Catalog) {
    for class in listed(rows.selection()) {
        let columns = class.columns();
        for (_, dependent) in &columns {
            let read = dependent
                .generated
                .as_deref()
                .map(names_in)
                .unwrap_or_default();
            for (_, column) in columns.iter().filter(|(_, own)| read.contains(&own.name)) {
                row!(rows; column_name = &column.name, dependent_column = &dependent.name);
                name(rows, catalog, "table", class.schema, class.name);
            }
        }
    }
}

/// The names of the columns in a stored expression.
fn names_in(text: &str) -> Vec<String> {
    let mut names = Vec::new();
    let Ok(expr) = parse_expression(text) else {
        return names;
    };
    let _ = walk::expressions(&expr, |part| {
        match part {
            ast::Expr::Identifier(name) => names.push(ident(name)),
            ast::Expr::CompoundIdentifier(parts) => names.extend(parts.last().map(ident)),
            _ => {}
        }
        ControlFlow::<()>::Continue(())
    });
    names
}

fn domains(rows: &mut Rows<'_>, catalog: &Catalog) {
    for def in catalog.domains() {
        row!(rows; dtd_identifier = 1, domain_default = super::user_types::default(catalog, def));
        name(
            rows,
            catalog,
            "domain",
            catalog.schema_name(&def.meta),
            &def.name,
        );
        type_names(rows, catalog, "udt", def.value.declared_type());
        type_limits(rows, def.value.data_type, def.value.type_modifier());
    }
}

fn column_default(
    rows: &mut Rows<'_>,
    catalog: &Catalog,
    table: &Table,
    number: u16,
    column: &ColumnDef,
) {
    if let Some(text) = column.declared_default() {
        let text = deparse::typed(catalog, text, column.data_type);
        let text = deparse::expression(catalog, Some(table), &text, false);
        match column.generated {
            Some(_) => set!(rows; generation_expression = text),
            None => set!(rows; column_default = text),
        }
    }
    let Some(identity) = column.identity else {
        return;
    };
    set!(rows; identity_generation = match identity {
        Identity::Always => "ALWAYS",
        Identity::ByDefault => "BY DEFAULT",
    });
    if let Some(sequence) = reg::owned_sequence(catalog, table, number) {
        set!(rows;
            identity_start = sequence.start,
            identity_increment = sequence.increment,
            identity_maximum = sequence.max,
            identity_minimum = sequence.min,
            identity_cycle = sequence.cycle,
        );
    }
}

fn sequences(rows: &mut Rows<'_>, catalog: &Catalog) {
    let identity = |sequence: &Sequence| {
        let (table, number) = sequence_owner(catalog, sequence)?;
        table.columns[table.position_of(number)?].identity
    };
    let sequences = rows.selection().members().filter_map(Object::as_sequence);
    for sequence in sequences.filter(|s| identity(s).is_none()) {
        let data_type = sequence.value_type.data_type();
        row!(rows;
            data_type = reg::type_name(catalog, data_type),
            start_value = sequence.start,
            minimum_value = sequence.min,
            maximum_value = sequence.max,
            increment = sequence.increment,
            cycle_option = sequence.cycle,
        );
        let schema = catalog.schema_name(&sequence.meta);
        name(rows, catalog, "sequence", schema, &sequence.name);
        type_limits(rows, data_type, -1);
    }
}

fn specific_name(rows: &mut Rows<'_>, catalog: &Catalog, def: &FunctionDef) {
    let specific = oid::specific_name(&def.name, oid::object(&def.meta));
    let schema = catalog.schema_name(&def.meta);
    name(rows, catalog, "specific", schema, &specific);
}

fn routines(rows: &mut Rows<'_>, catalog: &Catalog) {
    for def in rows.selection().functions() {
        let language = definitions::language(def).to_uppercase();
        let is_function = !def.options.is_procedure;
        row!(rows;
            routine_type = if is_function { "FUNCTION" } else { "PROCEDURE" },
            dtd_identifier = is_function.then_some(0),
            routine_body = if language == "SQL" { "SQL" } else { "EXTERNAL" },
            routine_definition = &def.body,
            external_language = language,
            parameter_style = "GENERAL",
            is_deterministic = def.options.volatility == Volatility::Immutable,
            sql_data_access = "MODIFIES",
            is_null_call = is_function.then_some(def.strict),
            schema_level_routine = true,
            max_dynamic_result_sets = 0,
            security_type = if def.options.security_definer { "DEFINER" } else { "INVOKER" },
            as_locator = false,
            is_udt_dependent = false,
        );
        specific_name(rows, catalog, def);
        let schema = catalog.schema_name(&def.meta);
        name(rows, catalog, "routine", schema, &def.name);
        if is_function {
            type_names(rows, catalog, "type_udt", def.returns.data_type);
        }
    }
}

fn parameters(rows: &mut Rows<'_>, catalog: &Catalog) {
    for def in catalog.functions() {
        for (number, arg) in (1_u32..).zip(&def.args) {
            row!(rows;
                ordinal_position = number,
                parameter_mode = match arg.mode {
                    ArgMode::In => "IN",
                    ArgMode::InOut => "INOUT",
                    ArgMode::Out | ArgMode::Table => "OUT",
                },
                is_result = false,
                as_locator = false,
                parameter_name = Some(&arg.name).filter(|name| !name.is_empty()),
                dtd_identifier = number,
                parameter_default = definitions::argument_default(catalog, arg),
            );
            specific_name(rows, catalog, def);
            type_names(rows, catalog, "udt", arg.data_type);
        }
    }
}

/// Sets the columns that start with `prefix` to an object in the schema of `table`.
fn name_beside(rows: &mut Rows<'_>, catalog: &Catalog, prefix: &str, table: &Table, own: &str) {
    name(rows, catalog, prefix, catalog.schema_name(&table.meta), own);
}

/// The standard treats NOT NULL as a check: its table, its name and its column.
fn not_null_checks<'a>(
    selection: &Selection<'a>,
) -> impl Iterator<Item = (&'a Table, String, &'a ColumnDef)> {
    let catalog = selection.catalog();
    selection.tables().flat_map(move |table| {
        let prefix = format!("{}_{}", namespace(catalog, &table.meta), oid::table(table));
        let columns = Class::of(catalog, Relation::Table(table)).columns();
        let required = columns.into_iter().filter(|(_, column)| column.not_null);
        required.map(move |(n, column)| (&**table, format!("{prefix}_{n}_not_null"), column))
    })
}

/// The standard has no EXCLUDE constraints.
fn standard_constraints<'a>(selection: &Selection<'a>) -> impl Iterator<Item = Constraint<'a>> {
    selection
        .constraints()
        .filter(|constraint| !constraint.is_exclusion())
}

fn table_constraints(rows: &mut Rows<'_>, catalog: &Catalog) {
    let add = |rows: &mut Rows<'_>, table: &Table, own: &str, kind: &str, deferral: Deferral| {
        row!(rows;
            constraint_type = kind,
            is_deferrable = deferral != Deferral::NotDeferrable,
            initially_deferred = deferral == Deferral::InitiallyDeferred,
            enforced = true,
        );
        name_beside(rows, catalog, "constraint", table, own);
        name_beside(rows, catalog, "table", table, &table.name);
    };
    for c in standard_constraints(rows.selection()) {
        add(rows, c.table, c.name(), c.kind_names().1, c.deferral());
        if let ConstraintKind::Key(Some(index)) = c.kind {
            set!(rows; nulls_distinct = !index.nulls_not_distinct);
        }
    }
    for (table, own, _) in not_null_checks(rows.selection()) {
        add(rows, table, &own, "CHECK", Deferral::NotDeferrable);
    }
}

fn check_constraints(rows: &mut Rows<'_>, catalog: &Catalog) {
    for c in standard_constraints(rows.selection()) {
        if let ConstraintKind::Check(check) = c.kind {
            let stored = condition(c.table, check);
            let text = deparse::expression(catalog, Some(c.table), &stored, false);
            row!(rows; check_clause = format!("({text})"));
            name_beside(rows, catalog, "constraint", c.table, c.name());
        }
    }
    for (table, own, column) in not_null_checks(rows.selection()) {
        row!(rows; check_clause = format!("{} IS NOT NULL", column.name));
        name_beside(rows, catalog, "constraint", table, &own);
    }
}

/// The key constraint that a foreign key refers to. A unique index is no constraint.
fn referenced<'a>(catalog: &'a Catalog, constraint: Constraint<'_>) -> Option<Constraint<'a>> {
    let ConstraintKind::Foreign(key) = constraint.kind else {
        return None;
    };
    constraints(catalog.table_by_oid(key.parent)?).find(|c| c.part() == Part::Key(key.parent_index))
}

fn key_column_usage(rows: &mut Rows<'_>, catalog: &Catalog) {
    for c in standard_constraints(rows.selection())
        .filter(|c| !matches!(c.kind, ConstraintKind::Check(_)))
    {
        let unique = referenced(catalog, c).map(Constraint::columns);
        for (at, number) in c.columns().into_iter().enumerate() {
            row!(rows; column_name = column_name(c.table, number), ordinal_position = at + 1);
            name_beside(rows, catalog, "constraint", c.table, c.name());
            name_beside(rows, catalog, "table", c.table, &c.table.name);
            if let ConstraintKind::Foreign(key) = c.kind {
                let unique = unique.as_ref().unwrap_or(&key.parent_columns);
                let found = unique.iter().position(|n| *n == key.parent_columns[at]);
                set!(rows; position_in_unique_constraint = found.map(|at| at + 1));
            }
        }
    }
}

fn constraint_column_usage(rows: &mut Rows<'_>, catalog: &Catalog) {
    for c in standard_constraints(rows.selection()) {
        let (table, numbers) = match c.kind {
            ConstraintKind::Foreign(key) => match catalog.table_by_oid(key.parent) {
                Some(parent) => (&**parent, key.parent_columns.clone()),
                None => continue,
            },
            _ => (c.table, c.columns()),
        };
        for number in numbers {
            row!(rows; column_name = column_name(table, number));
            name_beside(rows, catalog, "table", table, &table.name);
            name_beside(rows, catalog, "constraint", c.table, c.name());
        }
    }
}

fn referential_constraints(rows: &mut Rows<'_>, catalog: &Catalog) {
    for c in standard_constraints(rows.selection()) {
        let ConstraintKind::Foreign(key) = c.kind else {
            continue;
        };
        row!(rows;
            match_option = if key.match_full { "FULL" } else { "NONE" },
            update_rule = action_names(key.on_update).1,
            delete_rule = action_names(key.on_delete).1,
        );
        name_beside(rows, catalog, "constraint", c.table, c.name());
        if let Some(key) = referenced(catalog, c) {
            name_beside(rows, catalog, "unique_constraint", key.table, key.name());
        }
    }
}
