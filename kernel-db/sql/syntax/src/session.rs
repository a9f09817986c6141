//! Statements about the connection itself, which never reach a partition: SET, SHOW, RESET, DISCARD,
//! DEALLOCATE, LISTEN, UNLISTEN, and those of [`crate::transaction`].

use crate::transaction::{self, Modes, TransactionCommand};
use crate::words::{Words, end, string_value, syntax};
use kernel_base::error::Result;

/// A statement about the connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// `None`: DEFAULT. `local`: until the transaction's end.
    Set {
        name: String,
        value: Option<String>,
        local: bool,
    },
    Show {
        name: String,
    },
    ShowAll,
    Reset {
        name: String,
    },
    ResetAll,
    DiscardAll,
    DiscardTemp,
    DiscardSequences,
    Listen {
        channel: String,
    },
    /// `None`: all.
    Unlisten {
        channel: Option<String>,
    },
    /// DISCARD of something this server does not keep.
    DiscardNothing {
        tag: &'static str,
    },
    /// `None`: all.
    Deallocate {
        name: Option<String>,
    },
    /// SET SESSION CHARACTERISTICS: of later transaction blocks.
    Characteristics(Modes),
    Transaction(TransactionCommand),
}

impl Command {
    pub fn tag(&self) -> &'static str {
        match self {
            Command::Set { .. } | Command::Characteristics(_) => "SET",
            Command::Show { .. } | Command::ShowAll => "SHOW",
            Command::Reset { .. } | Command::ResetAll => "RESET",
            Command::DiscardAll => "DISCARD ALL",
            Command::DiscardTemp => "DISCARD TEMP",
            Command::DiscardSequences => "DISCARD SEQUENCES",
            Command::Listen { .. } => "LISTEN",
            Command::Unlisten { .. } => "UNLISTEN",
            Command::DiscardNothing { tag } => tag,
            Command::Deallocate { name: Some(_) } => "DEALLOCATE",
            Command::Deallocate { name: None } => "DEALLOCATE ALL",
            Command::Transaction(command) => command.tag(),
        }
    }
}

/// The command that begins with the upper-case word `first`, if it is one of these.
pub(crate) fn parse(first: &str, words: &mut Words<'_>) -> Result<Option<Command>> {
    Ok(Some(match first {
        "SET" if words.eat("CONSTRAINTS") => return Ok(None),
        "SET" => set(words)?,
        "SHOW" => show(words)?,
        "RESET" => reset(words)?,
        "DISCARD" => discard(words)?,
        "DEALLOCATE" => deallocate(words)?,
        "LISTEN" => Command::Listen {
            channel: words.identifier()?,
        },
        "UNLISTEN" if words.eat("*") => Command::Unlisten { channel: None },
        "UNLISTEN" => Command::Unlisten {
            channel: Some(words.identifier()?),
        },
        _ => return Ok(transaction::parse(first, words)?.map(Command::Transaction)),
    }))
}

fn set(words: &mut Words<'_>) -> Result<Command> {
    let mut name = words.name()?;
    let local = name == "local";
    if name == "session" || local {
        name = words.name()?;
        if name == "session" {
            words.expect("AUTHORIZATION")?;
            name = "authorization".to_owned();
        }
        if name == "characteristics" && !local {
            words.expect("AS")?;
            words.expect("TRANSACTION")?;
            let next = words.upper();
            return transaction::modes(words, next).map(Command::Characteristics);
        }
    }
    match name.as_str() {
        "time" => {
            words.expect("ZONE")?;
            name = "timezone".to_owned();
            if words.eat("INTERVAL") {
                let value = Some(format!("INTERVAL {}", words.next().ok_or_else(end)?));
                if words.eat("HOUR") && words.eat("TO") {
                    words.expect("MINUTE")?;
                }
                return Ok(Command::Set { name, value, local });
            }
        }
        "names" => name = "client_encoding".to_owned(),
        "transaction" => {
            let next = words.upper();
            let modes = transaction::modes(words, next)?;
            return Ok(Command::Transaction(TransactionCommand::SetTransaction(
                modes,
            )));
        }
        "authorization" | "role" => {
            let _ = name == "role" && (words.eat("=") || words.eat("TO"));
            let value = match words.next().ok_or_else(end)? {
                word if word.eq_ignore_ascii_case("DEFAULT") => None,
                word if word.starts_with(['\'', '"']) => Some(unquoted(word)),
                word => Some(word.to_lowercase()),
            };
            let name = name.replace("authorization", "session_authorization");
            return Ok(Command::Set { name, value, local });
        }
        "schema" => name = "search_path".to_owned(),
        _ => match words.next() {
            Some("=") => {}
            Some(word) if word.eq_ignore_ascii_case("TO") => {}
            Some(word) => return Err(syntax(word)),
            None => return Err(end()),
        },
    }
    let value = match name.as_str() {
        "search_path" => words.search_path()?,
        _ => words.value()?,
    };
    Ok(Command::Set { name, value, local })
}

