//! `dbos` becomes `dbos-server`, and keeps its process, its name and its arguments.

use std::ffi::CString;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use dbos_operation::program::SERVER;
use dbos_operation::{Failure, Result, inherited};

/// The version of the `dbos` that has started the server.
const VERSION_VARIABLE: &str = "DBOS_CLIENT_VERSION";
const VERSION: &str = env!("CARGO_PKG_VERSION");
const HINT: &str = "install dbos and dbos-server of one release into the same directory";

/// Returns only if it fails.
pub fn to_server() -> Result<()> {
    let server = std::env::current_exe()?.with_file_name(SERVER);
    let mut args = std::env::args_os();
    inherited::restore_open_files();
    let error = Command::new(&server)
        .arg0(args.next().unwrap_or_default())
        .args(args)
        .env(VERSION_VARIABLE, VERSION)
        .exec();
    Err(Failure::new(format!("cannot start {}: {error}", server.display())).hint(HINT))
}

/// The server calls this before it starts a thread. It fails after an incomplete upgrade.
#[allow(unsafe_code, reason = "no safe function removes a variable")]
pub fn accept() -> Result<()> {
    keep_name();
    let Some(client) = std::env::var_os(VERSION_VARIABLE) else {
        return Ok(());
    };
    // SAFETY: no other thread exists that could read the environment.
    unsafe { std::env::remove_var(VERSION_VARIABLE) };
    if client == VERSION {
        return Ok(());
    }
    let client = client.display();
    Err(Failure::new(format!(
        "dbos has version {client}, but {SERVER} has {VERSION}"
    ))
    .hint(HINT))
}

/// Linux names a process after its file. `ps` and `pkill` should show the name that the user called.
fn keep_name() {
    let called = std::env::args_os().next().unwrap_or_default();
    let name = Path::new(&called).file_name();
    if let Some(name) = name.and_then(|name| CString::new(name.as_bytes()).ok()) {
        let _ = rustix::thread::set_name(&name);
    }
}
