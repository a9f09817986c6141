//! The archive: provenance events and expired jobs in Parquet files.
//!
//! * `SERVICE: dbos_client::Service` is the schema `history`.
//! * `Command` (`clap::Subcommand`, to flatten) has drain, compact, configure, status, disable, erase.
//!   `async fn run(command: Command, global: &Global) -> anyhow::Result<()>` prints.
//! * `async fn serve(global: &Global, args: &DrainArgs) -> anyhow::Result<Infallible>` installs the
//!   schema and drains for ever. `DrainArgs` is `clap::Args` (`--directory`).
//! * `Archive::new(caller: Arc<tokio_postgres::Client>) -> Arc<Archive>` does no I/O. It is one
//!   statement's snapshot, so make one per execution.
//! * `TABLES: [&str; N]` names the tables in the schema `history`, and
//!   `async fn Archive::table(&self, name: &str) -> datafusion Result<Option<Arc<dyn TableProvider>>>`.

pub use commands::{Command, DrainArgs, run, serve};
pub use reader::{Archive, TABLES};