fn show(words: &mut Words<'_>) -> Result<Command> {
    let name = match words.name()?.as_str() {
        "all" => return Ok(Command::ShowAll),
        "transaction" => {
            words.expect("ISOLATION")?;
            words.expect("LEVEL")?;
            "transaction_isolation".to_owned()
        }
        first => setting_name(first, words)?,
    };
    Ok(Command::Show { name })
}

fn reset(words: &mut Words<'_>) -> Result<Command> {
    match words.name()?.as_str() {
        "all" => Ok(Command::ResetAll),
        first => setting_name(first, words).map(|name| Command::Reset { name }),
    }
}

/// The name of a setting after SHOW or RESET. Two names are spelled as two words.
fn setting_name(first: &str, words: &mut Words<'_>) -> Result<String> {
    let name = match first {
        "time" => {
            words.expect("ZONE")?;
            "timezone"
        }
        "session" => {
            words.expect("AUTHORIZATION")?;
            "session_authorization"
        }
        name => name,
    };
    Ok(name.to_owned())
}

fn discard(words: &mut Words<'_>) -> Result<Command> {
    let what = words.name()?;
    Ok(match what.as_str() {
        "all" => Command::DiscardAll,
        "plans" => Command::DiscardNothing {
            tag: "DISCARD PLANS",
        },
        "sequences" => Command::DiscardSequences,
        "temp" | "temporary" => Command::DiscardTemp,
        other => return Err(syntax(other)),
    })
}

fn deallocate(words: &mut Words<'_>) -> Result<Command> {
    let mut name = words.name()?;
    if name == "prepare" {
        name = words.name()?;
    }
    Ok(Command::Deallocate {
        name: (name != "all").then_some(name),
    })
}

impl Words<'_> {
    /// The value of SET search_path: names and strings, each one schema; `None` for DEFAULT.
    fn search_path(&mut self) -> Result<Option<String>> {
        let mut names = Vec::new();
        loop {
            let word = self.next().ok_or_else(end)?;
            names.push(match word.starts_with(['\'', '"']) {
                true => unquoted(word),
                false if word.eq_ignore_ascii_case("DEFAULT") => return Ok(None),
                false if word.starts_with(['$', ',']) => return Err(syntax(word)),
                false => word.to_lowercase(),
            });
            match self.next() {
                Some(",") => {}
                Some(word) => return Err(syntax(word)),
                None => {
                    return Ok(Some(kernel_sql_types::settings::joined(
                        "search_path",
                        &names,
                    )));
                }
            }
        }
    }

    /// The value of SET: words, numbers and strings, separated by commas; `None` for DEFAULT.
    fn value(&mut self) -> Result<Option<String>> {
        let first = self.next().ok_or_else(end)?;
        if first.eq_ignore_ascii_case("DEFAULT") {
            return Ok(None);
        }
        let mut value = unquoted(first);
        let mut glue = first == "-" || first == "+";
        while let Some(word) = self.next() {
            if word == "," {
                value.push_str(", ");
                value.push_str(&unquoted(self.next().ok_or_else(end)?));
            } else if glue || word == "." || value.ends_with('.') {
                value.push_str(word);
                glue = false;
            } else {
                return Err(syntax(word));
            }
        }
        Ok(Some(value))
    }
}

