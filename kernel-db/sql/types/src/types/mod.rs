//! SQL types.
//!
//! [`descriptor`] has one entry per type: its numbers, names, category, size and input functions.
//! Output, comparison and the stored forms depend on the value alone. They match on [`Value`]
//! without wildcard arms, so the compiler lists the places that a new variant needs.
//!
//! Left out: ranges.

mod descriptor;
pub mod json;
mod modifier;
mod names;
pub mod temporal;

use std::fmt;

use crate::Value;
use kernel_base::error::{Error, Result};

pub use modifier::interval_modifier;
pub(crate) use modifier::precision_and_scale;

/// The type of a column, a parameter or an expression. A modifier, as in `varchar(10)`, is kept
/// beside it as an `Option<u32>`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DataType {
    Bool,
    Int2,
    Int4,
    Int8,
    Float4,
    Float8,
    Numeric,
    Text,
    Varchar,
    /// `char(n)`: padded with blanks, which comparisons ignore.
    Bpchar,
    /// An identifier of at most 63 bytes.
    Name,
    /// `"char"`: the one-byte type of the system catalogue.
    Char,
    Bytea,
    Date,
    Time,
    Timetz,
    Timestamp,
    Timestamptz,
    Interval,
    Uuid,
    Json,
    Jsonb,
    Oid,
    Xid,
    Regclass,
    Regtype,
    Regproc,
    Regprocedure,
    Regnamespace,
    Regrole,
    /// An array of `smallint` whose subscripts start at 0, written as `1 2 3`.
    Int2Vector,
    /// The same for `oid`.
    OidVector,
    Inet,
    Cidr,
    Bit,
    Varbit,
    Citext,
    Tid,
    Tsvector,
    Tsquery,
    Regconfig,
    /// A position in PostgreSQL's write-ahead log.
    PgLsn,
    /// The enum with this id in the catalogue.
    Enum(u32),
    /// The composite type, or the row type of the table or view, with this id.
    Composite(u32),
    /// Only in declarations. Values and expressions have the domain's base type.
    Domain(u32),
    /// An array of any number of dimensions. [`DataType::array_of`] makes one.
    Array(Element),
    /// A literal or parameter whose type is not settled yet.
    Unknown,
    /// A function's result without columns.
    Void,
    /// The argument of a type's input function, and the result of its output function.
    Cstring,
    /// A whole row.
    Record,
    /// Only in signatures of functions. Resolution replaces it by an actual type.
    Any(Polymorphic),
}

/// The element type of an array, as its oid. It is never an array type itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Element(u32);

/// PostgreSQL's polymorphic pseudo-types. The discriminants are their oids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Polymorphic {
    /// `"any"`: independent of the other arguments.
    Independent = 2276,
    Array = 2277,
    Element = 2283,
    NonArray = 2776,
    Enum = 3500,
    Compatible = 5077,
    CompatibleArray = 5078,
}

impl Polymorphic {
    /// The kinds that a user's function may declare.
    const DECLARABLE: [Self; 6] = [
        Self::Array,
        Self::Element,
        Self::NonArray,
        Self::Enum,
        Self::Compatible,
        Self::CompatibleArray,
    ];

    pub fn named(name: &str) -> Option<Self> {
        Self::DECLARABLE
            .into_iter()
            .find(|kind| kind.name() == name)
    }

    pub const fn name(self) -> &'static str {
        match self {
            Self::Independent => "\"any\"",
            Self::Array => "anyarray",
            Self::Element => "anyelement",
            Self::NonArray => "anynonarray",
            Self::Enum => "anyenum",
            Self::Compatible => "anycompatible",
            Self::CompatibleArray => "anycompatiblearray",
        }
    }

    /// The arguments of these kinds are cast to a common type. Those of the others must agree.
    pub fn is_compatible(self) -> bool {
        matches!(self, Self::Compatible | Self::CompatibleArray)
    }
}

/// Types of one category are candidates for one another in overload resolution. The discriminants
/// are the letters of `pg_type.typcategory`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Category {
    Bool = b'B',
    Number = b'N',
    String = b'S',
    DateTime = b'D',
    Timespan = b'T',
    User = b'U',
    Enum = b'E',
    Composite = b'C',
    Network = b'I',
    Bits = b'V',
    Array = b'A',
    Unknown = b'X',
    Pseudo = b'P',
    Internal = b'Z',
}

