//! Environment variables that locate the local clusters, or change the defaults of a new one.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;

use dbos_operation::{Failure, Result};
use kernel_api::NodeConfig;

pub const TICK_VARIABLE: &str = "DBOS_TICK_MS";
/// Stands in for `XDG_DATA_HOME`, which some tools remove before they call another program.
pub const DATA_HOME_VARIABLE: &str = "DBOS_DATA_HOME";

/// `$XDG_DATA_HOME`, or `$DBOS_DATA_HOME`, or `~/.local/share`.
pub fn data_home() -> Result<PathBuf> {
    let folder = |name: &str| {
        let set = std::env::var_os(name).filter(|value| !value.is_empty());
        set.map(PathBuf::from)
    };
    let data = folder("XDG_DATA_HOME")
        .or_else(|| folder(DATA_HOME_VARIABLE))
        .or_else(|| Some(folder("HOME")?.join(".local/share")));
    let data = data.ok_or_else(|| {
        Failure::new("neither XDG_DATA_HOME nor HOME is set")
            .hint("set one of them to a folder that you may write to")
    })?;
    // What is written down about a cluster must be found from any folder.
    Ok(std::path::absolute(data)?)
}

/// The folder of the local clusters.
pub fn home() -> Result<PathBuf> {
    Ok(data_home()?.join("dbos"))
}

/// `DBOS_FIRST_PORT`: where the search for free ports begins when `--port` is absent.
pub fn first_port() -> Result<Option<u16>> {
    number("DBOS_FIRST_PORT", 1024..=65_000)
}

/// Applies `DBOS_LOG_PREFILL_BYTES` and `DBOS_TICK_MS` to the configuration of a new node.
pub fn apply(mut config: NodeConfig) -> Result<NodeConfig> {
    if let Some(bytes) = number("DBOS_LOG_PREFILL_BYTES", 0..=1 << 30)? {
        config.log_prefill_bytes = bytes;
    }
    if let Some(tick_ms) = number(TICK_VARIABLE, 5..=10_000)? {
        config.tick_ms = tick_ms;
    }
    Ok(config)
}

/// `None` if the variable is unset or empty.
fn number<T>(name: &str, range: RangeInclusive<T>) -> Result<Option<T>>
where
    T: FromStr + PartialOrd + Display,
{
    let Some(value) = std::env::var_os(name).filter(|value| !value.is_empty()) else {
        return Ok(None);
    };
    match value.to_str().and_then(|text| text.parse().ok()) {
        Some(number) if range.contains(&number) => Ok(Some(number)),
        _ => Err(Failure::usage(format!(
            "{name} is {value:?}: use a number from {} to {}, or unset it",
            range.start(),
            range.end()
        ))),
    }
}
