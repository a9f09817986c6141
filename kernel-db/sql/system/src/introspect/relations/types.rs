//! Types: `pg_type`, `pg_enum`, `pg_collation` and `pg_opclass`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::super::model::labels;
use super::super::oid::{self, Part};
use super::super::reg;
use super::super::rows::{Rows, row};
use kernel_sql_engine::catalog::Object;
use kernel_sql_engine::catalog::{Catalog, IndexColumn};
use kernel_sql_engine::functions::brin;
use kernel_sql_types::{Category, DataType};

/// The operator classes that are no type's default.
const OTHER_CLASSES: [(u32, &str, DataType); 4] = [
    (4217, "text_pattern_ops", DataType::Text),
    (4218, "varchar_pattern_ops", DataType::Text),
    (4219, "bpchar_pattern_ops", DataType::Bpchar),
    (10_044, "varchar_ops", DataType::Text),
];

/// An oid and a name.
type Named = (u32, &'static str);

/// A line of `types.txt`.
#[derive(Clone, Copy)]
pub(in super::super) struct Properties {
    pub alignment: &'static str,
    pub storage: &'static str,
    operator_class: Named,
    /// Input, output, receive and send.
    pub functions: [Named; 4],
}

static PROPERTIES: LazyLock<BTreeMap<&str, Properties>> = LazyLock::new(|| {
    let one = |line: &'static str| {
        let words: [&str; 8] = line.split(' ').collect::<Vec<_>>().try_into().ok()?;
        let [name, alignment, storage, class, functions @ ..] = words;
        let properties = Properties {
            alignment,
            storage,
            operator_class: named(class),
            functions: functions.map(named),
        };
        Some((name, properties))
    };
    let lines = include_str!("types.txt").lines();
    lines
        .filter(|l| !l.starts_with('#'))
        .filter_map(one)
        .collect()
});

impl Properties {
    pub fn of(data_type: DataType) -> Self {
        let found = match data_type {
            DataType::Array(_) => PROPERTIES.get("array"),
            DataType::Enum(_) => PROPERTIES.get("enum"),
            other => PROPERTIES.get(other.internal_name()),
        };
        found.copied().unwrap_or(Self {
            alignment: "i",
            storage: "p",
            operator_class: (0, "-"),
            functions: [(0, "-"); 4],
        })
    }
}

/// The name of a function that `types.txt` refers to.
pub(in super::super) fn io_function(oid: u32) -> Option<&'static str> {
    let mut all = PROPERTIES.values().flat_map(|found| found.functions);
    all.find(|own| own.0 == oid).map(|own| own.1)
}

/// Reads `name=oid`. A word without an oid gets 0.
pub(in super::super) fn named(word: &'static str) -> Named {
    match word.split_once('=') {
        Some((name, oid)) => (oid.parse().unwrap_or(0), name),
        None => (0, word),
    }
}

pub(super) fn is_by_value(data_type: DataType) -> bool {
    (1..=8).contains(&data_type.typlen())
}

fn collation(data_type: DataType) -> u32 {
    match data_type.scalar() {
        DataType::Name => oid::C_COLLATION,
        DataType::Text | DataType::Varchar | DataType::Bpchar | DataType::Citext => {
            oid::DEFAULT_COLLATION
        }
        _ => 0,
    }
}

pub(super) fn column_collation(column: &kernel_sql_engine::catalog::ColumnDef) -> u32 {
    if column.has_c_collation {
        oid::C_COLLATION
    } else {
        collation(column.data_type)
    }
}

pub(super) fn operator_class(key: &IndexColumn, data_type: DataType) -> u32 {
    let declared = key.operator_class.as_deref();
    let found = OTHER_CLASSES.iter().find(|c| Some(c.1) == declared);
    found.map_or(Properties::of(data_type).operator_class.0, |class| class.0)
}

/// `pg_type.typname`.
pub(super) fn internal_name(catalog: &Catalog, data_type: DataType) -> String {
    match (catalog.type_object(data_type), data_type) {
        (Some(def), DataType::Array(_)) => format!("_{}", def.name()),
        (Some(def), _) => def.name().into(),
        (None, _) => data_type.internal_name().to_string(),
    }
}

