//! SQL over one partition in memory: `.slt` scripts, access paths, routes, schema changes, limits.

mod audit;
mod catalogue;
mod compilation;
mod constants;
mod duties;
mod encoded;
mod executors;
mod explain;
mod functions;
mod inverted;
mod limits;
mod literals;
mod lookups;
mod merged_views;
mod origins;
mod plans;
mod procedures;
mod rematched;
mod routes;
mod scripts;
mod system_search;
mod user_types;
mod users;
mod value_formats;
mod verify;
mod views;

use kernel_sql::testing as database;
