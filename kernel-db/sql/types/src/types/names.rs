//! Types as SQL writes them.

use sqlparser::ast::{self, ArrayElemTypeDef, CharacterLength, ExactNumberInfo, TimezoneInfo};

use super::{DataType, modifier};
use crate::errors::no_type;
use kernel_base::error::{Error, Result};

/// Finds a type of the catalogue by its name.
pub type UserTypes<'a> = &'a dyn Fn(&ast::ObjectName) -> Option<DataType>;

/// PostgreSQL's types that are not built and that the parser reports as custom names.
const KNOWN_BUT_NOT_BUILT: &str = "\
    aclitem any anyarray anycompatible anycompatiblearray anycompatiblemultirange \
    anycompatiblenonarray anycompatiblerange anyelement anyenum anymultirange anynonarray \
    anyrange box cid circle datemultirange daterange event_trigger fdw_handler gtsvector \
    hstore index_am_handler int4multirange int4range int8multirange int8range internal jsonpath \
    language_handler line lseg macaddr macaddr8 money national nchar nummultirange numrange path \
    point polygon refcursor regcollation regdictionary regoper regoperator table_am_handler \
    tsm_handler tsmultirange tsrange tstzmultirange tstzrange txid_snapshot xid8 xml";

impl DataType {
    /// A built-in type as written in SQL, and its modifier. 42704 for an unknown name, 0A000 for
    /// PostgreSQL's types that are not built.
    pub fn from_sql(sql: &ast::DataType) -> Result<(DataType, Option<u32>)> {
        DataType::from_sql_with(sql, &|_| None)
    }

    /// As [`Self::from_sql`]. `user_types` is asked for names that no built-in type has, and
    /// for those of the packed types and `cstring`, which users may have taken before they were
    /// built in.
    pub fn from_sql_with(
        sql: &ast::DataType,
        user_types: UserTypes<'_>,
    ) -> Result<(DataType, Option<u32>)> {
        use ast::DataType as Sql;
        let (data_type, arguments) = match sql {
            Sql::Varchar(length) | Sql::CharacterVarying(length) | Sql::CharVarying(length) => {
                (DataType::Varchar, characters(length).into_iter().collect())
            }
            Sql::Char(length) | Sql::Character(length) => {
                (DataType::Bpchar, vec![characters(length).unwrap_or(1)])
            }
            Sql::Bit(length) => (DataType::Bit, vec![length.map_or(1, signed)]),
            Sql::BitVarying(length) | Sql::VarBit(length) => {
                (DataType::Varbit, length.map(signed).into_iter().collect())
            }
            Sql::Numeric(info) | Sql::Decimal(info) | Sql::Dec(info) => {
                let arguments = match *info {
                    ExactNumberInfo::None => Vec::new(),
                    ExactNumberInfo::Precision(digits) => vec![signed(digits)],
                    ExactNumberInfo::PrecisionAndScale(digits, scale) => {
                        vec![signed(digits), scale]
                    }
                };
                (DataType::Numeric, arguments)
            }
            Sql::Time(precision, zone) | Sql::Timestamp(precision, zone) => {
                let zoned = matches!(zone, TimezoneInfo::WithTimeZone | TimezoneInfo::Tz);
                let data_type = match (sql, zoned) {
                    (Sql::Time(..), false) => DataType::Time,
                    (Sql::Time(..), true) => DataType::Timetz,
                    (_, false) => DataType::Timestamp,
                    (_, true) => DataType::Timestamptz,
                };
                (data_type, precision.map(signed).into_iter().collect())
            }
            Sql::Interval { fields, precision } => {
                let modifier = modifier::of_interval(fields.as_ref(), *precision)?;
                return Ok((DataType::Interval, modifier));
            }
            Sql::Array(ArrayElemTypeDef::SquareBracket(element, _)) => {
                let (element, modifier) = DataType::from_sql_with(element, user_types)?;
                return Ok((element.array()?, modifier));
            }
            Sql::Custom(name, arguments) => {
                let numbers = arguments.iter().map(|argument| match argument {
                    ast::TypeModifier::Number(text, _) | ast::TypeModifier::String(text) => {
                        text.parse::<i64>()
                    }
                    ast::TypeModifier::Identifier(name) => name.to_string().parse(),
                });
                let numbers = numbers.collect::<std::result::Result<Vec<_>, _>>();
                let invalid = |_| Error::syntax("type modifiers must be integer constants");
                (custom(name, user_types)?, numbers.map_err(invalid)?)
            }
            other => (without_modifier(other)?, Vec::new()),
        };
        Ok((data_type, modifier::of_arguments(data_type, &arguments)?))
    }

