//! The flags that choose what the merge of an atomic command compares.

use clap::{Args, ValueEnum};
use scheduler::jobs::spec::IsolationLevel;

#[derive(Args, Clone, Debug, Default)]
pub struct IsolationArgs {
    /// What must be unchanged on the trunk when an atomic command commits [default: serializable;
    /// for a review, snapshot]
    #[arg(long, value_name = "LEVEL")]
    isolation: Option<Level>,
    /// The same as --isolation serializable
    #[arg(long, conflicts_with = "isolation")]
    serializable: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Level {
    /// Everything that it has read or written
    Serializable,
    /// Only what it has written, unless it has taken a lock
    Snapshot,
}

impl IsolationArgs {
    /// None without these flags.
    pub fn level(&self) -> Option<IsolationLevel> {
        match self.isolation {
            Some(Level::Serializable) => Some(IsolationLevel::Serializable),
            Some(Level::Snapshot) => Some(IsolationLevel::Snapshot),
            None => self.serializable.then_some(IsolationLevel::Serializable),
        }
    }
}
