//! CREATE TRIGGER and DROP TRIGGER.

use sqlparser::tokenizer::Token;

use super::{CreateTrigger, DropTrigger, Read, Reader, Statement, invalid, unsupported};
use crate::ddl::options::TriggerEvent;

impl Reader<'_, '_> {
    pub(super) fn create_trigger(&mut self, or_replace: bool) -> Read<Statement> {
        let name = self.identifier()?;
        let is_instead = self.take("instead of");
        let is_before = is_instead || self.choose(&[("before", true), ("after", false)])?;
        let (mut events, mut is_per_row) = (Vec::new(), false);
        let columns = self.trigger_events(&mut events)?;
        self.expect("on")?;
        let table = self.name()?;
        if self.sees("referencing") {
            return unsupported("a trigger with transition tables");
        }
        if self.take("for") {
            self.take("each");
            is_per_row = self.choose(&[("row", true), ("statement", false)])?;
        }
        let condition = match self.take("when") {
            true => Some(self.enclosed(Self::expr)?),
            false => None,
        };
        self.choose(&[("execute function", ()), ("execute procedure", ())])?;
        let function = self.name()?;
        let arguments = self.enclosed(|reader| match reader.sees_token(&Token::RParen) {
            true => Ok(Vec::new()),
            false => reader.list(Self::trigger_argument),
        })?;
        Ok(Statement::CreateTrigger(Box::new(CreateTrigger {
            or_replace,
            name,
            is_before,
            is_instead,
            is_per_row,
            events,
            table,
            columns,
            condition,
            function,
            arguments,
        })))
    }

    /// Returns the columns of UPDATE OF.
    fn trigger_events(&mut self, events: &mut Vec<TriggerEvent>) -> Read<Vec<String>> {
        use TriggerEvent::{Delete, Insert, Update};
        let mut columns = Vec::new();
        loop {
            if self.sees("truncate") {
                return unsupported("a trigger on TRUNCATE");
            }
            let event =
                self.choose(&[("insert", Insert), ("update", Update), ("delete", Delete)])?;
            if events.contains(&event) {
                return invalid("duplicate trigger events specified");
            }
            events.push(event);
            if event == Update && self.take("of") {
                columns = self.list(Self::identifier)?;
            }
            if !self.take("or") {
                events.sort();
                return Ok(columns);
            }
        }
    }

    fn trigger_argument(&mut self) -> Read<String> {
        match self.parser.peek_token().token {
            Token::SingleQuotedString(text)
            | Token::EscapedStringLiteral(text)
            | Token::Number(text, _) => {
                self.parser.advance_token();
                Ok(text)
            }
            _ => self.identifier(),
        }
    }

    pub(super) fn drop_trigger(&mut self) -> Read<Statement> {
        let (if_exists, name) = (self.take("if exists"), self.identifier()?);
        self.expect("on")?;
        let table = self.name()?;
        self.cascade();
        Ok(Statement::DropTrigger(DropTrigger {
            if_exists,
            name,
            table,
        }))
    }
}
