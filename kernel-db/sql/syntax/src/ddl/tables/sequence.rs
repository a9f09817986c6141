//! The options of sequences and identity columns.

use sqlparser::tokenizer::Token;

use super::{Name, Read, Reader, SequenceOptions, invalid};
use kernel_base::error::Error;

fn once<T>(option: &mut Option<T>, value: T) -> Read<bool> {
    match option.replace(value) {
        None => Ok(true),
        Some(_) => invalid("conflicting or redundant options"),
    }
}

impl Reader<'_, '_> {
    pub(super) fn sequence_options(&mut self) -> Read<SequenceOptions> {
        let mut options = SequenceOptions::default();
        while self.sequence_option(&mut options)? {}
        Ok(options)
    }

    /// Reads one option into `options`. Returns false if none comes next.
    pub(super) fn sequence_option(&mut self, options: &mut SequenceOptions) -> Read<bool> {
        if self.take("as") {
            once(&mut options.data_type, self.parser.parse_data_type()?)
        } else if self.take("increment by") || self.take("increment") {
            once(&mut options.increment, self.integer()?)
        } else if self.take("minvalue") {
            once(&mut options.min, Some(self.integer()?))
        } else if self.take("no minvalue") {
            once(&mut options.min, None)
        } else if self.take("maxvalue") {
            once(&mut options.max, Some(self.integer()?))
        } else if self.take("no maxvalue") {
            once(&mut options.max, None)
        } else if self.take("start with") || self.take("start") {
            once(&mut options.start, self.integer()?)
        } else if self.take("restart") {
            let next = &self.parser.peek_token_ref().token;
            let has_value = matches!(next, Token::Number(..) | Token::Minus | Token::Plus);
            let value = (has_value || self.take("with")).then(|| self.integer());
            once(&mut options.restart, value.transpose()?)
        } else if self.take("cache") {
            once(&mut options.cache, self.integer()?)
        } else if let Some(cycle) = self.any(&[("cycle", true), ("no cycle", false)]) {
            once(&mut options.cycle, cycle)
        } else if self.take("owned by") {
            once(&mut options.owned_by, self.owning_column()?)
        } else if self.take("sequence name") {
            once(&mut options.name, self.name()?)
        } else {
            Ok(false)
        }
    }

    fn owning_column(&mut self) -> Read<Option<(Name, String)>> {
        let mut parts = vec![self.identifier()?];
        while self.parser.consume_token(&Token::Period) {
            parts.push(self.identifier()?);
        }
        match (parts.pop(), parts.pop(), parts.pop()) {
            (Some(column), Some(name), schema) => Ok(Some((Name { schema, name }, column))),
            (Some(word), ..) if word == "none" => Ok(None),
            _ => Err(Error::syntax("invalid OWNED BY option")
                .hint("Specify OWNED BY table.column or OWNED BY NONE.")
                .into()),
        }
    }

    pub(super) fn integer(&mut self) -> Read<i64> {
        let negative =
            !self.parser.consume_token(&Token::Plus) && self.parser.consume_token(&Token::Minus);
        let Token::Number(digits, _) = &self.parser.peek_token_ref().token else {
            return self.unexpected("a number");
        };
        let text = format!("{}{digits}", if negative { "-" } else { "" });
        let is_whole = digits.bytes().all(|byte| byte.is_ascii_digit());
        self.parser.advance_token();
        let error = match text.parse() {
            Ok(number) => return Ok(number),
            Err(_) if is_whole => Error::new(
                sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
                format!("value \"{text}\" is out of range for type bigint"),
            ),
            Err(_) => Error::new(
                sqlstate::INVALID_TEXT_REPRESENTATION,
                format!("invalid input syntax for type bigint: \"{text}\""),
            ),
        };
        Err(error.into())
    }
}
