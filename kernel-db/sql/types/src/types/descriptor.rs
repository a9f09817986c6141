//! The table of types.

use super::{Category, DataType, json, temporal};
use crate::{Value, array, binary, packed, text};
use kernel_base::error::Result;

/// What is fixed for a type.
pub(super) struct Descriptor {
    pub oid: u32,
    /// 0 if the type has no array type.
    pub array_oid: u32,
    pub name: &'static str,
    pub array_name: &'static str,
    pub internal_name: &'static str,
    pub internal_array_name: &'static str,
    pub length: i16,
    pub category: Category,
    pub parse: fn(&str, DataType) -> Result<Value>,
    pub receive: fn(&[u8], DataType) -> Result<Value>,
}

macro_rules! descriptor {
    ($oid:literal, $array:literal, $name:literal, $internal:literal, $length:literal,
     $category:ident, $parse:path, $receive:path) => {
        &Descriptor {
            oid: $oid,
            array_oid: $array,
            name: $name,
            array_name: concat!($name, "[]"),
            internal_name: $internal,
            internal_array_name: concat!("_", $internal),
            length: $length,
            category: Category::$category,
            parse: $parse,
            receive: $receive,
        }
    };
}

macro_rules! types {
    ($($variant:ident: $oid:literal, $array:literal, $name:literal, $internal:literal,
       $length:literal, $category:ident, $parse:path, $receive:path;)*) => {
        pub(super) const BUILT_IN: &[DataType] = &[$(DataType::$variant),*];

        pub(super) const fn from_oid(oid: u32) -> Option<DataType> {
            match oid {
                0 => None,
                $($oid => Some(DataType::$variant),)*
                $(_ if oid == $array => Some(DataType::$variant.array_of()),)*
                _ => None,
            }
        }

        impl DataType {
            pub(super) const fn descriptor(self) -> &'static Descriptor {
                match self {
                    $(DataType::$variant => descriptor!(
                        $oid, $array, $name, $internal, $length, $category, $parse, $receive
                    ),)*
                    DataType::Enum(_) => ENUM,
                    DataType::Composite(_) => COMPOSITE,
                    DataType::Domain(_) => DOMAIN,
                    DataType::Array(_) => ARRAY,
                    DataType::Any(_) => ANY,
                }
            }
        }
    };
}

