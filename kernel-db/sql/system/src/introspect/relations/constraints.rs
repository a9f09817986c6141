//! Indexes and constraints: `pg_index`, `pg_indexes` and `pg_constraint`.

use super::super::definitions;
use super::super::model::{ConstraintKind, action_names, condition, index_or_primary, namespace};
use super::super::oid::{self, Part};
use super::super::rows::{Rows, row, set};
use super::classes::index_columns;
use super::types::{column_collation, operator_class};
use kernel_sql_engine::catalog::{
    Catalog, Deferral, IndexColumn, IndexMethod, IndexState, Relation,
};
use kernel_sql_engine::functions::brin;

pub(super) fn indexes(rows: &mut Rows<'_>, catalog: &Catalog) {
    for class in rows.selection().classes() {
        let Relation::Index(table, secondary) = class.relation else {
            continue;
        };
        let index = index_or_primary(table, secondary);
        let columns = index_columns(catalog, table, &index);
        let keys = || index.columns.iter().zip(&columns);
        let positions = index.columns.iter().map(IndexColumn::position);
        let positions = positions.chain(index.include.iter().copied().map(Some));
        let numbers = positions.map(|position| position.map_or(0, |at| table.number_of(at)));
        let classes = keys().map(|(key, column)| match index.method {
            IndexMethod::Gin => super::super::gin_classes::oid_of_key(key, column.data_type),
            IndexMethod::Brin => brin::Class::of(key.operator_class.as_deref(), column.data_type)
                .map_or(0, |class| class.oid),
            _ => operator_class(key, column.data_type),
        });
        let options =
            keys().map(|(key, _)| i16::from(key.desc) | i16::from(key.nulls_first()) << 1);
        let expressions = keys().filter_map(|(key, _)| key.expression.as_deref());
        let expressions = expressions.collect::<Vec<_>>().join(", ");
        row!(rows;
            indexrelid = class.oid,
            indrelid = oid::table(table),
            indnatts = columns.len(),
            indnkeyatts = index.columns.len(),
            indisunique = index.is_declared_unique(),
            indisexclusion = index.is_exclusion,
            indnullsnotdistinct = index.nulls_not_distinct,
            indisprimary = secondary.is_none(),
            indimmediate = !index.is_deferrable(),
            indisvalid = index.state == IndexState::Ready,
            indisready = true,
            indislive = true,
            indkey = numbers.collect::<Vec<_>>(),
            indcollation = keys().map(|(_, c)| column_collation(c)).collect::<Vec<_>>(),
            indclass = classes.collect::<Vec<_>>(),
            indoption = options.collect::<Vec<_>>(),
            indexprs = Some(expressions).filter(|text| !text.is_empty()),
            indpred = index.predicate.as_ref(),
        );
    }
}

pub(super) fn index_definitions(rows: &mut Rows<'_>, catalog: &Catalog) {
    for class in rows.selection().classes() {
        if let Relation::Index(table, index) = class.relation {
            row!(rows;
                schemaname = class.schema,
                tablename = &table.name,
                indexname = class.name,
                indexdef = definitions::index(catalog, table, index, false),
            );
        }
    }
}

pub(super) fn constraints(rows: &mut Rows<'_>, catalog: &Catalog) {
    super::user_types::constraints(rows, catalog);
    for constraint in rows.selection().constraints() {
        let table = constraint.table;
        row!(rows;
            oid = constraint.oid(catalog),
            conname = constraint.name(),
            connamespace = namespace(catalog, &table.meta),
            contype = constraint.kind_names().0,
            condeferrable = constraint.deferral() != Deferral::NotDeferrable,
            condeferred = constraint.deferral() == Deferral::InitiallyDeferred,
            convalidated = constraint.is_validated(),
            conrelid = oid::table(table),
            confupdtype = " ",
            confdeltype = " ",
            confmatchtype = " ",
            conislocal = true,
            connoinherit = true,
            conkey = Some(constraint.columns()).filter(|columns| !columns.is_empty()),
        );
        match constraint.kind {
            ConstraintKind::Key(index) => {
                let part = Part::Index(index.map_or(0, |index| index.id));
                set!(rows; conindid = oid::part(catalog, &table.meta, part));
                if let Some(index) = index.filter(|index| index.is_exclusion) {
                    let number =
                        |key: &IndexColumn| key.position().map_or(0, |at| table.number_of(at));
                    set!(rows; conkey = index.columns.iter().map(number).collect::<Vec<_>>());
                }
            }
            ConstraintKind::Check(check) => {
                set!(rows; conbin = condition(table, check), connoinherit = false);
            }
            ConstraintKind::Foreign(key) => {
                if let Some(parent) = catalog.table_by_oid(key.parent) {
                    set!(rows;
                        conindid = oid::part(catalog, &parent.meta, Part::Index(key.parent_index)),
                        confrelid = oid::table(parent),
                    );
                }
                set!(rows;
                    confupdtype = action_names(key.on_update).0,
                    confdeltype = action_names(key.on_delete).0,
                    confmatchtype = if key.match_full { "f" } else { "s" },
                    confkey = key.parent_columns.clone(),
                    confdelsetcols = Some(key.delete_sets.clone()).filter(|set| !set.is_empty()),
                );
            }
        }
    }
}
