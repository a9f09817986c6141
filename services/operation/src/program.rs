//! The path of this program's file. It stays valid when an upgrade replaces that file.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// The file that this process runs, even if it has been replaced or removed since.
pub const RUNNING: &str = "/proc/self/exe";

/// The program beside `dbos` that has every command. It also runs without `dbos`.
pub const SERVER: &str = "dbos-server";

static PATH: OnceLock<PathBuf> = OnceLock::new();

/// Makes [`path`] return `dbos`, from which a cluster's processes then start. Any other program
/// than `dbos` calls this before its first operation.
pub fn choose(dbos: PathBuf) {
    PATH.get_or_init(|| dbos);
}

/// The server that belongs to the program `dbos`, if that has one.
pub fn server_of(dbos: &Path) -> Option<PathBuf> {
    let server = dbos.canonicalize().ok()?.with_file_name(SERVER);
    server.exists().then_some(server)
}

/// The path by which this process was started, also if `dbos` has handed it to the server. Symbolic
/// links stay unresolved, because an upgrade may redirect one. The first call decides, so `main` makes one.
pub fn path() -> std::io::Result<&'static Path> {
    if let Some(path) = PATH.get() {
        return Ok(path);
    }
    let found = as_invoked().map_or_else(resolved, Ok)?;
    Ok(PATH.get_or_init(|| found))
}

fn as_invoked() -> Option<PathBuf> {
    let name = PathBuf::from(std::env::args_os().next()?);
    let candidates = match name.components().count() {
        1 => (std::env::split_paths(&std::env::var_os("PATH")?))
            .map(|directory| directory.join(&name))
            .collect(),
        _ => vec![name],
    };
    let file = |path: &Path| path.metadata().ok().map(|file| (file.dev(), file.ino()));
    let running = file(Path::new(RUNNING))?;
    let is_running = |path: &Path| file(path) == Some(running);
    let mut candidates = candidates.into_iter();
    let found = candidates
        .find(|path| is_running(path) || server_of(path).as_deref().is_some_and(is_running))?;
    // Such a path names another file in each process.
    let is_per_process = found.starts_with("/proc") || found.starts_with("/dev/fd");
    std::path::absolute(found).ok().filter(|_| !is_per_process)
}

fn resolved() -> std::io::Result<PathBuf> {
    let path = std::env::current_exe()?;
    // Linux appends this to the path of a file that was replaced or removed.
    let former = path.to_str().and_then(|p| p.strip_suffix(" (deleted)"));
    Ok(former.map(PathBuf::from).unwrap_or(path))
}
