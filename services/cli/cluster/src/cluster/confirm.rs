//! Confirmation of `cluster destroy`, from a terminal, a pipe or a file.
//!
//! Scripts that supply no input are not asked. Their standard input may be a pipe that stays open
//! and empty, as under ssh, so the wait for an answer is bounded.

use std::fs::File;
use std::io::{IsTerminal, Read};
use std::os::fd::AsFd;
use std::sync::mpsc;
use std::time::Duration;

use cli_console::exit::tell;
use cli_console::output::confirmed;
use dbos_operation::{Failure, Result};

/// How long an open but silent standard input is given to answer. `--help` states this value.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
const ANSWER_BYTES_MAX: usize = 64;

/// The answers to the questions of one command, one line each.
#[derive(Default)]
pub struct Confirmation {
    /// `--yes` was given.
    assume_yes: bool,
    input_ended: bool,
    /// An earlier answer was not yes, so the end of the input no longer means consent.
    declined: bool,
}

impl Confirmation {
    pub fn new(assume_yes: bool) -> Self {
        Self {
            assume_yes,
            ..Self::default()
        }
    }

    /// Fails on piped input that is neither yes nor no: it was probably meant for another reader.
    pub fn ask(&mut self, question: &str) -> Result<bool> {
        if self.assume_yes {
            return Ok(true);
        }
        if std::io::stdin().is_terminal() {
            return confirmed(question);
        }
        let line = match self.input_ended {
            true => None,
            false => read_line(question)?,
        };
        let Some(line) = line else {
            self.input_ended = true;
            return Ok(!self.declined);
        };
        let answer = line.trim_start_matches('\u{feff}').trim().to_lowercase();
        let yes = matches!(answer.as_str(), "y" | "yes");
        self.declined |= !yes;
        if yes || matches!(answer.as_str(), "" | "n" | "no") {
            return Ok(yes);
        }
        Err(Failure::usage(format!(
            "{question} The answer on standard input is neither yes nor no, so it is kept"
        ))
        .hint("pass --yes to destroy a cluster without reading standard input"))
    }
}

/// Reads one line of standard input, and nothing beyond it. `None` if there is no input.
fn read_line(question: &str) -> Result<Option<String>> {
    let mut input = File::from(std::io::stdin().as_fd().try_clone_to_owned()?);
    let (sender, bytes) = mpsc::channel();
    std::thread::spawn(move || {
        let mut byte = [0];
        for _ in 0..ANSWER_BYTES_MAX {
            let passed_on = input.read_exact(&mut byte).is_ok() && sender.send(byte[0]).is_ok();
            if !passed_on || byte[0] == b'\n' {
                return;
            }
        }
    });
    let notice_after = Duration::from_secs(1);
    let first = match bytes.recv_timeout(notice_after) {
        Err(mpsc::RecvTimeoutError::Timeout) => {
            tell(format!(
                "{question} Going ahead unless standard input answers within {ANSWER_TIMEOUT:?}"
            ));
            bytes.recv_timeout(ANSWER_TIMEOUT)
        }
        first => first,
    };
    let Ok(first) = first else {
        return Ok(None);
    };
    let mut line = vec![first];
    line.extend(std::iter::from_fn(|| {
        bytes.recv_timeout(ANSWER_TIMEOUT).ok()
    }));
    Ok(Some(String::from_utf8_lossy(&line).into_owned()))
}
