//! The SQL engine: the catalogue, the binder, the planner and the executor.
//!
//! # One statement
//!
//! A client sends `UPDATE account SET balance = balance - $2 WHERE id = $1`. Paths without a
//! crate are in this one.
//!
//! 1. The connection (`pg-server/src/reader.rs`) calls [`kernel_sql_syntax::parse`], which reads the
//!    first word. It returns `Statement::Sql`, so the connection passes the text to the gateway.
//! 2. The gateway has no cached plan for the text, and calls [`prepare::prepare`]. From here on,
//!    [`catalog::Dependencies::record`] notes every object that is looked up. The plan stays valid
//!    until one of them changes.
//! 3. [`kernel_sql_syntax::parser::parse_request`] tokenises the text and rewrites the clauses that
//!    sqlparser lacks. It offers the tokens to the DDL parsers, and then to sqlparser.
//! 4. `Binder::update` (`bind/write.rs`) finds `account` in the [`catalog::Catalog`], and checks the
//!    role's privileges. It turns each column name into a position in the row.
//! 5. `Binder::expr` (`bind/expr.rs`) gives each expression a type, and infers those of `$1` and `$2`.
//!    [`kernel_sql_functions::resolve_operator`] chooses the function behind `-`.
//! 6. `choose::plan` (`plan/choose.rs`) picks an access path. `id = $1` fixes the primary key, so it
//!    is a point lookup.
//! 7. `Binder::finish` (`bind/mod.rs`) folds constants, and collects the keys that the plan touches
//!    (`plan/sites.rs`). The result is a [`prepare::Prepared`], which the gateway caches.
//! 8. The client binds values. [`prepare::Prepared::route`] hashes `$1` to a slot, and the gateway sends
//!    a [`transaction::SqlTransaction`] to the leader of that slot's partition.
//! 9. The leader calls `SqlTransaction::run` with a [`kernel_base::transaction::Store`], the engine's
//!    only view of the rows. [`run::Run`] compares the plan with the partition's schema version,
//!    and sets up the executor.
//! 10. `Prepared::run_code` compiles the plan at its first run (`exec/compiled/`). A plan without a
//!     compiled form, such as a join, runs in [`exec::run_plan`].
//! 11. `Update::run` (`exec/compiled/write.rs`) reads the row. `Rewrite::apply` evaluates the
//!     assignment and the constraints. [`exec::writer::RowWriter`] writes the row and its index
//!     entries.
//! 12. [`exec::before_commit`] runs the deferred checks, and `encode_one` (`exec/reply.rs`) encodes
//!     `UPDATE 1`. The leader replicates the writes, and the connection then sends that reply.
//!
//! # Other statements
//!
//! * A call of a stored function compiles its body on first use. The statements inside take steps 3 to 7,
//!   so the catalogue, the binder and the executor depend on each other. The compiler and the
//!   interpreter of PL/pgSQL are in `kernel-sql-plpgsql`.
//! * DDL is not bound: it resolves its names when it runs, in `kernel-sql-ddl`. The rows of system
//!   relations come from `kernel-sql-system`. The engine reaches all three through [`extensions`].
//! * SET, BEGIN, COPY and cursors end at step 1: the connection runs them itself.
//!
//! The engine reads no clock and no random source, because a transaction may run twice. A plan
//! does not depend on statistics. A query that reads many rows gets a second plan while it runs
//! (`kernel-sql-batch`).

pub mod audit;
pub mod bind;
pub mod catalog;
pub mod cluster;
pub mod exec;
pub mod explain;
pub mod extensions;
pub mod fingerprint;
pub mod functions;

mod param_scope;
pub mod plan;
pub mod prepare;
pub mod provenance;
pub mod run;
pub mod run_cost;
pub mod schema;
#[doc(hidden)]
pub mod subject;
pub mod transaction;
mod variants;

pub use kernel_sql_functions::aggregate;
use kernel_sql_types::{Category, DataType, Value};
use kernel_sql_types::{
    array, cast, codec, compare, interval, json, like, record, settings, text, time, types,
};
