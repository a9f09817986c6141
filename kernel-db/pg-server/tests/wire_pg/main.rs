//! The PostgreSQL protocol against a backend that only the protocol is tested with.

mod backend;
mod bounds;
mod explicit;
mod implicit;
mod pipeline;
mod queries;
mod sessions;
mod types;

use testkit::raw;
