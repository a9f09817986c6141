//! The built-in configurations of text search.

use super::super::oid;
use super::super::rows::{Rows, row};
use kernel_sql_engine::catalog::Catalog;
use kernel_sql_types::text_search::Config;

const DEFAULT_PARSER: u32 = 3722;

pub(super) fn configurations(rows: &mut Rows<'_>, _: &Catalog) {
    for (config, name) in Config::all() {
        row!(rows;
            oid = config.0,
            cfgname = name,
            cfgnamespace = oid::CATALOG_SCHEMA,
            cfgowner = oid::OWNER,
            cfgparser = DEFAULT_PARSER,
        );
    }
}
