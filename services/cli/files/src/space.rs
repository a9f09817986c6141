//! `dbos fs du`, `df`, `quota` and `check`.

use cli_console::output::{late_spinner, report, waiting};
use dbfs::posix::Volume;
use dbos_client::Client;
use dbos_operation::{Failure, Result};
use dbos_text::escape;
use indicatif::HumanBytes;
use serde_json::json;

use crate::shown;

pub async fn du(volume: &Volume, path: &str, as_json: bool) -> Result<()> {
    let spinner = late_spinner("adding up");
    let top = volume.resolve(path).await?;
    let (entries, bytes) = match top.is_directory() {
        true => volume.usage(&top).await?,
        false => (1, top.stored_bytes),
    };
    spinner.finish_and_clear();
    let (name, size) = (shown(path), HumanBytes(bytes as u64));
    let text = format!("{name}: {bytes} bytes ({size}) in {entries} entries");
    let json = json!({"path": path, "entries": entries, "bytes": bytes});
    report(as_json, json, text);
    Ok(())
}

pub async fn df(volume: &Volume, as_json: bool) -> Result<()> {
    let spinner = late_spinner("adding up");
    volume.collect().await?;
    let space = volume.space().await?;
    spinner.finish_and_clear();
    let user = volume.tree().user();
    let json = json!({
        "user": user,
        "used_bytes": space.used,
        "quota_bytes": space.quota,
        "available_bytes": space.available,
    });
    let size = |bytes: i64| HumanBytes(bytes as u64).to_string();
    let text = format!(
        "user {user}: used {}, quota {}, available {}",
        size(space.used),
        space.quota.map_or("none".into(), size),
        space.available.map_or("unknown".into(), size)
    );
    report(as_json, json, text);
    Ok(())
}

pub async fn check(client: &Client, as_json: bool) -> Result<()> {
    let problems = waiting("checking", dbfs::posix::check(client)).await?;
    for problem in &problems {
        match as_json {
            true => println!(
                "{}",
                json!({"user": problem.user, "path": problem.path, "problem": problem.text})
            ),
            false => println!(
                "user {}, {}: {}",
                escape::line(&problem.user),
                shown(&problem.path),
                problem.text
            ),
        }
    }
    if !problems.is_empty() {
        return Err(Failure::new(format!(
            "the check found {} problems",
            problems.len()
        )));
    }
    if !as_json {
        println!("no problems found");
    }
    Ok(())
}
