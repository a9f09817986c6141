//! `dbos`: runs the commands that scripts call often, and hands the others to `dbos-server`.

use std::process::ExitCode;

fn main() -> ExitCode {
    dbos_cli::client_main()
}
