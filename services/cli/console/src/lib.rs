//! What all commands share: the flags that choose a database, tables, spinners and exit codes.

mod confirm;
pub mod exit;
mod grants;
mod isolation;
pub mod output;
pub mod query;
mod store;
pub mod table;
mod target;
pub mod version;

use dbos_operation::{Result, cannot};
use futures::future::LocalBoxFuture;

pub use confirm::{confirm, require_terminal};
pub use grants::GrantArgs;
pub use isolation::IsolationArgs;
pub use store::StoreArgs;
pub use target::TargetArgs;

/// Runs a command on one thread, which is enough because commands mostly wait.
pub fn block_on(command: impl Future<Output = Result<()>>) -> Result<()> {
    block_on_boxed(Box::pin(command))
}

/// Not generic, so the runtime's code is compiled once for all commands.
fn block_on_boxed(command: LocalBoxFuture<'_, Result<()>>) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(cannot("start the runtime"))?;
    let ended = runtime.block_on(tokio::task::LocalSet::new().run_until(command));
    // A task that reads standard input may never end.
    runtime.shutdown_background();
    ended
}