    /// A built-in type by one of its names, as in a function's declaration.
    pub fn from_name(name: &str) -> Option<DataType> {
        if let Some(element) = name.trim_end().strip_suffix("[]") {
            return DataType::from_name(element.trim_end())?.array().ok();
        }
        match name.to_ascii_lowercase().as_str() {
            "int" => Some(DataType::Int4),
            "float" => Some(DataType::Float8),
            "decimal" | "dec" => Some(DataType::Numeric),
            "char" => Some(DataType::Bpchar),
            name => DataType::from_internal_name(name)
                .or_else(|| DataType::built_in().find(|known| known.name() == name)),
        }
    }

    /// A built-in type by its `typname`.
    pub fn from_internal_name(name: &str) -> Option<DataType> {
        DataType::built_in().find(|known| known.internal_name() == name)
    }
}

fn without_modifier(sql: &ast::DataType) -> Result<DataType> {
    use ast::DataType as Sql;
    Ok(match sql {
        Sql::Bool | Sql::Boolean => DataType::Bool,
        Sql::Int2(None) | Sql::SmallInt(None) => DataType::Int2,
        Sql::Int(None) | Sql::Int4(None) | Sql::Integer(None) => DataType::Int4,
        Sql::Int8(None) | Sql::BigInt(None) => DataType::Int8,
        Sql::Float4 | Sql::Real | Sql::Float(ExactNumberInfo::Precision(1..=24)) => {
            DataType::Float4
        }
        Sql::Float8
        | Sql::DoublePrecision
        | Sql::Double(ExactNumberInfo::None)
        | Sql::Float(ExactNumberInfo::None | ExactNumberInfo::Precision(25..=53)) => {
            DataType::Float8
        }
        Sql::Float(_) => {
            let message = "precision for type float must be between 1 and 53 bits";
            return Err(Error::invalid_parameter(message));
        }
        Sql::Text => DataType::Text,
        Sql::Bytea => DataType::Bytea,
        Sql::Date => DataType::Date,
        Sql::Uuid => DataType::Uuid,
        Sql::JSON => DataType::Json,
        Sql::JSONB => DataType::Jsonb,
        Sql::Regclass => DataType::Regclass,
        Sql::TsVector => DataType::Tsvector,
        Sql::TsQuery => DataType::Tsquery,
        other => return Err(unsupported(&other.to_string().to_lowercase())),
    })
}

fn custom(name: &ast::ObjectName, user_types: UserTypes<'_>) -> Result<DataType> {
    let parts = name.0.iter().filter_map(ast::ObjectNamePart::as_ident);
    let fold = |part: &ast::Ident| match part.quote_style {
        Some(_) => part.value.clone(),
        None => part.value.to_lowercase(),
    };
    let written = parts.map(fold).collect::<Vec<_>>().join(".");
    let bare = written.strip_prefix("pg_catalog.").unwrap_or(&written);
    let built_in = DataType::from_internal_name(bare).or_else(|| DataType::from_name(bare));
    // Only the catalogue knows whether an extension's type exists.
    let built_in = built_in.filter(|own| own.scalar() != DataType::Citext);
    let released = built_in.filter(|of| !of.is_packed() && of.scalar() != DataType::Cstring);
    match released.or_else(|| user_types(name)).or(built_in) {
        Some(data_type) => Ok(data_type),
        None if is_missing(bare) => Err(unsupported(bare)),
        None => Err(no_type(bare)),
    }
}

/// True for a type that only PostgreSQL has, for the row types of system relations, and for arrays
/// of both.
fn is_missing(name: &str) -> bool {
    let name = name.strip_prefix('_').unwrap_or(name);
    name.starts_with("information_schema.")
        || name.starts_with("pg_") && !name.contains('.')
        || KNOWN_BUT_NOT_BUILT.split(' ').any(|known| known == name)
}

fn unsupported(name: &str) -> Error {
    Error::unsupported(format!("type {name}")).hint(crate::errors::MISSING_TYPE_HINT)
}

fn characters(length: &Option<CharacterLength>) -> Option<i64> {
    match length {
        Some(CharacterLength::IntegerLength { length, .. }) => Some(signed(*length)),
        Some(CharacterLength::Max) | None => None,
    }
}

fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
