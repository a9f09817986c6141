//! `dbos fs restore`.

use std::collections::HashMap;

use cli_console::exit::tell;
use cli_console::output::{late_spinner, report};
use cli_console::{TargetArgs, confirm};
use dbfs::posix::{Inode, Restored, Version, Volume};
use dbos_operation::{Failure, Result};
use serde_json::json;

use crate::args::RestoreArgs;
use crate::progress::Progress;
use crate::shown;

/// The most paths of each kind that are printed as text.
const SHOWN_MAX: usize = 100;

/// The paths whose present state a restore discards.
#[derive(Default)]
struct Losses {
    /// Entries that were added since.
    removed: Vec<String>,
    /// Files whose content has changed since.
    replaced: Vec<String>,
}

pub async fn restore(volume: &Volume, args: &RestoreArgs, target: &TargetArgs) -> Result<()> {
    let past = earlier(volume, &args.to).await?;
    let restored = restore_from(volume, &past, args, target).await;
    past.release().await;
    restored
}

/// The tree at an earlier moment.
pub async fn earlier(volume: &Volume, time: &str) -> Result<Volume> {
    let time = dbos_text::times::past_utc(time).map_err(Failure::usage)?;
    let past = volume.as_of(&time).await?;
    if !past.is_held() {
        cli_console::exit::tell(
            "the cluster does not hold this moment, so reads fail if it leaves the history",
        );
    }
    Ok(past)
}

async fn restore_from(
    volume: &Volume,
    past: &Volume,
    args: &RestoreArgs,
    target: &TargetArgs,
) -> Result<()> {
    let path = &args.path;
    if let Some(time) = past.stamp().map(dbos_text::times::shown_stamp) {
        tell(format!("restoring the state of {time}"));
    }
    let Some(top) = past.find(path).await? else {
        return Err(Failure::not_found(format!(
            "{} did not exist at that time",
            shown(path)
        )));
    };
    let Losses { removed, replaced } = losses(volume, past, path, top).await?;
    list("to remove", &removed);
    list("to replace", &replaced);
    if !(args.yes || removed.is_empty() && replaced.is_empty()) {
        let action = format!(
            "restore {}, which removes {} and replaces {} of its present entries",
            shown(path),
            removed.len(),
            replaced.len()
        );
        confirm(target, &action)?;
    }
    let progress = Progress::new("copied");
    let restored = volume
        .restore(past, path, &|bytes| progress.add(0, bytes as u64))
        .await;
    drop(progress);
    let Restored {
        entries,
        kept_private,
    } = restored?;
    list("kept private", &kept_private);
    let noun = if entries == 1 { "entry" } else { "entries" };
    let text = format!("{} restored: {entries} {noun}", shown(path));
    let json = json!({
        "path": path,
        "entries": entries,
        "removed": removed,
        "replaced": replaced,
        "kept_private": kept_private,
    });
    report(args.json, json, text);
    Ok(())
}

/// Compares what is at `path` now with `top`, which is there in `past`.
async fn losses(volume: &Volume, past: &Volume, path: &str, top: Inode) -> Result<Losses> {
    let _progress = late_spinner("comparing");
    let mut losses = Losses::default();
    let mut pending = Vec::from_iter(volume.find(path).await?.map(|now| (now, Some(top))));
    while let Some((now, then)) = pending.pop() {
        let then = then.filter(|then| then.file_type() == now.file_type());
        let content = |file: &Inode| (file.number, Version::from(file));
        match &then {
            None => losses.removed.push(now.path()),
            Some(then) if !now.is_directory() && content(then) != content(&now) => {
                losses.replaced.push(now.path());
            }
            Some(_) => {}
        }
        if !now.is_directory() {
            continue;
        }
        let mut earlier = HashMap::new();
        if let Some(then) = &then {
            let entries = past.list_all(then).await?.into_iter();
            earlier.extend(entries.map(|entry| (entry.name.clone(), entry)));
        }
        for entry in volume.list_all(&now).await?.into_iter().rev() {
            let then = earlier.remove(&entry.name);
            pending.push((entry, then));
        }
    }
    Ok(losses)
}

fn list(label: &str, paths: &[String]) {
    for path in paths.iter().take(SHOWN_MAX) {
        tell(format!("{label}: {}", shown(path)));
    }
    if paths.len() > SHOWN_MAX {
        tell(format!("{label}: {} more", paths.len() - SHOWN_MAX));
    }
}
