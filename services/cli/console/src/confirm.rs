//! The consent to a command that destroys data or goes back in time.
//!
//! Only `--yes`, or a yes typed at a terminal, is consent. Silence and the end of the input are not.

use std::io::IsTerminal;

use dbos_cluster::Target;
use dbos_operation::{Failure, Result};
use dbos_text::escape;

/// Fails if nobody could answer [`confirm`]. A command calls this before a costly preview.
pub fn require_terminal(target: &Target, action: &str) -> Result<()> {
    if std::io::stdin().is_terminal() {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "{target}: this would {action}; pass --yes to confirm"
    )))
}

/// Asks whether to do `action`, such as "delete all rows", and fails unless the answer is yes.
/// The question names the cluster. A command skips it under `--yes`.
pub fn confirm(target: &Target, action: &str) -> Result<()> {
    require_terminal(target, action)?;
    eprint!("{}? [y/N] ", escape::line(&format!("{target}: {action}")));
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    if matches!(answer.trim().to_lowercase().as_str(), "y" | "yes") {
        return Ok(());
    }
    Err(Failure::new(format!("{target}: nothing was changed")))
}
