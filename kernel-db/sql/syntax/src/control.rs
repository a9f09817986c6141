//! Tells from its first words what a statement does to the transaction. Clients use it, because their
//! driver reports neither command tags nor the transaction status.

use crate::lexer;

/// What a statement does to the transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Begin,
    /// With `chain`, a new transaction starts at once.
    Commit {
        chain: bool,
    },
    Rollback {
        chain: bool,
    },
    RollbackToSavepoint,
    /// Neither starts nor ends a transaction.
    Other,
}

impl Kind {
    pub fn of(sql: &str) -> Self {
        let words = first_words(sql);
        let has = |word: &str| words.iter().any(|found| found == word);
        let chain = has("chain") && !has("no");
        match words.first().map_or("", String::as_str) {
            "begin" | "start" => Self::Begin,
            "rollback" if has("to") => Self::RollbackToSavepoint,
            "commit" | "end" => Self::Commit { chain },
            "rollback" | "abort" => Self::Rollback { chain },
            "prepare" if has("transaction") => Self::Commit { chain: false },
            _ => Self::Other,
        }
    }
}

/// In lower case unless they are quoted, and enough of them for COMMIT WORK AND NO CHAIN.
pub fn first_words(sql: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut at = 0;
    while at < sql.len() && words.len() < 5 {
        at = lexer::blank(sql, at).unwrap_or_else(|| {
            let end = lexer::token(sql, at);
            let word = &sql[at..end];
            words.push(match word.starts_with('"') {
                true => word.into(),
                false => word.to_ascii_lowercase(),
            });
            end
        });
    }
    words
}
