//! The built-in functions and casts as `pg_proc` and `pg_cast` show them, with PostgreSQL's oids.
//!
//! Frameworks read these rows to learn what a type supports. The binder does not use them.

use std::sync::{LazyLock, OnceLock};

use super::rows::{Rows, row};
use super::{oid, pseudo_types, reg};
use kernel_sql_engine::catalog::Catalog;
use kernel_sql_types::cast::{CastContext, can_cast};
use kernel_sql_types::{DataType, Value};

/// The oid of the language `internal`.
pub(super) const LANGUAGE: u32 = 12;
/// The casts of `citext` have this oid and the next ones.
const FIRST_CITEXT_CAST: u32 = 14_900;

pub(super) struct Function {
    pub oid: u32,
    pub name: &'static str,
    /// The oids of the argument types.
    pub args: Vec<u32>,
    pub is_overloaded: bool,
    is_variadic: bool,
    result: u32,
    /// `functions.txt` explains the letters.
    properties: &'static str,
}

/// Sorted by oid.
static FUNCTIONS: LazyLock<Vec<Function>> = LazyLock::new(|| {
    let files = [
        include_str!("functions.txt"),
        include_str!("type_functions.txt"),
    ];
    let mut all = Vec::from_iter(
        files
            .into_iter()
            .flat_map(entries)
            .filter_map(Function::read),
    );
    for overloads in all
        .chunk_by_mut(|a, b| a.name == b.name)
        .filter(|same| same.len() > 1)
    {
        for own in overloads {
            own.is_overloaded = true;
        }
    }
    all.sort_unstable_by_key(|own| own.oid);
    all
});

/// The first word of a line, and the fields of one of its other words.
type Entry = (&'static str, [&'static str; 4]);

fn entries(file: &'static str) -> impl Iterator<Item = Entry> {
    let lines = file.lines().filter(|line| !line.starts_with('#'));
    lines
        .filter_map(|line| line.split_once(' '))
        .flat_map(|(name, rest)| {
            rest.split(' ').filter_map(move |word| {
                Some((name, Vec::from_iter(word.split(':')).try_into().ok()?))
            })
        })
}

fn type_oid(name: &str) -> Option<u32> {
    DataType::from_internal_name(name)
        .map(DataType::oid)
        .or_else(|| pseudo_types::find(name))
}

impl Function {
    fn read((name, [oid, properties, args, result]): Entry) -> Option<Self> {
        let types = args.trim_end_matches('.').split_terminator(',');
        Some(Self {
            oid: oid.parse().ok()?,
            name,
            args: types.map(type_oid).collect::<Option<_>>()?,
            is_overloaded: false,
            is_variadic: args.ends_with('.'),
            result: type_oid(result)?,
            properties,
        })
    }

    pub fn by_oid(oid: u32) -> Option<&'static Self> {
        FUNCTIONS.get(FUNCTIONS.binary_search_by_key(&oid, |own| own.oid).ok()?)
    }

    pub fn named(name: &str) -> impl Iterator<Item = &'static Self> {
        FUNCTIONS.iter().filter(move |own| own.name == name)
    }

    pub fn argument_types(&self, catalog: &Catalog) -> Vec<String> {
        self.args
            .iter()
            .filter_map(|arg| reg::name_of_type(catalog, *arg))
            .collect()
    }

    /// For `pg_get_function_arguments`.
    pub fn arguments(&self, catalog: &Catalog) -> String {
        let mut types = self.argument_types(catalog);
        if let Some(last) = types.last_mut().filter(|_| self.is_variadic) {
            last.insert_str(0, "VARIADIC ");
        }
        types.join(", ")
    }

    /// For `pg_get_function_result`.
    pub fn result(&self, catalog: &Catalog) -> String {
        let set = if self.properties.contains('*') {
            "SETOF "
        } else {
            ""
        };
        format!(
            "{set}{}",
            reg::name_of_type(catalog, self.result).unwrap_or_default()
        )
    }
}

/// Adds their rows to `pg_proc`.
pub(super) fn functions(rows: &mut Rows<'_>) {
    static ROWS: OnceLock<Vec<Vec<Value>>> = OnceLock::new();
    let element = |oid: &u32| DataType::from_oid(*oid).map_or(*oid, |own| own.scalar().oid());
    let selection = rows.selection();
    let fill = |rows: &mut Rows<'_>| {
        for own in FUNCTIONS
            .iter()
            .filter(|own| selection.has(own.oid, own.name))
        {
            row!(rows;
                oid = own.oid,
                proname = own.name,
                pronamespace = oid::CATALOG_SCHEMA,
                proowner = oid::OWNER,
                prolang = LANGUAGE,
                provariadic = own.args.last().filter(|_| own.is_variadic).map_or(0, element),
                prokind = &own.properties[..1],
                provolatile = &own.properties[1..2],
                proparallel = &own.properties[2..3],
                proisstrict = own.properties.contains('!'),
                proretset = own.properties.contains('*'),
                pronargs = own.args.len(),
                proargtypes = own.args.clone(),
                prorettype = own.result,
            );
        }
    };
    if selection.is_all() {
        rows.constant(&ROWS, fill);
    } else {
        fill(rows);
    }
}

/// The rows of `pg_cast`.
pub(super) fn casts(rows: &mut Rows<'_>, catalog: &Catalog) {
    use DataType::{Citext, Text, Varchar};
    let read = |(source, [oid, properties, function, target]): Entry| {
        let [source, target] = [source, target].map(DataType::from_internal_name);
        Some((
            oid.parse().ok()?,
            (source?, target?, properties, function.parse::<u32>().ok()?),
        ))
    };
    let of_citext = [
        (Citext, Text, "ib", 0),
        (Citext, Varchar, "ib", 0),
        (Text, Citext, "ab", 0),
        (Varchar, Citext, "ab", 0),
    ];
    let of_citext = (FIRST_CITEXT_CAST..)
        .zip(of_citext)
        .filter(|_| catalog.type_extension(Citext).is_some());
    let all = entries(include_str!("casts.txt"))
        .filter_map(read)
        .chain(of_citext);
    for (oid, (source, target, properties, function)) in all {
        if can_cast(source, target, CastContext::Explicit) {
            row!(rows;
                oid = oid,
                castsource = source.oid(),
                casttarget = target.oid(),
                castfunc = function,
                castcontext = &properties[..1],
                castmethod = &properties[1..],
            );
        }
    }
}
