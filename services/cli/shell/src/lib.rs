//! `dbos sql` and `dbos top`.

mod sql;
mod top;

use cli_console::block_on;
use dbos_operation::Result;

pub use sql::SqlArgs;
pub use top::TopArgs;

pub fn sql(args: SqlArgs) -> Result<()> {
    block_on(sql::run(args))
}

pub fn top(args: TopArgs) -> Result<()> {
    block_on(top::run(args))
}
