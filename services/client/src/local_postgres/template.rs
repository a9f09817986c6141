//! The result of one `initdb`, kept in memory and copied for each new server.
//!
//! `initdb` takes about a second of processor time, and a copy a small part of that. A template in
//! memory (some 40 MB) leaves no files behind and cannot outlive an upgrade of PostgreSQL.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, chown};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock, PoisonError};

use super::{Owner, failed, initdb};
use crate::error::Result;

/// Paths relative to the data directory, each directory before its contents. A directory has no
/// bytes.
type Template = Vec<(PathBuf, Option<Vec<u8>>)>;

/// Makes the data directory `dir/data`. Only the first call in a process runs `initdb`.
pub(super) fn initdb_once(bin: &Path, dir: &Path, owner: Option<Owner>) -> Result<()> {
    static TEMPLATE: OnceLock<Template> = OnceLock::new();
    static BUILDING: Mutex<()> = Mutex::new(());
    let data = dir.join("data");
    let building = BUILDING.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(template) = TEMPLATE.get() {
        drop(building);
        return write(template, &data, owner).map_err(|e| failed("copying the data directory", e));
    }
    initdb(bin, dir, owner)?;
    let mut template = Template::new();
    read(&data, Path::new(""), &mut template)
        .map_err(|e| failed("reading the data directory", e))?;
    TEMPLATE.get_or_init(|| template);
    Ok(())
}

fn read(data: &Path, directory: &Path, template: &mut Template) -> io::Result<()> {
    template.push((directory.to_owned(), None));
    for entry in fs::read_dir(data.join(directory))? {
        let entry = entry?;
        let path = directory.join(entry.file_name());
        match entry.file_type()?.is_dir() {
            true => read(data, &path, template)?,
            false => template.push((path, Some(fs::read(entry.path())?))),
        }
    }
    Ok(())
}

fn write(template: &Template, data: &Path, owner: Option<Owner>) -> io::Result<()> {
    for (path, bytes) in template {
        let path = data.join(path);
        match bytes {
            Some(bytes) => fs::write(&path, bytes)?,
            // PostgreSQL refuses a data directory that other users can open.
            None => DirBuilder::new().mode(0o700).create(&path)?,
        }
        if let Some(owner) = owner {
            chown(&path, Some(owner.uid), Some(owner.gid))?;
        }
    }
    Ok(())
}