// Oid, oid of the array type, printed name, typname, typlen, category, text input, binary input.
types! {
    Bool: 16, 1000, "boolean", "bool", 1, Bool, text::boolean, binary::boolean;
    Int2: 21, 1005, "smallint", "int2", 2, Number, text::int2, binary::int2;
    Int4: 23, 1007, "integer", "int4", 4, Number, text::int4, binary::int4;
    Int8: 20, 1016, "bigint", "int8", 8, Number, text::int8, binary::int8;
    Float4: 700, 1021, "real", "float4", 4, Number, text::float4, binary::float4;
    Float8: 701, 1022, "double precision", "float8", 8, Number, text::float8, binary::float8;
    Numeric: 1700, 1231, "numeric", "numeric", -1, Number, text::decimal, binary::decimal;
    Text: 25, 1009, "text", "text", -1, String, text::string, binary::as_text;
    Varchar: 1043, 1015, "character varying", "varchar", -1, String, text::string, binary::as_text;
    Bpchar: 1042, 1014, "character", "bpchar", -1, String, text::padded, binary::as_text;
    Name: 19, 1003, "name", "name", 64, String, text::name, binary::as_text;
    Char: 18, 1002, "\"char\"", "char", 1, Internal, text::one_byte, binary::one_byte;
    Bytea: 17, 1001, "bytea", "bytea", -1, User, text::bytea, binary::bytea;
    Date: 1082, 1182, "date", "date", 4, DateTime, temporal::parse, temporal::receive;
    Time: 1083, 1183, "time without time zone", "time", 8, DateTime,
        temporal::parse, temporal::receive;
    Timetz: 1266, 1270, "time with time zone", "timetz", 12, DateTime,
        temporal::parse, temporal::receive;
    Timestamp: 1114, 1115, "timestamp without time zone", "timestamp", 8, DateTime,
        temporal::parse, temporal::receive;
    Timestamptz: 1184, 1185, "timestamp with time zone", "timestamptz", 8, DateTime,
        temporal::parse, temporal::receive;
    Interval: 1186, 1187, "interval", "interval", 16, Timespan, temporal::parse, temporal::receive;
    Uuid: 2950, 2951, "uuid", "uuid", 16, User, text::uuid, binary::uuid;
    Json: 114, 199, "json", "json", -1, User, json::parse, binary::as_text;
    Jsonb: 3802, 3807, "jsonb", "jsonb", -1, User, json::parse, json::receive;
    Oid: 26, 1028, "oid", "oid", 4, Number, text::oid, binary::oid;
    Xid: 28, 1011, "xid", "xid", 4, User, text::oid, binary::oid;
    Regclass: 2205, 2210, "regclass", "regclass", 4, Number, text::string, binary::oid;
    Regtype: 2206, 2211, "regtype", "regtype", 4, Number, text::string, binary::oid;
    Regproc: 24, 1008, "regproc", "regproc", 4, Number, text::string, binary::oid;
    Regprocedure: 2202, 2207, "regprocedure", "regprocedure", 4, Number, text::string, binary::oid;
    Regnamespace: 4089, 4090, "regnamespace", "regnamespace", 4, Number, text::string, binary::oid;
    Regrole: 4096, 4097, "regrole", "regrole", 4, Number, text::string, binary::oid;
    Int2Vector: 22, 1006, "int2vector", "int2vector", -1, Array,
        array::parse_vector, array::receive;
    OidVector: 30, 1013, "oidvector", "oidvector", -1, Array, array::parse_vector, array::receive;
    Inet: 869, 1041, "inet", "inet", -1, Network, packed::parse, packed::receive;
    Cidr: 650, 651, "cidr", "cidr", -1, Network, packed::parse, packed::receive;
    Bit: 1560, 1561, "bit", "bit", -1, Bits, packed::parse, packed::receive;
    Varbit: 1562, 1563, "bit varying", "varbit", -1, Bits, packed::parse, packed::receive;
    Citext: 14001, 14002, "citext", "citext", -1, String, packed::parse, packed::receive;
    Tid: 27, 1010, "tid", "tid", 6, User, packed::parse, packed::receive;
    Tsvector: 3614, 3643, "tsvector", "tsvector", -1, User, packed::parse, packed::receive;
    Tsquery: 3615, 3645, "tsquery", "tsquery", -1, User, packed::parse, packed::receive;
    Regconfig: 3734, 3735, "regconfig", "regconfig", 4, Number, packed::parse, packed::receive;
    PgLsn: 3220, 3221, "pg_lsn", "pg_lsn", 8, User, packed::parse, packed::receive;
    Cstring: 2275, 1263, "cstring", "cstring", -2, Pseudo, text::string, binary::as_text;
    Unknown: 705, 0, "unknown", "unknown", -2, Unknown, text::string, binary::as_text;
    Void: 2278, 0, "void", "void", 4, Pseudo, text::void, binary::as_text;
    Record: 2249, 2287, "record", "record", -1, Pseudo, text::no_input, binary::no_input;
}

// The oids of these depend on the variant's field.
const ENUM: &Descriptor = descriptor!(0, 0, "enum", "enum", 4, Enum, text::string, binary::as_text);
const COMPOSITE: &Descriptor = descriptor!(
    0,
    0,
    "composite",
    "record",
    -1,
    Composite,
    text::string,
    binary::bytea
);
const DOMAIN: &Descriptor = descriptor!(
    0,
    0,
    "domain",
    "domain",
    -1,
    User,
    text::no_input,
    binary::no_input
);
const ARRAY: &Descriptor = descriptor!(0, 0, "", "", -1, Array, array::parse, array::receive);
const ANY: &Descriptor = descriptor!(
    0,
    0,
    "\"any\"",
    "any",
    4,
    Pseudo,
    text::no_input,
    binary::no_input
);
