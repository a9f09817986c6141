//! `dbos fs cat`, `ls` and `stat`.

use std::io::Write;
use std::time::SystemTime;

use dbfs::{Entry, Kind, Tree};
use serde_json::json;

use super::{shown, signed};
use crate::exit::{Failure, Result, TRY_AGAIN, written};
use crate::output::{ColumnType, Rows};
use crate::service::failure;

/// Bytes read in one call.
const CHUNK: usize = 1 << 20;

pub async fn cat(tree: &Tree, path: &str, offset: u64, length: Option<u64>) -> Result<()> {
    let from = signed(offset)?;
    let mut at = from;
    let mut left = signed(length.unwrap_or(i64::MAX as u64))?;
    let before = tree.stat(path).await.map_err(failure)?;
    let mut out = std::io::stdout().lock();
    while left > 0 {
        let data = tree
            .read(path, at, left.min(CHUNK as i64))
            .await
            .map_err(failure)?;
        // A file that ends early has become shorter, or is another one.
        let goes_on = !data.is_empty() || at < before.size;
        if at > from && goes_on && tree.stat(path).await.map_err(failure)? != before {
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
    }
    Ok(())
}

/// As RFC 3339, in UTC: people and scripts can read it.
fn utc(time: SystemTime) -> String {
    humantime::format_rfc3339_seconds(time).to_string()
}

/// What is at `path`: a directory's entries, or the file itself.
async fn entries(tree: &Tree, path: &str) -> Result<Vec<Entry>> {
    let entries = tree.list(path).await.map_err(failure)?;
    if !entries.is_empty() || path == "/" {
        return Ok(entries);
    }
    let stat = tree.stat(path).await.map_err(failure)?;
    if stat.kind == Kind::Directory {
        return Ok(entries);
    }
    Ok(vec![Entry {
        name: path.to_owned(),
        kind: stat.kind,
        size: stat.size,
        block_size: stat.block_size,
        modified_at: stat.modified_at,
    }])
}

pub async fn list(tree: &Tree, path: &str, all: bool, json: bool) -> Result<()> {
    let mut entries = entries(tree, path).await?;
    entries.retain(|entry| all || !entry.name.starts_with('.'));
    let row = |entry: Entry| {
        let cells = [
            // A table would spread a name with a line feed over two rows.
            if json { entry.name } else { shown(&entry.name) },
            entry.kind.to_string(),
            entry.size.to_string(),
            entry.block_size.to_string(),
            utc(entry.modified_at),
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

pub async fn stat(tree: &Tree, path: &str, as_json: bool) -> Result<()> {
    if path == "/" {
        // The root has no row of its own.
        match as_json {
            true => println!("{}", json!({"path": path, "kind": "directory"})),
            false => println!("/: directory, the root"),
        }
        return Ok(());
    }
    let stat = tree.stat(path).await.map_err(failure)?;
    if as_json {
        let line = json!({
            "path": path,
            "kind": stat.kind.to_string(),
            "size": stat.size,
            "block_size": stat.block_size,
            "version": stat.version,
            "created_at": utc(stat.created_at),
            "modified_at": utc(stat.modified_at),
        });
        println!("{line}");
        return Ok(());
    }
    println!(
        "{}: {}, {} bytes in blocks of {}, version {}, created {}, modified {}",
        shown(path),
        stat.kind,
        stat.size,
        stat.block_size,
        stat.version,
        utc(stat.created_at),
        utc(stat.modified_at)
    );
    Ok(())
}
