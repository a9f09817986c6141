//! The node's trace: one file per node, or standard error.
//!
//! Written without a thread in between, so that the last lines before a fatal error are there; the trace is quiet enough
//! on the hot path for that.

use std::fs::File;
use std::sync::Mutex;

use crate::NodeConfig;
use kernel_base::error::{Error, Result};

/// Starts tracing as `config` says. A process that has a subscriber already keeps it.
pub fn start(config: &NodeConfig) -> Result<()> {
    let builder = tracing_subscriber::fmt()
        .with_env_filter(config.log_filter()?)
        .with_ansi(false)
        // A trace that cannot be written would be told on standard error, and a node whose standard error is closed panic.
        .log_internal_errors(false);
    let started = match open_file(config)? {
        None => builder.with_writer(std::io::stderr).try_init(),
        Some(file) => builder.with_writer(Mutex::new(file)).try_init(),
    };
    if started.is_err() {
        tracing::debug!("tracing was started before");
    }
    Ok(())
}

/// `None` if the node logs to standard error.
pub fn open_file(config: &NodeConfig) -> Result<Option<File>> {
    if config.log_file.as_os_str().is_empty() {
        return Ok(None);
    }
    if let Some(parent) = config.log_file.parent() {
        std::fs::create_dir_all(parent).map_err(|e| unwritable(config, &e))?;
    }
    let mut options = File::options();
    let file = options.create(true).append(true).open(&config.log_file);
    file.map(Some).map_err(|e| unwritable(config, &e))
}

fn unwritable(config: &NodeConfig, error: &std::io::Error) -> Error {
    Error::new(
        sqlstate::IO_ERROR,
        format!("cannot write {}: {error}", config.log_file.display()),
    )
}
