//! Before a node stops for a restart, the installed program must show that it can take over.
//!
//! The running node calls `dbos node --check`, which may be another version. That prints the
//! settings by which the cluster knows the node, as JSON. Later versions may add fields.

use std::io::{Read, Seek};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use dbos_cluster::node_failure;
use dbos_operation::program;
use kernel_db::node::NodeConfig;
use kernel_db::{Error, Result};
use serde_json::{Value, json};

const TIMEOUT: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(10);
const OUTPUT_BYTES_MAX: u64 = 16 << 10;

/// `dbos node --check`.
pub fn check(path: &Path) -> dbos_operation::Result<()> {
    let checked = NodeConfig::load(path).and_then(|config| {
        kernel_db::node::check(&config)?;
        identity(&config)
    });
    println!("{}", checked.map_err(node_failure)?);
    Ok(())
}

/// The settings that must not change in a restart.
pub fn identity(config: &NodeConfig) -> Result<Value> {
    let own = config.own()?;
    Ok(json!({
        "node_id": own.id,
        "sql_address": own.sql,
        "peer_address": own.peer,
        "data_dir": config.data_dir.to_string_lossy(),
        "secure": config.is_secure(),
    }))
}

/// Fails unless the installed program accepts the file `config` and finds `identity` in it.
pub fn run(config: &Path, identity: &Value) -> Result<()> {
    let refused = |cause: String| {
        Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, cause)
            .hint("the node keeps running: correct this on its machine")
    };
    let program = program::path().map_err(|error| refused(error.to_string()))?;
    let shown = program.display();
    let (status, output) = run_check(program, config)
        .map_err(|error| refused(format!("cannot run {shown}: {error}")))?;
    if !status.success() {
        let said = output.lines().find(|line| !line.starts_with("hint: "));
        let said = said.unwrap_or_default().trim_start_matches("dbos: ");
        let cause = format!("{shown} failed its check ({status}) {said}");
        return Err(refused(cause.trim_end().to_owned()));
    }
    let mut reports = output.lines().flat_map(str::parse::<Value>);
    let found = reports.find(Value::is_object);
    let found = found.ok_or_else(|| refused(format!("{shown} is not a dbos program")))?;
    let mut settings = identity.as_object().into_iter().flatten();
    match settings.find(|(name, value)| found[name.as_str()] != **value) {
        None => Ok(()),
        Some((name, value)) => Err(refused(format!(
            "{} changes {name} from {value} to {}",
            config.display(),
            found[name.as_str()]
        ))),
    }
}

/// Returns the exit status, and the start of standard output and standard error.
fn run_check(program: &Path, config: &Path) -> std::io::Result<(ExitStatus, String)> {
    // Unlike a pipe, a file needs no reader while the program runs. This one needs no disk either.
    let flags = rustix::fs::MemfdFlags::CLOEXEC;
    let mut output = std::fs::File::from(rustix::fs::memfd_create("dbos-check", flags)?);
    let mut child = Command::new(program)
        .args(["node", "--check", "--config"])
        .arg(config)
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output.try_clone()?)
        .spawn()?;
    let deadline = Instant::now() + TIMEOUT;
    let status = loop {
        if let Some(status) = child.try_wait()? {
            break status;
        }
        if Instant::now() > deadline {
            child.kill()?;
            child.wait()?;
            return Err(std::io::Error::other(format!(
                "no result within {TIMEOUT:?}"
            )));
        }
        std::thread::sleep(POLL);
    };
    let mut bytes = Vec::new();
    output.rewind()?;
    output.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok((status, String::from_utf8_lossy(&bytes).into_owned()))
}