fn unquoted(word: &str) -> String {
    if let Some(inner) = word.strip_prefix('"').and_then(|w| w.strip_suffix('"')) {
        return inner.replace("\"\"", "\"");
    }
    match word.strip_prefix('\'').and_then(|w| w.strip_suffix('\'')) {
        Some(inner) => inner.replace("''", "'"),
        None => string_value(word).unwrap_or_else(|| word.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Statement;
    use crate::transaction::Isolation;

    fn parse(text: &str) -> Result<Option<Command>> {
        Ok(match crate::parse(text)? {
            Statement::Session(command) => Some(command),
            _ => None,
        })
    }

    fn set_to(name: &str, value: &str) -> Option<Command> {
        Some(Command::Set {
            name: name.into(),
            value: Some(value.into()),
            local: false,
        })
    }

    #[test]
    fn the_forms_drivers_send_are_understood() {
        assert_eq!(
            parse("SET extra_float_digits = 3").unwrap(),
            set_to("extra_float_digits", "3")
        );
        assert_eq!(
            parse("set session DateStyle to 'ISO', MDY;").unwrap(),
            set_to("datestyle", "ISO, MDY")
        );
        assert_eq!(
            parse("/* x */ SET TIME ZONE 'UTC'").unwrap(),
            set_to("timezone", "UTC")
        );
        assert_eq!(
            parse("SET NAMES 'utf8'").unwrap(),
            set_to("client_encoding", "utf8")
        );
        assert_eq!(
            parse("SET dbos.request TO 42").unwrap(),
            set_to("dbos.request", "42")
        );
        assert_eq!(parse("SET x = -1").unwrap(), set_to("x", "-1"));
        assert_eq!(
            parse("SET x TO DEFAULT").unwrap(),
            Some(Command::Set {
                name: "x".into(),
                value: None,
                local: false,
            })
        );
        assert_eq!(
            parse("SET LOCAL TIME ZONE DEFAULT").unwrap(),
            Some(Command::Set {
                name: "timezone".into(),
                value: None,
                local: true,
            })
        );
        let isolation = Command::Show {
            name: "transaction_isolation".into(),
        };
        assert_eq!(
            parse("SHOW TRANSACTION ISOLATION LEVEL").unwrap(),
            Some(isolation)
        );
        assert_eq!(
            parse("SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL READ COMMITTED")
                .unwrap(),
            Some(Command::Characteristics(Modes {
                isolation: Some(Isolation::ReadCommitted),
                ..Modes::default()
            }))
        );
        assert_eq!(
            parse("deallocate \"S_1\"").unwrap(),
            Some(Command::Deallocate {
                name: Some("S_1".into())
            })
        );
        assert_eq!(
            parse("DEALLOCATE ALL").unwrap(),
            Some(Command::Deallocate { name: None })
        );
        assert_eq!(parse("DISCARD ALL").unwrap(), Some(Command::DiscardAll));
        assert_eq!(parse("select 1").unwrap(), None);
        assert_eq!(parse("prepare x as select 1").unwrap(), None);
        assert_eq!(parse(" -- nothing").unwrap(), None);
    }

    #[test]
    fn pools_of_connections_may_unlisten() {
        let unlisten = parse("UNLISTEN *").unwrap();
        assert_eq!(unlisten, Some(Command::Unlisten { channel: None }));
        assert_eq!(parse("UNLISTEN").unwrap_err().sqlstate(), "42601");
    }

    #[test]
    fn what_is_not_there_is_refused_with_a_hint() {
        for sql in ["PREPARE TRANSACTION 'x'", "COMMIT PREPARED 'x'"] {
            let error = parse(sql).unwrap_err();
            assert_eq!(error.sqlstate(), "0A000", "{sql}");
            assert!(error.get_hint().is_some(), "{sql}");
        }
    }

    #[test]
    fn blocks_in_all_spellings() {
        let begin = |isolation, read_only, tag| {
            let modes = Modes {
                isolation,
                read_only,
                deferrable: None,
            };
            TransactionCommand::Begin { modes, tag }
        };
        let serializable = Some(Isolation::Serializable);
        for (sql, command) in [
            ("begin", begin(None, None, "BEGIN")),
            ("BEGIN WORK;", begin(None, None, "BEGIN")),
            (
                "begin isolation level serializable, read only",
                begin(serializable, Some(true), "BEGIN"),
            ),
            (
                "START TRANSACTION READ WRITE ISOLATION LEVEL READ UNCOMMITTED",
                begin(
                    Some(Isolation::ReadUncommitted),
                    Some(false),
                    "START TRANSACTION",
                ),
            ),
            ("END", TransactionCommand::Commit { chain: false }),
            (
                "commit and chain",
                TransactionCommand::Commit { chain: true },
            ),
            (
                "commit and no chain",
                TransactionCommand::Commit { chain: false },
            ),
            (
                "ABORT TRANSACTION",
                TransactionCommand::Rollback { chain: false },
            ),
            (
                "rollback to savepoint a",
                TransactionCommand::RollbackTo("a".into()),
            ),
            (
                "ROLLBACK WORK TO B",
                TransactionCommand::RollbackTo("b".into()),
            ),
            ("savepoint \"A\"", TransactionCommand::Savepoint("A".into())),
            (
                "release savepoint",
                TransactionCommand::Release("savepoint".into()),
            ),
            (
                "release savepoint x",
                TransactionCommand::Release("x".into()),
            ),
        ] {
            assert_eq!(
                parse(sql).unwrap(),
                Some(Command::Transaction(command)),
                "{sql}"
            );
        }
    }

    #[test]
    fn malformed_commands_are_syntax_errors() {
        for sql in [
            "SET",
            "SET x",
            "SET x =",
            "SHOW",
            "SHOW a b",
            "SET x = 1 2",
            "DISCARD x",
            "RESET 'a'",
            "begin nonsense",
            "start",
            "commit and",
            "begin isolation level x",
            "end end",
        ] {
            assert_eq!(parse(sql).unwrap_err().sqlstate(), "42601", "{sql}");
        }
    }
}
