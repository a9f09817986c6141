//! The result of one `initdb`, copied for each new server.
//!
//! `initdb` takes about a second of processor time, and a copy a small part of that. The template
//! (some 40 MB) is in `~/.cache/dbos/initdb`, where all test processes find it. Its name changes
//! with the server's program and the locale, so it cannot outlive a change of either.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, chown};
use std::path::{Path, PathBuf};

use super::{CTYPE, Owner, failed, initdb};
use crate::error::Result;

/// Makes the data directory `dir/data`. Without a usable cache directory, each call runs `initdb`.
pub(super) fn initdb_once(bin: &Path, dir: &Path, owner: Option<Owner>) -> Result<()> {
    let Some((template, lock)) = lock_template(bin) else {
        return initdb(bin, dir, owner, None);
    };
    let data = dir.join("data");
    if template.exists() {
        drop(lock);
        return copy(&template, &data, owner).map_err(|e| failed("copying the data directory", e));
    }
    initdb(bin, dir, owner, None)?;
    // The rename comes last, so a killed process leaves no partial template.
    let partial = template.with_extension("partial");
    let _ = fs::remove_dir_all(&partial);
    let stored = copy(&data, &partial, None).and_then(|()| fs::rename(&partial, &template));
    stored.map_err(|e| failed("storing the template of the data directory", e))
}

/// The template's path for the programs in `bin`, and an exclusive lock on it.
fn lock_template(bin: &Path) -> Option<(PathBuf, File)> {
    let cache = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let cache = cache.or_else(|| Some(std::env::home_dir()?.join(".cache")))?;
    let folder = cache.join("dbos/initdb");
    fs::create_dir_all(&folder).ok()?;
    let server = fs::metadata(bin.join("postgres")).ok()?;
    // A dot would begin the name's extension.
    let ctype = CTYPE.replace('.', "-");
    let template = folder.join(format!("{}-{}-{ctype}", server.size(), server.mtime()));
    let lock = File::create(template.with_extension("lock")).ok()?;
    lock.lock().ok()?;
    Some((template, lock))
}

fn copy(from: &Path, to: &Path, owner: Option<Owner>) -> io::Result<()> {
    if from.is_dir() {
        // PostgreSQL refuses a data directory that other users can open.
        DirBuilder::new().mode(0o700).create(to)?;
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            copy(&entry.path(), &to.join(entry.file_name()), owner)?;
        }
    } else {
        fs::copy(from, to)?;
    }
    owner.map_or(Ok(()), |owner| chown(to, Some(owner.uid), Some(owner.gid)))
}
