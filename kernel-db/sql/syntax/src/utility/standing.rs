//! WATCH, AWAIT and UNWATCH: the statements of standing calls.

use crate::words::{Words, end, syntax};
use kernel_base::error::{Error, Result};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    Watch(Watch),
    Await(String),
    AwaitAll,
    /// `None` ends all standing calls of the connection.
    Unwatch(Option<String>),
}

/// `WATCH name [ ( option, ... ) ] AS statement`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Watch {
    pub name: String,
    pub session: Option<String>,
    pub request: Option<u64>,
    pub credits: u64,
    pub finishes: bool,
    pub at_most_once: bool,
    pub is_pushed: bool,
    pub statement: String,
    /// Characters of the command before the statement.
    pub offset: u32,
}

impl Standing {
    /// `first` is the statement's first word in upper case.
    pub(super) fn parse(first: &str, words: &mut Words<'_>) -> Result<Self> {
        Ok(match first {
            "WATCH" => Self::Watch(Watch::parse(words)?),
            "AWAIT" if words.eat("ALL") => Self::AwaitAll,
            "AWAIT" => Self::Await(words.identifier()?),
            _ if words.eat("ALL") => Self::Unwatch(None),
            _ => Self::Unwatch(Some(words.identifier()?)),
        })
    }
}

impl Watch {
    fn parse(words: &mut Words<'_>) -> Result<Self> {
        if let Some(all) = words.peek().filter(|word| word.eq_ignore_ascii_case("ALL")) {
            return Err(syntax(all));
        }
        let mut watch = Self {
            name: words.identifier()?,
            ..Self::default()
        };
        if words.eat("(") {
            watch.parse_option(words)?;
            while words.eat(",") {
                watch.parse_option(words)?;
            }
            words.expect(")")?;
        }
        words.expect("AS")?;
        let first = words.peek().ok_or_else(end)?;
        let starts = "SELECT VALUES TABLE WITH INSERT UPDATE DELETE MERGE CALL (";
        if !starts.split(' ').any(|w| first.eq_ignore_ascii_case(w)) {
            return Err(syntax(first));
        }
        // I11: a request has the same fingerprint whether it is watched or sent on its own.
        let (text, offset) = words.rest()?;
        let blanks = text.chars().take_while(|c| c.is_whitespace()).count();
        (watch.statement, watch.offset) = (text.trim().to_owned(), offset + blanks as u32);
        Ok(watch)
    }

    fn parse_option(&mut self, words: &mut Words<'_>) -> Result<()> {
        match words.identifier()?.as_str() {
            "session" => self.session = Some(words.string()?),
            "request" => self.request = Some(number(words)?),
            "credits" => self.credits = number(words)?,
            "finish" => self.finishes = true,
            "push" => self.is_pushed = true,
            "at" => {
                words.expect("MOST")?;
                words.expect("ONCE")?;
                self.at_most_once = true;
            }
            other => {
                return Err(Error::syntax(format!("option \"{other}\" not recognized"))
                    .hint("WATCH takes CREDITS, SESSION, REQUEST, FINISH, AT MOST ONCE and PUSH"));
            }
        }
        Ok(())
    }
}

/// A number that fits an int8 and is not negative.
fn number(words: &mut Words<'_>) -> Result<u64> {
    let word = words.next().ok_or_else(end)?;
    let number = word.parse::<i64>().map_err(|_| syntax(word))?;
    Ok(number.unsigned_abs())
}
