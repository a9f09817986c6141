//! `dbos fs restore`.

use std::collections::HashMap;

use cli_console::exit::tell;
use cli_console::output::{late_spinner, report};
use cli_console::{TargetArgs, confirm};
use dbfs::posix::{Inode, Version, Volume};
use dbos_operation::{Failure, Result};
use serde_json::json;

use crate::args::RestoreArgs;
use crate::progress::Progress;
use crate::shown;

/// The most paths of each kind that are printed as text.
const SHOWN_MAX: usize = 100;

/// The paths whose present state a restore discards, and the modes that it must not discard.
#[derive(Default)]
struct Losses {
    /// Entries that were added since.
    removed: Vec<String>,
    /// Files whose content has changed since.
    replaced: Vec<String>,
    /// Entries that have become private since.
    private: Vec<String>,
    /// The modes that these get, by their earlier inode numbers.
    modes: HashMap<i64, u32>,
}

impl Losses {
    /// The group and the others keep the permissions that they have at both times.
    fn keep_private(&mut self, then: &Inode, now: &Inode) {
        if is_private(then) || then.file_type() != now.file_type() {
            return;
        }
        let mode = then.mode & (now.mode | !0o077);
        if self.modes.insert(then.number, mode).is_none() {
            self.private.push(then.path());
        }
    }
}

/// As `fs.is_private`.
fn is_private(entry: &Inode) -> bool {
    if entry.is_directory() {
        entry.mode & 0o050 != 0o050 && entry.mode & 0o005 != 0o005
    } else {
        entry.mode & 0o044 == 0
    }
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
    let Losses {
        removed,
        replaced,
        private,
        modes,
    } = losses(volume, past, path, top).await?;
    list("remove", &removed);
    list("replace", &replaced);
    list("keep private", &private);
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
        .restore(past, path, &modes, &|bytes| progress.add(0, bytes as u64))
        .await;
    drop(progress);
    let entries = restored?;
    let noun = if entries == 1 { "entry" } else { "entries" };
    let text = format!("{} restored: {entries} {noun}", shown(path));
    let json = json!({
        "path": path,
        "entries": entries,
        "removed": removed,
        "replaced": replaced,
        "kept_private": private,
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
        if is_private(&now) {
            if let Some(then) = &then {
                losses.keep_private(then, &now);
            }
            // It may have had another name.
            if then.as_ref().is_none_or(|then| then.number != now.number)
                && let Some(renamed) = past.inode(now.number).await?
            {
                losses.keep_private(&renamed, &now);
            }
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

fn list(verb: &str, paths: &[String]) {
    for path in paths.iter().take(SHOWN_MAX) {
        tell(format!("to {verb}: {}", shown(path)));
    }
    if paths.len() > SHOWN_MAX {
        tell(format!("to {verb}: {} more", paths.len() - SHOWN_MAX));
    }
}
