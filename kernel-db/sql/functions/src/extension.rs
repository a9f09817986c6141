//! The built-in extensions, and the functions that each of them adds.
//!
//! These functions are not in the registry. The binder looks for them here, and only in a database
//! that has created the extension.

use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType;

use crate::Function;
use crate::overload::Overload;
use crate::resolve::{resolve_among, resolve_function};

/// Exists in every database.
pub const PLPGSQL: &str = "plpgsql";
pub const CITEXT: &str = "citext";
pub const TRIGRAM: &str = "pg_trgm";

pub struct Available {
    pub name: &'static str,
    /// The newest first. All of them have the newest one's functions.
    pub versions: &'static [&'static str],
    /// As in PostgreSQL, so that schema dumps agree.
    pub comment: &'static str,
    pub functions: &'static [Overload],
    /// The names of the functions that are refused with 0A000.
    missing: &'static str,
}

pub static AVAILABLE: [Available; 6] = [
    Available {
        name: CITEXT,
        versions: &["1.6", "1.5", "1.4"],
        comment: "data type for case-insensitive character strings",
        functions: &[],
        missing: "citext_cmp citext_eq citext_ge citext_gt citext_hash citext_larger citext_le \
            citext_lt citext_ne citext_smaller",
    },
    Available {
        name: "pg_stat_statements",
        versions: &["1.10"],
        comment: "track planning and execution statistics of all SQL statements executed",
        functions: &[],
        missing: "pg_stat_statements pg_stat_statements_info pg_stat_statements_reset",
    },
    Available {
        name: TRIGRAM,
        versions: &["1.6", "1.5", "1.4", "1.3"],
        comment: "text similarity measurement and index searching based on trigrams",
        functions: crate::trigram::FUNCTIONS,
        missing: "",
    },
    Available {
        name: "pgcrypto",
        versions: &["1.3"],
        comment: "cryptographic functions",
        functions: crate::crypto::FUNCTIONS,
        missing: "armor dearmor decrypt decrypt_iv encrypt encrypt_iv \
            pgp_armor_headers pgp_key_id pgp_pub_decrypt pgp_pub_decrypt_bytea pgp_pub_encrypt \
            pgp_pub_encrypt_bytea pgp_sym_decrypt pgp_sym_decrypt_bytea pgp_sym_encrypt \
            pgp_sym_encrypt_bytea",
    },
    Available {
        name: PLPGSQL,
        versions: &["1.0"],
        comment: "PL/pgSQL procedural language",
        functions: &[],
        missing: "",
    },
    Available {
        name: "uuid-ossp",
        versions: &["1.1"],
        comment: "generate universally unique identifiers (UUIDs)",
        functions: crate::uuids::FUNCTIONS,
        missing: "",
    },
];

const HINT: &str = "The available extensions are ";

/// The extension of this name, or 0A000 with the list.
pub fn available(name: &str) -> Result<&'static Available> {
    AVAILABLE
        .iter()
        .find(|own| own.name == name)
        .ok_or_else(|| {
            let names = AVAILABLE.each_ref().map(|own| own.name).join(", ");
            let message = format!("extension \"{name}\" is not available");
            Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message).hint(format!("{HINT}{names}."))
        })
}

/// Whether the error comes from [`available`]. PostgreSQL raises it too, so installers handle it.
pub fn is_unavailable(error: &Error) -> bool {
    error.get_hint().is_some_and(|hint| hint.starts_with(HINT))
}

/// The extension that has a function or an operator of this name.
pub fn providing(name: &str) -> Option<&'static Available> {
    AVAILABLE.iter().find(|own| {
        own.functions.iter().any(|f| f.name == name) || own.missing.split(' ').any(|f| f == name)
    })
}

/// Chooses among the overloads that an extension has for a name.
pub fn resolve(name: &str, args: &[DataType]) -> Result<Function> {
    let all = AVAILABLE.iter().flat_map(|own| own.functions);
    let named = Vec::from_iter(all.filter(|own| own.name == name));
    if named.is_empty() {
        return Err(crate::missing::refusal(name, args));
    }
    resolve_among(&named, name, args)?.function()
}

/// Finds a function that the binder has already chosen, in the registry or in any extension.
pub fn resolve_bound(name: &str, args: &[DataType]) -> Result<Function> {
    resolve_function(name, args).or_else(|_| resolve(name, args))
}
