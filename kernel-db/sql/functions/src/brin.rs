//! The operator classes of BRIN. Such an index has no entries, so a class is only checked and shown.

use kernel_sql_types::DataType::{self, *};

/// How PostgreSQL summarises a range of pages.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Summary {
    MinMax,
    MinMaxMulti,
    Bloom,
    Inclusion,
}

#[derive(Clone, Copy)]
pub struct Class {
    pub oid: u32,
    pub input: DataType,
    pub summary: Summary,
}

/// PostgreSQL's oids of a type's classes, in the order of [`Summary`]; 0 for none.
#[rustfmt::skip]
const OIDS: &[(DataType, [u32; 4])] = &[
    (Bytea, [10_092, 0, 10_093, 0]),
    (Char, [10_094, 0, 10_095, 0]),
    (Name, [10_096, 0, 10_097, 0]),
    (Int8, [10_098, 10_099, 10_100, 0]),
    (Int2, [10_101, 10_102, 10_103, 0]),
    (Int4, [10_104, 10_105, 10_106, 0]),
    (Text, [10_107, 0, 10_108, 0]),
    (Oid, [10_109, 10_110, 10_111, 0]),
    (Tid, [10_112, 10_114, 10_113, 0]),
    (Float4, [10_115, 10_116, 10_117, 0]),
    (Float8, [10_118, 10_119, 10_120, 0]),
    (Inet, [10_127, 10_128, 10_129, 10_130]),
    (Bpchar, [10_131, 0, 10_132, 0]),
    (Time, [10_133, 10_134, 10_135, 0]),
    (Date, [10_136, 10_137, 10_138, 0]),
    (Timestamp, [10_139, 10_140, 10_141, 0]),
    (Timestamptz, [10_142, 10_143, 10_144, 0]),
    (Interval, [10_145, 10_146, 10_147, 0]),
    (Timetz, [10_148, 10_149, 10_150, 0]),
    (Bit, [10_151, 0, 0, 0]),
    (Varbit, [10_152, 0, 0, 0]),
    (Numeric, [10_153, 10_154, 10_155, 0]),
    (Uuid, [10_156, 10_157, 10_158, 0]),
    (PgLsn, [10_160, 10_161, 10_162, 0]),
];

impl Class {
    pub fn all() -> impl Iterator<Item = Self> {
        use Summary::{Bloom, Inclusion, MinMax, MinMaxMulti};
        let classes = OIDS.iter().flat_map(|&(input, oids)| {
            let summaries = [MinMax, MinMaxMulti, Bloom, Inclusion].into_iter();
            summaries.zip(oids).map(move |(summary, oid)| Self {
                oid,
                input,
                summary,
            })
        });
        classes.filter(|class| class.oid != 0)
    }

    /// The class of this name, or else the default one for the type.
    pub fn of(name: Option<&str>, data_type: DataType) -> Option<Self> {
        match name {
            Some(name) => Self::all().find(|class| class.name() == name),
            None => Self::all().find(|class| class.is_default() && class.input == base(data_type)),
        }
    }

    pub fn name(self) -> String {
        let summary = match self.summary {
            Summary::MinMax => "minmax",
            Summary::MinMaxMulti => "minmax_multi",
            Summary::Bloom => "bloom",
            Summary::Inclusion => "inclusion",
        };
        format!("{}_{summary}_ops", self.input.internal_name())
    }

    pub fn is_default(self) -> bool {
        match self.input {
            Inet => self.summary == Summary::Inclusion,
            _ => self.summary == Summary::MinMax,
        }
    }

    /// True if values of the type are values of the input type without a conversion.
    pub fn accepts(self, data_type: DataType) -> bool {
        let pair = (base(data_type), self.input);
        pair.0 == pair.1
            || matches!(
                pair,
                (Text, Bpchar) | (Int4, Oid) | (Bit, Varbit) | (Varbit, Bit)
            )
    }
}

/// The type whose classes serve this one.
fn base(data_type: DataType) -> DataType {
    match data_type {
        Varchar | Citext => Text,
        Cidr => Inet,
        Regclass | Regconfig => Oid,
        other => other,
    }
}
