//! The node's trace: one file per node, or standard error.

use std::fs::File;
use std::sync::OnceLock;

use super::log_writer::LogWriter;
use crate::NodeConfig;
use kernel_base::error::{Error, Result};

static WRITER: OnceLock<LogWriter> = OnceLock::new();

/// Starts tracing as `config` says. A process that has a subscriber already keeps it.
pub fn start(config: &NodeConfig) -> Result<()> {
    let builder = tracing_subscriber::fmt()
        .with_env_filter(config.log_filter()?)
        .with_ansi(false)
        // A trace that cannot be written would be told on standard error, and a node whose standard error is closed panic.
        .log_internal_errors(false);
    let out: Box<dyn std::io::Write + Send> = match open_file(config)? {
        None => Box::new(std::io::stderr()),
        Some(file) => Box::new(file),
    };
    let writer =
        LogWriter::start(out, config.log_file.clone()).map_err(|e| unwritable(config, &e))?;
    if builder.with_writer(writer.clone()).try_init().is_ok() {
        WRITER.get_or_init(|| writer);
    }
    Ok(())
}

/// Waits briefly until the trace is written.
pub fn drain() {
    WRITER.get().inspect(|writer| writer.drain());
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
