//! `dbos demo` and `dbos bench`.

mod benchmark;
mod demo;

use cli_console::block_on;
use cli_console::exit::tell;
use cli_console::version::IS_QUICK_BUILD;
use dbos_operation::Result;

pub use benchmark::args::BenchArgs;

pub fn demo(json: bool, keep: bool) -> Result<()> {
    block_on(demo::run(json, keep))
}

pub fn bench(args: BenchArgs) -> Result<()> {
    if IS_QUICK_BUILD {
        tell(
            "warning: this quick build is not optimised, and is several times slower than the \
             release build; measure the binary that `make build` makes",
        );
    }
    block_on(benchmark::run(args))
}
