//! `dbos fs cat`, `ls` and `stat`.

use std::io::Write;
use std::time::SystemTime;

use cli_console::exit::written;
use cli_console::output::{ColumnType, Rows, report};
use dbfs::Tree;
use dbfs::posix::{Inode, Volume};
use dbos_operation::{Failure, Result, TRY_AGAIN};
use serde_json::json;

use crate::{shown, signed};

/// Bytes read in one call.
const CHUNK: usize = 1 << 20;

pub async fn cat(tree: &Tree, path: &str, offset: u64, length: Option<u64>) -> Result<()> {
    let from = signed(offset)?;
    let mut at = from;
    let mut left = signed(length.unwrap_or(i64::MAX as u64))?;
    let before = tree.stat(path).await?;
    let mut out = std::io::stdout().lock();
    while left > 0 {
        let data = tree.read(path, at, left.min(CHUNK as i64)).await?;
        // A file that ends early has become shorter, or is another one.
        let goes_on = !data.is_empty() || at < before.size;
        if at > from && goes_on && tree.stat(path).await? != before {
            let changed = format!("{path} changed during the read");
            return Err(Failure::with_code(TRY_AGAIN, changed)
                .hint("the output is only the start of the old content: run the command again"));
        }
        if data.is_empty() {
            break;
        }
        written(out.write_all(&data))?;
        at += data.len() as i64;
        left -= data.len() as i64;
        // A short read at the known size has met the file's end.
        if data.len() < CHUNK && at == before.size {
            break;
        }
    }
    Ok(())
}

/// As RFC 3339, in UTC: people and scripts can read it.
fn utc(time: SystemTime) -> String {
    humantime::format_rfc3339_seconds(time).to_string()
}

/// How a regular file is stored, or the type of anything else.
fn kind(inode: &Inode) -> String {
    match inode.file_type() {
        Inode::FILE | Inode::DIRECTORY => inode.kind.to_string(),
        Inode::SYMLINK => "symlink".into(),
        _ => "special".into(),
    }
}

/// Lists a directory's entries, or the file itself.
pub async fn list(volume: &Volume, path: &str, all: bool, json: bool) -> Result<()> {
    let top = volume.resolve(path).await?;
    let mut entries = match top.is_directory() {
        true => volume.list_all(&top).await?,
        false => vec![Inode {
            name: path.to_owned(),
            ..top
        }],
    };
    entries.retain(|entry| all || !entry.name.starts_with('.'));
    let row = |entry: Inode| {
        let cells = [
            // A table would spread a name with a line feed over two rows.
            if json {
                entry.name.clone()
            } else {
                shown(&entry.name)
            },
            kind(&entry),
            entry.size.to_string(),
            entry.block_size.to_string(),
            utc(entry.modified),
        ];
        cells.map(Some).to_vec()
    };
    let columns = [
        ("name", ColumnType::Text),
        ("kind", ColumnType::Text),
        ("size", ColumnType::Number),
        ("block_size", ColumnType::Number),
        ("modified_at", ColumnType::Text),
    ];
    Rows::new(&columns, entries.into_iter().map(row).collect()).print(json)
}

pub async fn stat(volume: &Volume, path: &str, as_json: bool) -> Result<()> {
    if path == "/" {
        // The root has no row of its own.
        let json = json!({"path": path, "kind": "directory"});
        report(as_json, json, "/: directory, the root");
        return Ok(());
    }
    let stat = volume.resolve(path).await?;
    let json = json!({
        "path": path,
        "kind": kind(&stat),
        "size": stat.size,
        "block_size": stat.block_size,
        "version": stat.version,
        "mode": stat.mode & 0o7777,
        "links": stat.links,
        "created_at": utc(stat.created),
        "modified_at": utc(stat.modified),
    });
    let text = format!(
        "{}: {}, {} bytes in blocks of {}, version {}, created {}, modified {}",
        shown(path),
        kind(&stat),
        stat.size,
        stat.block_size,
        stat.version,
        utc(stat.created),
        utc(stat.modified)
    );
    report(as_json, json, text);
    Ok(())
}
