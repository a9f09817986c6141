//! The client against a fake kernel, real nodes and PostgreSQL.

mod at_most_once;
mod call_rows;
mod fake_kernel;
mod libpq;
mod local_postgres;
mod range_leases;
mod read_cache;
mod release;
