//! The papers' ten queries over the archive, with the names of the schema `provenance`.
//!
//! * `fn rewrite(statement: &mut sqlparser::ast::Statement) -> datafusion Result<()>` must run before
//!   planning. It turns `provenance.f(a, n => b)` and the views `provenance.accesses|writers|score`
//!   into calls of the table functions `provenance_f(...)`.
//! * `fn register(context: &SessionContext, archive: &Arc<Archive>)` registers those. No I/O.
//! * `bench::Args` (`clap::Args`), `async fn bench::run(args: Args, json: bool) -> anyhow::Result<()>`
//!   are the command `bench`.

pub mod bench;
pub use functions::register;
pub use rewrite::rewrite;
