//! `dbos demo` and `dbos bench`.

mod benchmark;
mod demo;

use cli_console::block_on;
use dbos_operation::Result;

pub use benchmark::args::BenchArgs;

pub fn demo(json: bool, keep: bool) -> Result<()> {
    block_on(demo::run(json, keep))
}

pub fn bench(args: BenchArgs) -> Result<()> {
    block_on(benchmark::run(args))
}
