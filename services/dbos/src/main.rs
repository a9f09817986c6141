//! `dbos-server`: joins the command line (`services/cli`) and the node in one program.

mod kernel;
mod node;
mod recover;

use std::process::ExitCode;

/// Transactions are made of small allocations that live for microseconds: this takes about a quarter off their time on the
/// core, against the C library's allocator, whose `malloc` it replaces for Rust and C++ alike. As a
/// `#[global_allocator]` it would ask for alignments that it has anyway, which costs more and wastes memory.
use mimalloc as _;

#[global_allocator]
static ALLOCATOR: kernel_db::node::CountingAllocator = kernel_db::node::CountingAllocator;

fn main() -> ExitCode {
    dbos_cli::server_main(&dbos_cli::Kernel {
        run_node: node::run,
        check_node: node::check,
        catalogues: &kernel::Engine,
        replicas: &recover::StoredReplicas,
    })
}
