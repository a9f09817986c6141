//! The columns by which each system relation can be searched.

use kernel_sql_engine::catalog::{KERNEL_SCHEMA, Table};

/// How the value of a column leads to the objects whose rows have it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    /// The oid of the object, of its type, or of one of its parts.
    Oid,
    /// As `Oid`, but any other row has 0.
    OptionalOid,
    /// The oid of an index's table.
    IndexedOid,
    /// The oid of a table or an index that a foreign key may refer to. Other rows have 0.
    ReferencedOid,
    /// The oid of what the object depends on.
    NeededOid,
    RelationName,
    /// The name of an index's table.
    IndexedName,
    TypeName,
    FunctionName,
    /// The catalogue cannot be searched for it.
    Other,
}

/// The better columns come first.
pub(super) fn of(table: &Table) -> &'static [(&'static str, Meaning)] {
    use Meaning::*;
    if !table.is_system || table.schema == KERNEL_SCHEMA {
        return &[];
    }
    match table.name.as_str() {
        "pg_attrdef" => &[("adrelid", Oid), ("oid", Oid)],
        "pg_attribute" => &[("attrelid", Oid)],
        "pg_class" => &[("oid", Oid), ("relname", RelationName)],
        "pg_constraint" => &[
            ("oid", Oid),
            ("conrelid", OptionalOid),
            ("confrelid", ReferencedOid),
            ("conindid", ReferencedOid),
            ("contypid", OptionalOid),
            ("conname", Other),
        ],
        "pg_depend" => &[("objid", Oid), ("refobjid", NeededOid)],
        "pg_description" => &[("objoid", Oid)],
        "pg_enum" => &[("enumtypid", Oid), ("oid", Oid)],
        "pg_index" => &[("indexrelid", Oid), ("indrelid", IndexedOid)],
        "pg_indexes" => &[("indexname", RelationName), ("tablename", IndexedName)],
        "pg_matviews" => &[("matviewname", RelationName)],
        "pg_policies" | "pg_tables" => &[("tablename", RelationName)],
        "pg_policy" => &[("polrelid", Oid), ("oid", Oid)],
        "pg_proc" => &[("oid", Oid), ("proname", FunctionName)],
        "pg_rewrite" => &[("ev_class", Oid), ("oid", Oid)],
        "pg_sequence" => &[("seqrelid", Oid)],
        "pg_trigger" => &[("tgrelid", Oid), ("oid", Oid), ("tgname", Other)],
        "pg_type" => &[
            ("oid", Oid),
            ("typname", TypeName),
            ("typrelid", OptionalOid),
            ("typtype", Other),
        ],
        "pg_views" => &[("viewname", RelationName)],
        // The views of `information_schema`.
        "check_constraints" | "referential_constraints" => &[("constraint_name", Other)],
        "column_column_usage"
        | "column_privileges"
        | "columns"
        | "role_column_grants"
        | "role_table_grants"
        | "table_privileges"
        | "tables"
        | "views" => &[("table_name", RelationName)],
        "constraint_column_usage" => &[("constraint_name", Other), ("table_name", Other)],
        "key_column_usage" | "table_constraints" => {
            &[("table_name", RelationName), ("constraint_name", Other)]
        }
        "parameters" => &[("specific_name", Other)],
        "routines" => &[("routine_name", FunctionName)],
        "sequences" => &[("sequence_name", RelationName)],
        "triggers" => &[("event_object_table", RelationName)],
        _ => &[],
    }
}

/// True if the relation's rows are parts of objects, such as indexes.
pub(super) fn shows_parts(table: &Table) -> bool {
    const RELATIONS: [&str; 9] = [
        "pg_attrdef",
        "pg_constraint",
        "pg_depend",
        "pg_enum",
        "pg_index",
        "pg_indexes",
        "pg_policy",
        "pg_rewrite",
        "pg_trigger",
    ];
    RELATIONS.contains(&table.name.as_str())
}
