//! CREATE, ALTER and DROP TRIGGER, and the actions of ALTER TABLE that switch triggers.

use sqlparser::tokenizer::Token;

use super::{
    Action, CreateTrigger, DropTrigger, Read, Reader, Statement, Triggers, invalid, unsupported,
};
use crate::ddl::options::{TriggerEvent, TriggerState};
use kernel_base::error::Error;

impl Reader<'_, '_> {
    pub(super) fn create_trigger(&mut self, or_replace: bool) -> Read<Statement> {
        let name = self.identifier()?;
        let is_instead = self.take("instead of");
        let is_before = is_instead || self.choose(&[("before", true), ("after", false)])?;
        let (mut events, mut is_per_row) = (Vec::new(), false);
        let columns = self.trigger_events(&mut events)?;
        self.expect("on")?;
        let table = self.name()?;
        let [old_table, new_table] = self.transition_tables()?;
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
            old_table,
            new_table,
            function,
            arguments,
        })))
    }

    /// The names of OLD TABLE and of NEW TABLE.
    fn transition_tables(&mut self) -> Read<[Option<String>; 2]> {
        let mut names = [None, None];
        let mut has_more = self.take("referencing");
        while has_more {
            let (at, kind) = self.choose(&[("old", (0, "OLD")), ("new", (1, "NEW"))])?;
            if self.sees("row") {
                return unsupported("ROW variable naming in the REFERENCING clause");
            }
            self.expect("table")?;
            self.take("as");
            if names[at].replace(self.identifier()?).is_some() {
                let message = format!("{kind} TABLE cannot be specified multiple times");
                return Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message).into());
            }
            has_more = self.sees("old") || self.sees("new");
        }
        Ok(names)
    }

    /// Returns the columns of UPDATE OF.
    fn trigger_events(&mut self, events: &mut Vec<TriggerEvent>) -> Read<Vec<String>> {
        use TriggerEvent::{Delete, Insert, Truncate, Update};
        let mut columns = Vec::new();
        loop {
            let event = self.choose(&[
                ("insert", Insert),
                ("update", Update),
                ("delete", Delete),
                ("truncate", Truncate),
            ])?;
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

    pub(super) fn alter_trigger(&mut self) -> Read<Statement> {
        let name = self.identifier()?;
        self.expect("on")?;
        let table = self.name()?;
        self.refuse("ALTER TRIGGER", &["depends", "no depends"])?;
        self.expect("rename to")?;
        let new = self.identifier()?;
        Ok(Statement::RenameTrigger { name, table, new })
    }

    pub(super) fn switch_triggers(&mut self) -> Read<Option<Action>> {
        use TriggerState::{Always, Disabled, Enabled, Replica};
        let Some(state) = self.any(&[
            ("enable trigger", Enabled),
            ("enable always trigger", Always),
            ("enable replica trigger", Replica),
            ("disable trigger", Disabled),
        ]) else {
            return Ok(None);
        };
        if matches!(state, Always | Replica) && (self.sees("all") || self.sees("user")) {
            return self.unexpected("a name");
        }
        let triggers = if self.take("all") {
            Triggers::All
        } else if self.take("user") {
            Triggers::User
        } else {
            Triggers::Named(self.identifier()?)
        };
        Ok(Some(Action::SwitchTriggers(triggers, state)))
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
