//! The SQL text in a table's definition: what it refers to, and how it follows renames.

use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast::Expr;

use crate::Change;
use crate::constants::fixed;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind::constants::Place;
use kernel_sql_engine::bind::{self, Definition, stored};
use kernel_sql_engine::catalog::{
    Catalog, ColumnDef, Index, Object, PG_TEMP, Policy, Sequence, Table, Trigger,
};
use kernel_sql_engine::functions::extension::TRIGRAM;
use kernel_sql_engine::functions::text_search::UpdateTrigger;
use kernel_sql_engine::{functions::STABLE_CAST, plan};
use kernel_sql_syntax::{ident, parser, walk};
use kernel_sql_types::DataType;
use kernel_sql_types::quote::{plain_literal, qualified};
use sqlparser::ast::AccessExpr;
use std::collections::HashSet;

/// The columns and the objects that some text refers to.
#[derive(Default)]
pub struct References {
    /// Positions, each once.
    pub columns: Vec<usize>,
    pub objects: Vec<u32>,
}

impl References {
    /// Adds the objects that the text names, such as enum types, and what
    /// the binder has found in it.
    fn add(&mut self, catalog: &Catalog, text: &str, bound: Result<Definition>) {
        if let Ok(expr) = parser::parse_expression(text) {
            let is_function = |oid: &u32| matches!(catalog.object(*oid), Some(Object::Function(_)));
            let named = stored::qualify(catalog, &expr).1.into_iter();
            // The binder knows which overload is called.
            self.objects.extend(named.filter(|oid| !is_function(oid)));
        }
        let Ok(bound) = bound else { return };
        self.objects.extend(bound.uses);
        bound.expr.columns(&mut |column| {
            if !self.columns.contains(&column) {
                self.columns.push(column);
            }
        });
    }

    fn add_text(&mut self, catalog: &Arc<Catalog>, table: &Table, text: &str) {
        let bound = bind::bind_definition(&catalog.unrestricted(), table, text, None, "");
        self.add(catalog, text, bound);
    }

    pub fn has_column(&self, position: usize) -> bool {
        self.columns.contains(&position)
    }

    pub fn of_text(catalog: &Arc<Catalog>, table: &Table, text: &str) -> Self {
        let mut found = Self::default();
        found.add_text(catalog, table, text);
        found
    }

    pub fn of_default(catalog: &Arc<Catalog>, column: &ColumnDef) -> Self {
        let mut found = Self::default();
        if let Some(text) = &column.default {
            found.add(
                catalog,
                text,
                bind::bind_default(&catalog.unrestricted(), column),
            );
        }
        found
    }

    /// What a column's type and generation expression refer to.
    pub fn of_column(catalog: &Arc<Catalog>, table: &Table, column: &ColumnDef) -> Self {
        let text = column.generated.as_deref();
        let mut found = text.map_or_else(Self::default, |t| Self::of_text(catalog, table, t));
        found
            .objects
            .extend(catalog.type_dependency(column.declared_type()));
        found
    }

    /// The trigger's function, and the objects that its condition names.
    pub fn of_trigger(catalog: &Catalog, trigger: &Trigger) -> Self {
        let condition = trigger
            .condition
            .iter()
            .flat_map(|text| parser::parse_expression(text));
        let named = condition.flat_map(|expr| stored::qualify(catalog, &expr).1);
        let function = Some(trigger.function).filter(|id| UpdateTrigger::with_id(*id).is_none());
        Self {
            columns: Vec::new(),
            objects: named.chain(function).collect(),
        }
    }

    pub fn of_policy(catalog: &Arc<Catalog>, policy: &Policy) -> Self {
        let mut found = Self::default();
        for text in policy.texts() {
            let is_function = |oid: &u32| matches!(catalog.object(*oid), Some(Object::Function(_)));
            let named = stored::renamed(catalog, catalog, text).1.into_iter();
            found.objects.extend(named.filter(|oid| !is_function(oid)));
            found
                .objects
                .extend(bind::view::objects_used(catalog, text).unwrap_or_default());
        }
        found
    }

    pub fn of_index(catalog: &Arc<Catalog>, table: &Table, index: &Index) -> Self {
        let mut found = Self::default();
        found
            .columns
            .extend(index.columns.iter().filter_map(|key| key.position()));
        found.columns.extend(&index.include);
        let mut classes = index.columns.iter().flat_map(|key| &key.operator_class);
        if classes.any(|class| class.ends_with("_trgm_ops")) {
            found
                .objects
                .extend(catalog.extension(TRIGRAM).map(|own| own.meta.oid));
        }
        let expressions = index.columns.iter().flat_map(|key| &key.expression);
        for text in expressions.chain(&index.predicate) {
            found.add_text(catalog, table, text);
        }
        found
    }
}

/// The oids of all objects that a table needs, for `Meta::depends`.
pub fn dependencies(catalog: &Arc<Catalog>, table: &Table) -> Vec<u32> {
    let mut oids: Vec<u32> = table.foreign_keys.iter().map(|key| key.parent).collect();
    oids.extend(table.materialized.iter().flat_map(|own| &own.depends));
    for column in &table.columns {
        oids.extend(References::of_default(catalog, column).objects);
        oids.extend(References::of_column(catalog, table, column).objects);
    }
    for check in &table.checks {
        oids.extend(References::of_text(catalog, table, &check.expr).objects);
    }
    for index in &table.indexes {
        oids.extend(References::of_index(catalog, table, index).objects);
    }
    for trigger in &table.triggers {
        oids.extend(References::of_trigger(catalog, trigger).objects);
    }
    for policy in &table.row_security.policies {
        oids.extend(References::of_policy(catalog, policy).objects);
    }
    oids.retain(|oid| *oid != table.meta.oid);
    oids.sort_unstable();
    oids.dedup();
    oids
}

