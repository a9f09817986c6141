//! Parses COPY, with its options in the current and in the old syntax.

use std::rc::Rc;

use kernel_base::error::{Error, Result};
use kernel_sql_types::errors::repeated_column;

use crate::words::{Words, end, quote, syntax};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Text,
    Csv,
    Binary,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Header {
    Absent,
    Present,
    /// The header must name the columns.
    Match,
}

/// The columns to which a FORCE option applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Forced {
    All,
    Named(Vec<String>),
}

impl Forced {
    pub fn contains(&self, column: &str) -> bool {
        match self {
            Self::All => true,
            Self::Named(names) => names.iter().any(|name| name == column),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    pub format: Format,
    pub delimiter: u8,
    pub null: String,
    pub header: Header,
    pub quote: u8,
    pub escape: u8,
    pub force_quote: Forced,
    pub force_not_null: Forced,
    pub force_null: Forced,
}

impl Options {
    /// Checks that the FORCE options name only columns that are copied.
    pub fn check_columns(&self, columns: &[&str]) -> Result<()> {
        let lists = [
            ("FORCE_QUOTE", &self.force_quote),
            ("FORCE_NOT_NULL", &self.force_not_null),
            ("FORCE_NULL", &self.force_null),
        ];
        for (option, list) in lists {
            let Forced::Named(names) = list else { continue };
            let is_copied = |name: &&String| columns.contains(&name.as_str());
            if let Some(name) = names.iter().find(|name| !is_copied(name)) {
                let message = format!("{option} column \"{name}\" not referenced by COPY");
                return Err(Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message));
            }
        }
        Ok(())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Copy {
    /// The query whose result is copied out, or whose columns are copied in.
    pub query: String,
    /// The parts of the table's name. COPY FROM always has one.
    pub table: Option<Vec<String>>,
    pub is_load: bool,
    pub options: Rc<Options>,
}

/// Parses what follows the word COPY.
pub(super) fn parse(words: &mut Words<'_>) -> Result<Copy> {
    let mut given = Given::default();
    if words.eat("BINARY") {
        given.add("format", Argument::Word("binary".into()))?;
    }
    let (query, table) = if words.peek() == Some("(") {
        (words.parenthesised()?.to_owned(), None)
    } else {
        let table = words.qualified_name()?;
        (select(&table, &words.column_list()?)?, Some(table))
    };
    let direction = words.next().ok_or_else(end)?;
    let is_load = match direction.to_ascii_uppercase().as_str() {
        "TO" => false,
        "FROM" if table.is_some() => true,
        _ => return Err(syntax(direction)),
    };
    if !words.eat("STDIN") && !words.eat("STDOUT") {
        words.eat("PROGRAM");
        words.string()?;
        return Err(
            Error::unsupported("COPY with a file or program of the server")
                .hint("use STDIN or STDOUT, or \\copy in psql"),
        );
    }
    words.eat("WITH");
    match words.eat("(") {
        true => given.list(words)?,
        false => given.old_syntax(words)?,
    }
    if words.eat("WHERE") {
        return Err(Error::unsupported("COPY with WHERE"));
    }
    let options = Rc::new(given.options(is_load)?);
    Ok(Copy {
        query,
        table,
        is_load,
        options,
    })
}

/// The alias of the table in a query that only describes the columns of COPY FROM. A role that may
/// insert them can plan that query, but not run it.
pub const TARGET_ALIAS: &str = "*copy target*";

/// The query for these columns of a table, or for all.
pub fn select(table: &[String], columns: &[String]) -> Result<String> {
    let mut seen = std::collections::HashSet::new();
    if let Some(name) = columns.iter().find(|name| !seen.insert(*name)) {
        return Err(repeated_column(name));
    }
    let list = match columns {
        [] => "*".to_owned(),
        columns => quote(columns, ", "),
    };
    Ok(format!("SELECT {list} FROM {}", quote(table, ".")))
}

enum Argument {
    None,
    Word(String),
    Columns(Forced),
}

/// The options as the statement gives them.
#[derive(Default)]
struct Given(Vec<(String, Argument)>);

impl Given {
    fn add(&mut self, name: &str, argument: Argument) -> Result<()> {
        if self.0.iter().any(|(given, _)| given == name) {
            return Err(Error::syntax("conflicting or redundant options"));
        }
        const KNOWN: &str = "format freeze delimiter null header quote escape encoding \
            force_quote force_not_null force_null";
        if !KNOWN.split_whitespace().any(|known| known == name) {
            let message = format!("option \"{name}\" not recognized");
            return Err(Error::syntax(message));
        }
        self.0.push((name.to_owned(), argument));
        Ok(())
    }

    /// `name [value], ...)`
    fn list(&mut self, words: &mut Words<'_>) -> Result<()> {
        loop {
            let name = words.identifier()?;
            let argument = match words.peek().ok_or_else(end)? {
                "," | ")" => Argument::None,
                "(" => Argument::Columns(Forced::Named(words.column_list()?)),
                _ if words.eat("*") => Argument::Columns(Forced::All),
                _ => Argument::Word(words.word_or_string()?),
            };
            self.add(&name, argument)?;
            if !words.eat(",") {
                return words.expect(")");
            }
        }
    }

    /// The syntax without parentheses, which psycopg2 and many scripts use.
    fn old_syntax(&mut self, words: &mut Words<'_>) -> Result<()> {
        while words
            .peek()
            .is_some_and(|w| !w.eq_ignore_ascii_case("WHERE"))
        {
            let word = words.identifier()?;
            match word.as_str() {
                "binary" | "csv" => self.add("format", Argument::Word(word))?,
                "header" | "freeze" => self.add(&word, Argument::None)?,
                "delimiter" | "null" | "quote" | "escape" | "encoding" => {
                    words.eat("AS");
                    self.add(&word, Argument::Word(words.string()?))?;
                }
                "force" => {
                    let name = if words.eat("QUOTE") {
                        "force_quote"
                    } else if words.eat("NOT") {
                        words.expect("NULL").map(|()| "force_not_null")?
                    } else {
                        words.expect("NULL").map(|()| "force_null")?
                    };
                    let columns = match words.eat("*") {
                        true => Forced::All,
                        false => Forced::Named(words.identifiers()?),
                    };
                    self.add(name, Argument::Columns(columns))?;
                }
                _ => return Err(syntax(&word)),
            }
        }
        Ok(())
    }

    fn get(&self, name: &str) -> Option<&Argument> {
        let found = self.0.iter().find(|(given, _)| given == name);
        found.map(|(_, argument)| argument)
    }

    fn word(&self, name: &str) -> Result<Option<&str>> {
        match self.get(name) {
            None => Ok(None),
            Some(Argument::Word(word)) => Ok(Some(word)),
            Some(_) => Err(Error::syntax(format!("{name} requires a parameter"))),
        }
    }

    fn byte(&self, name: &str, default: u8) -> Result<u8> {
        match self.word(name)?.map(str::as_bytes) {
            None => Ok(default),
            Some([byte]) => Ok(*byte),
            Some(_) => {
                let message = format!("COPY {name} must be a single one-byte character");
                Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message))
            }
        }
    }

    fn columns(&self, name: &str) -> Result<Forced> {
        match self.get(name) {
            None => Ok(Forced::Named(Vec::new())),
            Some(Argument::Columns(columns)) => Ok(columns.clone()),
            Some(_) => {
                let message =
                    format!("argument to option \"{name}\" must be a list of column names");
                Err(Error::invalid_parameter(message))
            }
        }
    }

    fn header(&self) -> Result<Header> {
        let word = match self.get("header") {
            None => "off".to_owned(),
            Some(Argument::None) => "on".to_owned(),
            Some(_) => self.word("header")?.unwrap_or_default().to_lowercase(),
        };
        match word.as_str() {
            "true" | "on" | "1" => Ok(Header::Present),
            "false" | "off" | "0" => Ok(Header::Absent),
            "match" => Ok(Header::Match),
            _ => {
                let message = "header requires a Boolean value or \"match\"";
                Err(Error::syntax(message))
            }
        }
    }

    fn options(&self, is_load: bool) -> Result<Options> {
        let format = match self.word("format")? {
            None | Some("text") => Format::Text,
            Some("csv") => Format::Csv,
            Some("binary") => Format::Binary,
            Some(other) => {
                let message = format!("COPY format \"{other}\" not recognized");
                return Err(Error::invalid_parameter(message));
            }
        };
        let is_csv = format == Format::Csv;
        let quote = self.byte("quote", b'"')?;
        let null = self.word("null")?;
        let options = Options {
            format,
            delimiter: self.byte("delimiter", if is_csv { b',' } else { b'\t' })?,
            null: null.unwrap_or(if is_csv { "" } else { "\\N" }).to_owned(),
            header: self.header()?,
            quote,
            escape: self.byte("escape", quote)?,
            force_quote: self.columns("force_quote")?,
            force_not_null: self.columns("force_not_null")?,
            force_null: self.columns("force_null")?,
        };
        self.check_applicable(&options, is_load)?;
        check_characters(&options)?;
        Ok(options)
    }

    /// Refuses options that do not apply to the format or the direction.
    fn check_applicable(&self, options: &Options, is_load: bool) -> Result<()> {
        let refused = |message: String| Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        let is_binary = options.format == Format::Binary;
        for (name, _) in &self.0 {
            let shown = name.replace('_', " ");
            match name.as_str() {
                "delimiter" | "null" if is_binary => {
                    let message = format!("cannot specify {} in BINARY mode", name.to_uppercase());
                    return Err(Error::syntax(message));
                }
                "header" if is_binary && options.header != Header::Absent => {
                    return refused("cannot specify HEADER in BINARY mode".into());
                }
                "header" if !is_load && options.header == Header::Match => {
                    return refused("cannot use \"match\" with HEADER in COPY TO".into());
                }
                "quote" | "escape" | "force_quote" | "force_not_null" | "force_null"
                    if options.format != Format::Csv =>
                {
                    return refused(format!("COPY {shown} available only in CSV mode"));
                }
                "force_quote" if is_load => {
                    return refused(format!("COPY {shown} only available using COPY TO"));
                }
                "force_not_null" | "force_null" if !is_load => {
                    return refused(format!("COPY {shown} only available using COPY FROM"));
                }
                _ => {}
            }
        }
        let encoding = self.word("encoding")?.unwrap_or("utf8");
        match encoding.to_lowercase().replace(['-', '_'], "").as_str() {
            "utf8" | "unicode" => Ok(()),
            _ => Err(
                Error::unsupported(format!("COPY in the encoding {encoding}"))
                    .hint("convert the data to UTF-8, for example with iconv"),
            ),
        }
    }
}

/// Refuses delimiters, quotes and NULL markers that would make the data ambiguous.
fn check_characters(options: &Options) -> Result<()> {
    let (delimiter, null) = (options.delimiter, options.null.as_bytes());
    let is_csv = options.format == Format::Csv;
    let is_escape = matches!(delimiter, b'\\' | b'.' | b'a'..=b'z' | b'0'..=b'9');
    let (sqlstate, message) = if matches!(delimiter, b'\r' | b'\n') {
        (
            sqlstate::INVALID_PARAMETER_VALUE,
            "delimiter cannot be newline or carriage return".into(),
        )
    } else if options.null.contains(['\r', '\n']) {
        let message = "null representation cannot use newline or carriage return";
        (sqlstate::INVALID_PARAMETER_VALUE, message.into())
    } else if !is_csv && is_escape {
        let message = format!("delimiter cannot be \"{}\"", char::from(delimiter));
        (sqlstate::INVALID_PARAMETER_VALUE, message)
    } else if is_csv && delimiter == options.quote {
        (
            sqlstate::INVALID_PARAMETER_VALUE,
            "delimiter and quote must be different".into(),
        )
    } else if null.contains(&delimiter) {
        let message = "delimiter must not appear in the NULL specification";
        (sqlstate::FEATURE_NOT_SUPPORTED, message.into())
    } else if is_csv && null.contains(&options.quote) {
        let message = "quote character must not appear in the NULL specification";
        (sqlstate::FEATURE_NOT_SUPPORTED, message.into())
    } else {
        return Ok(());
    };
    Err(Error::new(sqlstate, format!("COPY {message}")))
}
