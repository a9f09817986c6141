//! Relations and their columns: `pg_class`, `pg_attribute`, `pg_attrdef`, `pg_sequence`,
//! `pg_rewrite`, `pg_tables` and `pg_views`.

use super::super::deparse;
use super::super::model::{Class, checks, index_or_primary, indexes, owner, role_name};
use super::super::oid::{self, Part};
use super::super::privileges::acl_of;
use super::super::rows::{Rows, row, set};
use super::super::system_row_types;
use super::types::{Properties, column_collation, is_by_value};
use kernel_sql_engine::catalog::{
    Catalog, ColumnDef, Identity, Index, IndexMethod, Object, Relation, Table,
};
use kernel_sql_types::DataType;

const SEQUENCE_COLUMNS: [(&str, DataType); 3] = [
    ("last_value", DataType::Int8),
    ("log_cnt", DataType::Int8),
    ("is_called", DataType::Bool),
];

pub(super) fn classes(rows: &mut Rows<'_>, catalog: &Catalog) {
    for class in rows.selection().classes() {
        let row_type = class
            .relation
            .oid()
            .and_then(|oid| catalog.object(oid)?.data_type());
        row!(rows;
            oid = class.oid,
            relname = class.name,
            reltype = row_type.map(DataType::oid).or(system_row_types::of(class)).unwrap_or(0),
            relnamespace = oid::schema(catalog, class.schema),
            relowner = oid::role(owner(class.secured())),
            relacl = acl_of(catalog, class.secured().filter(|_| !["i", "c"].contains(&class.kind()))),
            // PostgreSQL's value for a relation that was never analysed.
            reltuples = -1.0,
            relpersistence = if class.is_temporary() { "t" } else { "p" },
            relkind = class.kind(),
            relispopulated = !matches!(class.relation, Relation::Table(own) if !own.is_populated()),
            relreplident = "n",
        );
        match class.relation {
            Relation::Table(table) => table_class(rows, class, table),
            Relation::Composite(def) => set!(rows; relnatts = def.fields.len()),
            Relation::View(view) => set!(rows;
                relnatts = view.columns.len(),
                relhasrules = true,
                relhastriggers = !view.triggers.is_empty(),
            ),
            Relation::Sequence(_) => {
                set!(rows; relnatts = SEQUENCE_COLUMNS.len(), relfilenode = class.oid);
            }
            Relation::Index(table, index) => {
                let index = index_or_primary(table, index);
                set!(rows;
                    relam = match index.method {
                        IndexMethod::Hash => oid::HASH,
                        IndexMethod::Gin => oid::GIN,
                        IndexMethod::Brin => oid::BRIN,
                        IndexMethod::Btree => oid::BTREE,
                    },
                    relfilenode = class.oid,
                    relnatts = index.columns.len() + index.include.len(),
                    reloptions = options(&index.options),
                );
            }
        }
    }
}

fn options(options: &[String]) -> Option<Vec<&String>> {
    (!options.is_empty()).then(|| options.iter().collect())
}

/// PostgreSQL enforces foreign keys with triggers, and psql looks for foreign keys only on tables
/// that have triggers.
fn has_triggers(table: &Table) -> bool {
    !table.triggers.is_empty() || !table.foreign_keys.is_empty() || !table.referenced_by.is_empty()
}

fn table_class(rows: &mut Rows<'_>, class: Class<'_>, table: &Table) {
    set!(rows;
        relam = if class.kind() == "v" { 0 } else { oid::HEAP },
        relhasrules = table.materialized.is_some(),
        relnatts = table.visible_columns().len() + table.dropped_columns.len(),
        relchecks = checks(table).count(),
        relhasindex = indexes(table).next().is_some(),
        relrowsecurity = table.row_security.is_enabled,
        relforcerowsecurity = table.row_security.is_forced,
        relhastriggers = has_triggers(table),
        reloptions = options(&table.options),
    );
    if !table.is_system {
        set!(rows; relfilenode = table.id, relreplident = "d");
    }
    if table.unlogged && !class.is_temporary() {
        set!(rows; relpersistence = "u");
    }
}

pub(super) fn attributes(rows: &mut Rows<'_>, catalog: &Catalog) {
    for class in rows.selection().classes() {
        for (number, column) in class.columns() {
            attribute(rows, class.oid, number, column);
            let secured = class.secured().map(|relation| relation.column(number));
            if let Some(items) = acl_of(catalog, secured) {
                set!(rows; attacl = items);
            }
        }
        match class.relation {
            Relation::Table(table) => {
                for &number in &table.dropped_columns {
                    row!(rows;
                        attrelid = class.oid,
                        attname = format!("........pg.dropped.{number}........"),
                        attnum = number,
                        atttypmod = -1,
                        attalign = "i",
                        attstorage = "p",
                        attisdropped = true,
                        attislocal = true,
                    );
                }
            }
            Relation::Sequence(_) => {
                for (number, (name, data_type)) in (1..).zip(SEQUENCE_COLUMNS) {
                    attribute(rows, class.oid, number, &ColumnDef::new(name, data_type));
                    set!(rows; attnotnull = true);
                }
            }
            Relation::Index(table, index) => {
                let columns = index_columns(catalog, table, &index_or_primary(table, index));
                for (number, column) in (1..).zip(&columns) {
                    attribute(rows, class.oid, number, column);
                }
            }
            Relation::View(_) | Relation::Composite(_) => {}
        }
    }
}

