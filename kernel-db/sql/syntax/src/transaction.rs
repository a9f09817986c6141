//! The statements that begin, divide and end an explicit transaction.

use crate::words::{Words, end, syntax};
use kernel_base::error::{Error, Result};

/// Isolation of an explicit transaction, as PostgreSQL's levels promise at least.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Behaves as `ReadCommitted`.
    ReadUncommitted,
    /// Every statement sees what was committed before it began.
    ReadCommitted,
    /// Every statement sees what was committed before the first one.
    RepeatableRead,
    Serializable,
}

impl Isolation {
    /// From its SQL name, in any case.
    pub fn from_name(name: &str) -> Option<Self> {
        Some(match name.to_ascii_lowercase().as_str() {
            "serializable" => Self::Serializable,
            "repeatable read" => Self::RepeatableRead,
            "read committed" => Self::ReadCommitted,
            "read uncommitted" => Self::ReadUncommitted,
            _ => return None,
        })
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::ReadUncommitted => "read uncommitted",
            Self::ReadCommitted => "read committed",
            Self::RepeatableRead => "repeatable read",
            Self::Serializable => "serializable",
        }
    }
}

/// What BEGIN and SET TRANSACTION say; `None`: as it was.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Modes {
    pub isolation: Option<Isolation>,
    pub read_only: Option<bool>,
    pub deferrable: Option<bool>,
}

/// A statement about an explicit transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionCommand {
    Begin { modes: Modes, tag: &'static str },
    SetTransaction(Modes),
    Commit { chain: bool },
    Rollback { chain: bool },
    Savepoint(String),
    Release(String),
    RollbackTo(String),
}

impl TransactionCommand {
    pub fn tag(&self) -> &'static str {
        match self {
            Self::Begin { tag, .. } => tag,
            Self::SetTransaction(_) => "SET",
            Self::Commit { .. } => "COMMIT",
            Self::Rollback { .. } | Self::RollbackTo(_) => "ROLLBACK",
            Self::Savepoint(_) => "SAVEPOINT",
            Self::Release(_) => "RELEASE",
        }
    }

    /// True if it may run in a failed transaction.
    pub fn ends_failure(&self) -> bool {
        matches!(
            self,
            Self::Commit { .. } | Self::Rollback { .. } | Self::RollbackTo(_)
        )
    }
}

/// The command that begins with `first`, or `None` if it is of another kind.
pub(super) fn parse(first: &str, words: &mut Words<'_>) -> Result<Option<TransactionCommand>> {
    let command = match first {
        "BEGIN" => {
            let next = words.work();
            let modes = modes(words, next)?;
            TransactionCommand::Begin {
                modes,
                tag: "BEGIN",
            }
        }
        "START" => {
            words.expect("TRANSACTION")?;
            let next = words.upper();
            let modes = modes(words, next)?;
            TransactionCommand::Begin {
                modes,
                tag: "START TRANSACTION",
            }
        }
        "COMMIT" | "END" => {
            let next = words.work();
            if next.as_deref() == Some("PREPARED") {
                return Err(prepared());
            }
            let chain = chain(words, next)?;
            TransactionCommand::Commit { chain }
        }
        "ROLLBACK" | "ABORT" => {
            let next = words.work();
            match next.as_deref() {
                Some("PREPARED") => return Err(prepared()),
                Some("TO") => TransactionCommand::RollbackTo(words.savepoint()?),
                _ => TransactionCommand::Rollback {
                    chain: chain(words, next)?,
                },
            }
        }
        "SAVEPOINT" => TransactionCommand::Savepoint(words.name()?),
        "RELEASE" => TransactionCommand::Release(words.savepoint()?),
        "PREPARE" if words.eat("TRANSACTION") => return Err(prepared()),
        _ => return Ok(None),
    };
    Ok(Some(command))
}

fn prepared() -> Error {
    Error::unsupported("PREPARE TRANSACTION")
        .hint("COMMIT is atomic over all partitions; nothing else needs to be prepared")
}

/// `[AND [NO] CHAIN]`
fn chain(words: &mut Words<'_>, next: Option<String>) -> Result<bool> {
    match next.as_deref() {
        None => Ok(false),
        Some("AND") => match words.upper().as_deref() {
            Some("CHAIN") => Ok(true),
            Some("NO") => words.expect("CHAIN").map(|()| false),
            Some(word) => Err(syntax(word)),
            None => Err(end()),
        },
        Some(word) => Err(syntax(word)),
    }
}

/// Transaction modes, separated by commas or by nothing, beginning with `next`.
pub(super) fn modes(words: &mut Words<'_>, next: Option<String>) -> Result<Modes> {
    let mut modes = Modes::default();
    let mut next = next;
    while let Some(word) = next {
        match word.as_str() {
            "ISOLATION" => {
                words.expect("LEVEL")?;
                modes.isolation = Some(level(words)?);
            }
            "READ" => {
                modes.read_only = Some(match words.upper().as_deref() {
                    Some("ONLY") => true,
                    Some("WRITE") => false,
                    Some(word) => return Err(syntax(word)),
                    None => return Err(end()),
                });
            }
            "DEFERRABLE" => modes.deferrable = Some(true),
            "NOT" => {
                words.expect("DEFERRABLE")?;
                modes.deferrable = Some(false);
            }
            "SNAPSHOT" => return Err(Error::unsupported("SET TRANSACTION SNAPSHOT")),
            word => return Err(syntax(word)),
        }
        next = words.upper();
        if next.as_deref() == Some(",") {
            next = Some(words.upper().ok_or_else(end)?);
        }
    }
    Ok(modes)
}

fn level(words: &mut Words<'_>) -> Result<Isolation> {
    let first = words.upper().ok_or_else(end)?;
    if first == "SERIALIZABLE" {
        return Ok(Isolation::Serializable);
    }
    let second = words.upper().ok_or_else(end)?;
    Isolation::from_name(&format!("{first} {second}")).ok_or_else(|| syntax(&second))
}
