//! EXECUTE in its three forms, and FOREACH.

use super::super::ast::{Execute, ExecuteFor, Foreach, Fragment, Name, StatementKind};
use super::super::lexer::Kind;
use super::Parser;
use kernel_base::error::Result;

impl Parser<'_> {
    /// `EXECUTE command [INTO [STRICT] targets] [USING values];` The clauses come in any order.
    pub(super) fn execute(&mut self) -> Result<StatementKind> {
        self.advance();
        let command = self.fragment(&["into", "using", ";"])?;
        let (mut into, mut using) = (None, Vec::new());
        while !self.eat_symbol(";") {
            if into.is_none() && self.eat_word("into") {
                into = Some(self.destination()?);
            } else if using.is_empty() && self.at_word("using") {
                using = self.using_values(&[",", "into", ";"])?;
            } else {
                return Err(self.unexpected());
            }
        }
        let result = into.map_or(ExecuteFor::Effect, ExecuteFor::Into);
        Ok(self.dynamic(command, using, result))
    }

    /// What follows `FOR targets IN EXECUTE`.
    pub(super) fn for_execute(
        &mut self,
        label: Option<String>,
        targets: Vec<Name>,
    ) -> Result<StatementKind> {
        let command = self.fragment(&["using", "loop"])?;
        let using = self.using_values(&[",", "loop"])?;
        let result = ExecuteFor::Loop {
            body: self.loop_body(label.as_deref())?,
            label,
            targets,
        };
        Ok(self.dynamic(command, using, result))
    }

    /// What follows `RETURN QUERY EXECUTE`.
    pub(super) fn return_execute(&mut self) -> Result<StatementKind> {
        let command = self.fragment(&["using", ";"])?;
        let using = self.using_values(&[",", ";"])?;
        self.expect_symbol(";")?;
        Ok(self.dynamic(command, using, ExecuteFor::Return))
    }

    pub(super) fn using_values(&mut self, stops: &[&str]) -> Result<Vec<Fragment>> {
        let mut values = Vec::new();
        let mut more = self.eat_word("using");
        while more {
            values.push(self.fragment(stops)?);
            more = self.eat_symbol(",");
        }
        Ok(values)
    }

    /// `FOREACH targets [SLICE n] IN ARRAY expression LOOP ... END LOOP;`
    pub(super) fn foreach(&mut self, label: Option<String>) -> Result<StatementKind> {
        self.advance();
        let mut targets = vec![self.name()?];
        while self.eat_symbol(",") {
            targets.push(self.name()?);
        }
        let mut slice = 0;
        if self.eat_word("slice") {
            let token = self.advance();
            let number = self.text(&token).parse().ok();
            let number = number.filter(|_| token.kind == Kind::Number);
            slice = number.ok_or_else(|| self.unexpected_at(&token))?;
        }
        self.expect_word("in")?;
        self.expect_word("array")?;
        let array = self.fragment(&["loop"])?;
        Ok(StatementKind::Foreach(Box::new(Foreach {
            body: self.loop_body(label.as_deref())?,
            label,
            targets,
            slice,
            array,
        })))
    }

    fn dynamic(
        &mut self,
        command: Fragment,
        using: Vec<Fragment>,
        result: ExecuteFor,
    ) -> StatementKind {
        self.is_dynamic = true;
        StatementKind::Execute(Box::new(Execute {
            command,
            using,
            result,
        }))
    }
}