pub(super) fn types(rows: &mut Rows<'_>, catalog: &Catalog) {
    super::super::pseudo_types::list(rows);
    super::super::system_row_types::list(rows, catalog);
    let selection = rows.selection();
    let stored = selection.members().filter_map(Object::data_type);
    for data_type in DataType::built_in()
        .filter(|own| selection.has(own.oid(), own.internal_name()))
        .filter(|own| reg::type_by_oid(catalog, own.oid()).is_some())
        .chain(stored.flat_map(|own| [own, own.array_of()]))
    {
        let base = catalog.base_type(data_type);
        let properties = Properties::of(base);
        let [input, output, receive, send] = properties.functions.map(|(oid, _)| oid);
        let def = catalog.type_object(data_type);
        let own = def
            .filter(|def| def.is_type() && data_type.element().is_none())
            .and_then(Object::secured);
        let array = data_type.array().ok().filter(|array| *array != data_type);
        row!(rows;
            oid = data_type.oid(),
            typname = internal_name(catalog, data_type),
            typnamespace = oid::schema(catalog, reg::type_schema(catalog, data_type)),
            typowner = def.map_or(oid::OWNER, |def| oid::role(def.meta().owner)),
            typacl = super::super::privileges::acl_of(catalog, own),
            typlen = base.typlen(),
            typbyval = is_by_value(base),
            typrelid = def.filter(|_| data_type.is_composite()).map_or(0, |def| oid::object(def.meta())),
            typtype = match data_type.category() {
                Category::Enum => "e",
                Category::Composite => "c",
                Category::Pseudo | Category::Unknown => "p",
                _ => "b",
            },
            typcategory = base.category().letter().to_string(),
            typispreferred = data_type.is_preferred(),
            typisdefined = true,
            typdelim = ",",
            typelem = data_type.element().map_or(0, DataType::oid),
            typarray = array.map_or(0, DataType::oid),
            typinput = input,
            typoutput = output,
            typreceive = receive,
            typsend = send,
            typalign = properties.alignment,
            typstorage = properties.storage,
            typtypmod = -1,
            typcollation = collation(base),
        );
        if let Some(def) = catalog.domain_of(data_type) {
            super::user_types::domain(rows, catalog, def);
        }
    }
}

pub(super) fn enum_labels(rows: &mut Rows<'_>, catalog: &Catalog) {
    for def in rows.selection().members().filter_map(Object::as_enum) {
        for (order, label) in (1_u32..).zip(labels(def)) {
            row!(rows;
                oid = oid::part(catalog, &def.meta, Part::label(label)),
                enumtypid = DataType::Enum(def.meta.oid).oid(),
                enumsortorder = order,
                enumlabel = label,
            );
        }
    }
}

pub(in super::super) const COLLATIONS: [Named; 3] = [
    (oid::DEFAULT_COLLATION, "default"),
    (oid::C_COLLATION, "C"),
    (951, "POSIX"),
];

pub(super) fn collations(rows: &mut Rows<'_>, _: &Catalog) {
    for (oid, name) in COLLATIONS {
        let locale = (oid != oid::DEFAULT_COLLATION).then_some(name);
        row!(rows;
            oid = oid,
            collname = name,
            collnamespace = oid::CATALOG_SCHEMA,
            collowner = oid::OWNER,
            collprovider = if locale.is_some() { "c" } else { "d" },
            collisdeterministic = true,
            collencoding = -1,
            collcollate = locale,
            collctype = locale,
        );
    }
}

/// Oid, name, input type, and whether it is that type's default.
pub(in super::super) fn all_operator_classes() -> Vec<(u32, &'static str, u32, bool)> {
    let defaults = PROPERTIES.values().map(|found| found.operator_class);
    let defaults: BTreeMap<u32, &str> = defaults.filter(|(oid, _)| *oid != 0).collect();
    let defaults = defaults.into_iter().map(|(oid, name)| {
        let input = match name.trim_end_matches("_ops") {
            // anyarray and anyenum
            "array" => Some(2277),
            "enum" => Some(3500),
            name => DataType::from_internal_name(name).map(DataType::oid),
        };
        (oid, name, input.unwrap_or(0), true)
    });
    let others = OTHER_CLASSES.map(|(oid, name, input)| (oid, name, input.oid(), false));
    defaults.chain(others).collect()
}

pub(super) fn operator_classes(rows: &mut Rows<'_>, catalog: &Catalog) {
    super::super::gin_classes::add_rows(rows, catalog);
    for class in brin::Class::all() {
        row!(rows;
            oid = class.oid,
            opcmethod = oid::BRIN,
            opcname = class.name(),
            opcnamespace = oid::CATALOG_SCHEMA,
            opcowner = oid::OWNER,
            opcintype = class.input.oid(),
            opcdefault = class.is_default(),
            opckeytype = class.input.oid(),
        );
    }
    for (oid, name, input, is_default) in all_operator_classes() {
        row!(rows;
            oid = oid,
            opcmethod = oid::BTREE,
            opcname = name,
            opcnamespace = oid::CATALOG_SCHEMA,
            opcowner = oid::OWNER,
            opcintype = input,
            opcdefault = is_default,
        );
    }
}