/// Puts a table that has a new name, or a column with a new name: `(old, new)`. Its texts lose
/// the table's name before columns, and follow the column.
pub(super) fn put_with_renamed_identifier(
    catalog: &mut Catalog,
    mut table: Table,
    column: Option<(&str, &str)>,
) -> Result<()> {
    // Their conditions must keep NEW and OLD before a column.
    let mut triggers = std::mem::take(&mut table.triggers);
    if let Some((old, new)) = column {
        super::trigger::rename_column(&mut triggers, old, new)?;
    }
    // Policies follow when the statement ends, as views do.
    let row_security = std::mem::take(&mut table.row_security);
    let mut columns = Vec::from_iter(table.columns.iter().map(|own| own.name.clone()));
    columns.extend(column.map(|(old, _)| old.to_string()));
    let mut table = Object::from(table);
    for text in table.texts_mut() {
        let mut expr = parser::parse_expression(text)?;
        let fields = field_names(&expr, &columns);
        let _ = walk::expressions_mut(&mut expr, |node| {
            if fields.contains(&std::ptr::from_ref(node)) {
                return ControlFlow::Continue(());
            }
            if let Expr::CompoundIdentifier(parts) = node
                && let Some(last) = parts.pop()
            {
                *node = Expr::Identifier(last);
            }
            if let (Expr::Identifier(name), Some((old, new))) = (node, column)
                && ident(name) == old
            {
                *name = stored::identifier(new);
            }
            ControlFlow::<()>::Continue(())
        });
        *text = expr.to_string();
    }
    if let Object::Table(table) = &mut table {
        let table = Arc::make_mut(table);
        (table.triggers, table.row_security) = (triggers, row_security);
    }
    catalog.put(table);
    Ok(())
}

/// The addresses of the identifiers that name a field of a composite value, and not a column.
fn field_names(expr: &Expr, columns: &[String]) -> HashSet<*const Expr> {
    let mut found = HashSet::new();
    let _ = walk::expressions(expr, |node| {
        if let Expr::CompoundFieldAccess { root, access_chain } = node {
            let is_table = match &**root {
                Expr::Identifier(_) => true,
                Expr::Nested(inner) => {
                    matches!(&**inner, Expr::Identifier(name) if !columns.contains(&ident(name)))
                }
                _ => false,
            };
            for access in access_chain.iter().skip(usize::from(is_table)) {
                if let AccessExpr::Dot(field) = access {
                    found.insert(std::ptr::from_ref(field));
                }
            }
        }
        ControlFlow::<()>::Continue(())
    });
    found
}

/// The default of a column that takes its values from `sequence`.
pub(super) fn next_value(catalog: &Catalog, sequence: &Sequence) -> String {
    let schema = match catalog.schema_name(&sequence.meta) {
        schema if super::is_temporary(schema) => PG_TEMP,
        schema => schema,
    };
    let name = plain_literal(&qualified(schema, &sequence.name));
    format!("nextval({name}::regclass)")
}

/// The text to store for `expr`. It means the same under any search path and any settings.
pub(crate) fn stored_text(change: &Change<'_>, expr: &Expr, place: Place<'_>) -> Result<String> {
    fixed(change, stored::qualify(&change.catalog, expr).0, place)
}

/// The text to store for the default of `column`.
pub(crate) fn stored_default(
    change: &Change<'_>,
    column: &ColumnDef,
    expr: &Expr,
) -> Result<String> {
    let mut inner = expr;
    while let Expr::Nested(nested) = inner {
        inner = nested;
    }
    // Only the literal of a cast follows its relation through a rename.
    if column.data_type.scalar() == DataType::Regclass
        && let Expr::Value(literal) = inner
        && let Some(text) = literal.value.clone().into_string()
    {
        let cast = format!("{}::{}", plain_literal(&text), column.data_type);
        return stored_default(change, column, &parser::parse_expression(&cast)?);
    }
    match bind::spelled_out(expr, column.data_type, column.max_len) {
        Some(literal) => Ok(literal),
        None => stored_text(
            change,
            expr,
            Place::Value(&Table::default(), column.data_type),
        ),
    }
}

/// Binds an index expression, a predicate or a generation expression. 42P17 unless its value
/// depends on the row alone.
pub(super) fn immutable(
    change: &Change<'_>,
    table: &Table,
    text: &str,
    column: Option<&ColumnDef>,
    place: &str,
) -> Result<Definition> {
    let bound = bind::bind_definition(&change.shared(), table, text, column, place)?;
    let mut makes_composite = false;
    bound.expr.walk(&mut |own| makes_composite |= matches!(own, plan::Expr::Function { function, .. } if function.name == STABLE_CAST && function.ret.scalar().is_composite()));
    if makes_composite {
        return Err(Error::unsupported(format!(
            "a cast to a composite type in {place}"
        )));
    }
    // An index prints intervals in the default style. A column's value would surprise its writer.
    if bound.is_immutable() && !(column.is_some() && bound.printing.intervals) {
        return Ok(bound);
    }
    Err(Error::new(
        sqlstate::INVALID_OBJECT_DEFINITION,
        format!("functions in {place} must be marked IMMUTABLE"),
    ))
}

/// 42804 unless `bound`, the argument of `clause`, is a condition.
pub(crate) fn require_boolean(bound: &Definition, clause: &str) -> Result<()> {
    if bound.data_type == DataType::Bool {
        return Ok(());
    }
    let found = bound.data_type.name();
    let message = format!("argument of {clause} must be type boolean, not type {found}");
    Err(Error::new(sqlstate::DATATYPE_MISMATCH, message))
}
