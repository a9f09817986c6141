//! The line that puts the running `dbos` on the user's PATH, with which the demo ends.

use std::ffi::OsStr;
use std::path::Path;

use dbos_operation::program;

/// Prints the line, unless the command `dbos` already runs this program.
pub fn print_advice() {
    let search_path = std::env::var_os("PATH").unwrap_or_default();
    let program = program::path().ok();
    if let Some(line) = program.and_then(|program| export_line(program, &search_path)) {
        println!("\nPut this dbos on your PATH:\n  {line}");
    }
}

fn export_line(program: &Path, search_path: &OsStr) -> Option<String> {
    let directory = program.parent()?;
    let resolve = |directory: &Path| directory.join("dbos").canonicalize().ok();
    let found = std::env::split_paths(search_path).find_map(|directory| resolve(&directory));
    if found == resolve(directory) || resolve(directory).is_none() {
        return None;
    }
    // PATH cannot hold a directory whose name has a colon.
    let directory = directory.to_str().filter(|text| !text.contains(':'))?;
    let quoted = shlex::try_quote(directory).ok()?;
    Some(format!("export PATH={quoted}:\"$PATH\""))
}