/// The keys of an index and then its INCLUDE columns.
pub(super) fn index_columns(catalog: &Catalog, table: &Table, index: &Index) -> Vec<ColumnDef> {
    let plain = |position: usize| {
        let column = &table.columns[position];
        ColumnDef {
            max_len: column.max_len,
            ..ColumnDef::new(&column.name, column.data_type)
        }
    };
    let keys = index.columns.iter().map(|key| match &key.expression {
        Some(text) => deparse::index_column(catalog, table, text),
        None => plain(key.column),
    });
    keys.chain(index.include.iter().copied().map(plain))
        .collect()
}

fn attribute(rows: &mut Rows<'_>, relation: u32, number: u16, column: &ColumnDef) {
    let (data_type, properties) = (column.data_type, Properties::of(column.data_type));
    row!(rows;
        attrelid = relation,
        attname = &column.name,
        atttypid = column.declared_type().oid(),
        attstattarget = -1,
        attlen = data_type.typlen(),
        attnum = number,
        attndims = i32::from(matches!(data_type, DataType::Array(_))),
        attcacheoff = -1,
        atttypmod = column.domain.map_or(column.type_modifier(), |_| -1),
        attbyval = is_by_value(data_type),
        attalign = properties.alignment,
        attstorage = properties.storage,
        attnotnull = column.not_null,
        atthasdef = column.declared_default().is_some(),
        attidentity = match column.identity {
            Some(Identity::Always) => "a",
            Some(Identity::ByDefault) => "d",
            None => "",
        },
        attgenerated = if column.generated.is_some() { "s" } else { "" },
        attislocal = true,
        attcollation = column_collation(column),
    );
}

pub(super) fn defaults(rows: &mut Rows<'_>, catalog: &Catalog) {
    for table in rows.selection().tables() {
        for (number, column) in Class::of(catalog, Relation::Table(table)).columns() {
            if let Some(text) = column.declared_default() {
                row!(rows;
                    oid = oid::part(catalog, &table.meta, Part::Default(number)),
                    adrelid = oid::table(table),
                    adnum = number,
                    adbin = deparse::typed(catalog, text, column.data_type),
                );
            }
        }
    }
}

pub(super) fn sequences(rows: &mut Rows<'_>, _: &Catalog) {
    for sequence in rows.selection().members().filter_map(Object::as_sequence) {
        row!(rows;
            seqrelid = oid::object(&sequence.meta),
            seqtypid = sequence.value_type.data_type().oid(),
            seqstart = sequence.start,
            seqincrement = sequence.increment,
            seqmax = sequence.max,
            seqmin = sequence.min,
            seqcache = sequence.cache.unwrap_or(1),
            seqcycle = sequence.cycle,
        );
    }
}

pub(super) fn rules(rows: &mut Rows<'_>, catalog: &Catalog) {
    let selection = rows.selection();
    let materialized: Vec<_> = selection
        .tables()
        .filter_map(|own| own.defining_view())
        .collect();
    for view in selection.views().map(|own| &**own).chain(&materialized) {
        row!(rows;
            oid = oid::part(catalog, &view.meta, Part::Rule),
            rulename = "_RETURN",
            ev_class = oid::object(&view.meta),
            ev_type = "1",
            ev_enabled = "O",
            is_instead = true,
            ev_qual = "<>",
            ev_action = &view.query,
        );
    }
}

pub(super) fn tables(rows: &mut Rows<'_>, catalog: &Catalog) {
    for class in rows
        .selection()
        .classes()
        .into_iter()
        .filter(|class| class.kind() == "r")
    {
        if let Relation::Table(table) = class.relation {
            row!(rows;
                schemaname = class.schema,
                tablename = class.name,
                tableowner = role_name(catalog, owner(class.secured())),
                hasindexes = indexes(table).next().is_some(),
                hasrules = false,
                hastriggers = has_triggers(table),
                rowsecurity = table.row_security.is_enabled,
            );
        }
    }
}

pub(super) fn materialized_views(rows: &mut Rows<'_>, catalog: &Catalog) {
    for table in rows.selection().tables() {
        if let Some(view) = table.defining_view() {
            row!(rows;
                schemaname = &table.schema,
                matviewname = &table.name,
                matviewowner = role_name(catalog, table.meta.owner),
                hasindexes = !table.indexes.is_empty(),
                ispopulated = table.is_populated(),
                definition = deparse::view(catalog, &view, false),
            );
        }
    }
}

pub(super) fn views(rows: &mut Rows<'_>, catalog: &Catalog) {
    for class in rows
        .selection()
        .classes()
        .into_iter()
        .filter(|class| class.kind() == "v")
    {
        let owner = role_name(catalog, owner(class.secured()));
        row!(rows; schemaname = class.schema, viewname = class.name, viewowner = owner);
        if let Relation::View(view) = class.relation {
            set!(rows; definition = deparse::view(catalog, view, false));
        }
    }
}