impl Category {
    /// `pg_type.typcategory`.
    pub fn letter(self) -> char {
        char::from(self as u8)
    }
}

/// The enum with id n has the oid `ENUM_OIDS + 2 * n`, and its array type has the next one. So an
/// oid identifies its type without a catalogue.
const ENUM_OIDS: u32 = 0x4000_0000;
/// Likewise for composite types and domains.
const COMPOSITE_OIDS: u32 = 0x5000_0000;
const DOMAIN_OIDS: u32 = 0x5800_0000;

impl DataType {
    /// The built-in types, then their array types.
    pub fn built_in() -> impl Iterator<Item = DataType> {
        let plain = descriptor::BUILT_IN.iter().copied();
        plain.clone().chain(plain.filter_map(|t| t.array().ok()))
    }

    /// The name that PostgreSQL prints (`format_type`). Only the catalogue knows an enum's name.
    pub fn name(self) -> &'static str {
        match self {
            DataType::Array(element) => element.data_type().descriptor().array_name,
            DataType::Any(kind) => kind.name(),
            other => other.descriptor().name,
        }
    }

    /// `pg_type.typname`: also the name of a column made by a cast.
    pub fn internal_name(self) -> &'static str {
        match self {
            DataType::Array(element) => element.data_type().descriptor().internal_array_name,
            other => other.descriptor().internal_name,
        }
    }

    /// `pg_type.oid`.
    pub const fn oid(self) -> u32 {
        match self {
            DataType::Enum(id) => ENUM_OIDS.wrapping_add(id.wrapping_mul(2)),
            DataType::Composite(id) => COMPOSITE_OIDS.wrapping_add(id.wrapping_mul(2)),
            DataType::Domain(id) => DOMAIN_OIDS.wrapping_add(id.wrapping_mul(2)),
            DataType::Array(Element(oid)) if oid >= ENUM_OIDS => oid + 1,
            DataType::Array(element) => element.data_type().descriptor().array_oid,
            DataType::Any(kind) => kind as u32,
            other => other.descriptor().oid,
        }
    }

    /// The type with this oid. Whether a user's type of that id exists is not checked.
    pub const fn from_oid(oid: u32) -> Option<DataType> {
        if oid < ENUM_OIDS {
            return descriptor::from_oid(oid);
        }
        let element = match oid {
            DOMAIN_OIDS.. => DataType::Domain((oid - DOMAIN_OIDS) / 2),
            COMPOSITE_OIDS.. => DataType::Composite((oid - COMPOSITE_OIDS) / 2),
            _ => DataType::Enum((oid - ENUM_OIDS) / 2),
        };
        Some(match oid % 2 {
            0 => element,
            _ => element.array_of(),
        })
    }

    /// `pg_type.typlen`: bytes of a fixed-width type, -1 for variable width, -2 for C strings.
    pub fn typlen(self) -> i16 {
        self.descriptor().length
    }

    pub fn category(self) -> Category {
        self.descriptor().category
    }

    /// The type of arrays of this type. An array of arrays is an array with more dimensions.
    pub const fn array_of(self) -> DataType {
        match self {
            DataType::Array(_) => self,
            element => DataType::Array(Element(element.oid())),
        }
    }

    /// As [`Self::array_of`], but 42704 for a type that has no array type.
    pub fn array(self) -> Result<DataType> {
        if matches!(self, DataType::Unknown | DataType::Void | DataType::Any(_)) {
            let message = format!("could not find array type for data type {self}");
            return Err(Error::new(sqlstate::UNDEFINED_OBJECT, message));
        }
        Ok(self.array_of())
    }

    /// The type of this array or vector type's elements.
    pub fn element(self) -> Option<DataType> {
        match self {
            DataType::Array(element) => Some(element.data_type()),
            DataType::Int2Vector => Some(DataType::Int2),
            DataType::OidVector => Some(DataType::Oid),
            _ => None,
        }
    }

    /// The type of each argument of a VARIADIC parameter of this type.
    pub fn variadic_element(self) -> DataType {
        match self {
            DataType::Any(Polymorphic::Array) => DataType::Any(Polymorphic::Element),
            DataType::Any(Polymorphic::CompatibleArray) => DataType::Any(Polymorphic::Compatible),
            array => array.scalar(),
        }
    }

    pub fn is_polymorphic(self) -> bool {
        matches!(self, DataType::Any(_))
    }

    /// The element type of an array, else the type itself.
    pub fn scalar(self) -> DataType {
        self.element().unwrap_or(self)
    }

    /// `pg_type.typispreferred`: the type of its category that overload resolution prefers.
    pub fn is_preferred(self) -> bool {
        use DataType::{Bool, Float8, Inet, Interval, Oid, Text, Timestamptz, Varbit};
        matches!(
            self,
            Bool | Float8 | Oid | Text | Timestamptz | Interval | Inet | Varbit
        )
    }

    /// Whether the type has arithmetic operators. Oids are in the same category, but have none.
    pub fn is_number(self) -> bool {
        self.is_int() || matches!(self, Self::Float4 | Self::Float8 | Self::Numeric)
    }

    pub fn is_int(self) -> bool {
        matches!(self, DataType::Int2 | DataType::Int4 | DataType::Int8)
    }

    /// Whether values of this type serve as text without conversion. `char(n)` does not.
    pub fn is_string(self) -> bool {
        matches!(self, DataType::Text | DataType::Varchar | DataType::Name)
    }

    /// Whether this is an oid that prints as the name of its object, such as `regclass`.
    pub fn is_reg(self) -> bool {
        use DataType::{Regclass, Regnamespace, Regproc, Regprocedure, Regrole, Regtype};
        matches!(
            self,
            Regclass | Regtype | Regproc | Regprocedure | Regnamespace | Regrole
        )
    }

    /// Whether making a value of this type from text takes a catalogue lookup.
    pub fn needs_catalog(self) -> bool {
        self.user_id().is_some() || self.scalar().is_reg()
    }

    /// The catalogue object that defines this type or its elements.
    pub fn user_id(self) -> Option<u32> {
        match self.scalar() {
            Self::Enum(id) | Self::Composite(id) | Self::Domain(id) => Some(id),
            _ => None,
        }
    }

    pub fn is_composite(self) -> bool {
        matches!(self, Self::Composite(_))
    }

    /// Whether the values are records, of a named type or not.
    pub fn is_row(self) -> bool {
        matches!(self, Self::Composite(_) | Self::Record)
    }

    /// Whether values can be compared, sorted, grouped and indexed.
    pub fn is_ordered(self) -> bool {
        !matches!(self.scalar(), Self::Json | Self::Void | Self::Cstring)
    }

    /// Whether a value of this type can be stored as it is. A `regclass` would keep an old name.
    pub fn is_storable(self) -> bool {
        let scalar = self.scalar();
        !scalar.is_reg() && !matches!(scalar.category(), Category::Pseudo | Category::Unknown)
    }

    /// Reads PostgreSQL's text format. See [`crate::text::from_text`].
    pub(crate) fn parse(self, text: &str) -> Result<Value> {
        (self.descriptor().parse)(text, self)
    }

    /// Reads PostgreSQL's binary format. See [`crate::binary::from_binary`].
    pub(crate) fn receive(self, bytes: &[u8]) -> Result<Value> {
        (self.descriptor().receive)(bytes, self)
    }
}

impl Element {
    pub const fn data_type(self) -> DataType {
        match DataType::from_oid(self.0) {
            Some(data_type) => data_type,
            None => DataType::Unknown,
        }
    }
}

impl fmt::Display for DataType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The catalogue stores a built-in type as its `typname`, and any other type as its oid.
impl serde::Serialize for DataType {
    fn serialize<S: serde::Serializer>(&self, out: S) -> std::result::Result<S::Ok, S::Error> {
        match self.user_id() {
            Some(_) => out.collect_str(&self.oid()),
            None if self.is_polymorphic() => out.serialize_str(self.name()),
            None => out.serialize_str(self.internal_name()),
        }
    }
}

impl<'de> serde::Deserialize<'de> for DataType {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> std::result::Result<Self, D::Error> {
        let name = String::deserialize(from)?;
        let found = match name.parse() {
            Ok(oid) => DataType::from_oid(oid),
            Err(_) => DataType::from_internal_name(&name)
                .or_else(|| Polymorphic::named(&name).map(DataType::Any)),
        };
        found.ok_or_else(|| serde::de::Error::custom(format!("unknown type {name}")))
    }
}
