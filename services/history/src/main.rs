//! `dbos-history`, which users run as `dbos history`.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    dbos_history::cli::main()
}
