//! `dbos fs watch`.

use std::time::Duration;

use cli_console::exit::tell;
use cli_console::output::report;
use dbfs::posix::{EntryChange, Volume};
use dbos_operation::Result;
use dbos_text::times;
use serde_json::json;

use crate::shown;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub async fn watch(volume: &Volume, path: &str, as_json: bool) -> Result<()> {
    let top = volume.resolve(path).await?.path();
    let below = format!("{}/", top.trim_end_matches('/'));
    let mut watcher = volume.watch().await?;
    tell(format!("watching {}; Ctrl-C ends it", shown(&top)));
    let is_within = |path: &Option<String>| {
        path.as_ref()
            .is_some_and(|path| *path == top || path.starts_with(&below))
    };
    loop {
        for change in watcher.poll().await? {
            if is_within(&change.from) || is_within(&change.to) {
                print(change, as_json);
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn print(change: EntryChange, as_json: bool) {
    let (event, path, from) = match (change.from, change.to) {
        (None, to) => ("created", to.unwrap_or_default(), None),
        (Some(from), None) => ("removed", from, None),
        (Some(from), Some(to)) if from == to => ("changed", to, None),
        (from, Some(to)) => ("renamed", to, from),
    };
    let at = times::shown(change.at);
    let origin = from
        .as_deref()
        .map_or(String::new(), |from| format!("{} -> ", shown(from)));
    let text = format!("{at} {event} {origin}{}", shown(&path));
    report(
        as_json,
        json!({"at": at, "event": event, "path": path, "from": from}),
        text,
    );
}
