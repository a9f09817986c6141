//! Blocks with exception handlers, RAISE, ASSERT.

use super::super::code::{BlockCode, HandlerCode, RaiseCode, UsingOption};
use super::{Flow, Run};
use kernel_base::error::{Class, Error, Result, Subject};
use kernel_sql_engine::exec::{ExecCtx, Notice, rollback_to};
use kernel_sql_engine::prepare::PreparedExpr;
use kernel_sql_syntax::plpgsql::ast::{Condition, Level};
use kernel_sql_syntax::plpgsql::conditions;
use kernel_sql_types::{Value, text};

/// What a RAISE says.
struct Raised {
    message: Option<String>,
    state: Option<String>,
    name: Option<String>,
    detail: Option<String>,
    hint: Option<String>,
    table: Option<String>,
    column: Option<String>,
    constraint: Option<String>,
}

impl Raised {
    fn error(self) -> Error {
        let state = self
            .state
            .unwrap_or_else(|| sqlstate::RAISE_EXCEPTION.to_string());
        let message = self.message.or(self.name).unwrap_or_else(|| state.clone());
        // A serialization failure, or a lack of room, asks the client to try again, whoever found it. But what met a limit that
        // only its users make room under (53400) was refused, and a late attempt under its number is too (I11).
        let passes = state.starts_with("40")
            || state.starts_with("53") && state != sqlstate::CONFIGURATION_LIMIT_EXCEEDED;
        let class = if passes { Class::Retry } else { Class::Request };
        let mut error = Error::with_class(class, &state, message);
        if let Some(detail) = self.detail {
            error = error.detail(detail);
        }
        if let Some(hint) = self.hint {
            error = error.hint(hint);
        }
        if self.table.is_some() || self.column.is_some() || self.constraint.is_some() {
            error = error.about(Subject {
                table: self.table.unwrap_or_default(),
                column: self.column,
                constraint: self.constraint,
            });
        }
        error
    }
}

impl Run<'_> {
    /// Runs a block. An error that a handler catches undoes what the block wrote; variables keep their values.
    pub(super) fn block(&mut self, ctx: &mut ExecCtx<'_>, block: &BlockCode) -> Result<Flow> {
        for (place, value) in &block.variables {
            match value {
                Some(value) => {
                    let value = self.value(ctx, value)?;
                    self.store(ctx, place, value)?;
                }
                None => self.store(ctx, place, Value::Null)?,
            }
        }
        let flow = if block.handlers.is_empty() {
            self.statements(ctx, &block.body)?
        } else {
            self.guarded(ctx, block)?
        };
        Ok(if flow == Flow::Exit(block.target) {
            Flow::Next
        } else {
            flow
        })
    }

    fn guarded(&mut self, ctx: &mut ExecCtx<'_>, block: &BlockCode) -> Result<Flow> {
        kernel_sql_engine::exec::capture::store_writes(ctx)?;
        let (savepoint, state) = (ctx.store.savepoint(), ctx.state.clone());
        let context = ctx.env.context.clone();
        let opened = self.cursors.opened;
        let error = match self.statements(ctx, &block.body) {
            Ok(flow) => return Ok(flow),
            Err(error) => error,
        };
        // PostgreSQL would have run what the kernel refuses, so WHEN OTHERS is not meant for that.
        let refused = error.sqlstate() == sqlstate::FEATURE_NOT_SUPPORTED
            && !ctx.raised
            && !kernel_sql_engine::functions::extension::is_unavailable(&error);
        let handler = block.handlers.iter().find(|h| catches(h, &error, refused));
        let Some(handler) = handler else {
            return Err(error);
        };
        ctx.raised = false;
        ctx.state = state;
        if let Some(context) = &context {
            kernel_sql_types::time::style::refresh(context);
        }
        ctx.env.budget.restore_lock_timeout(context.as_deref());
        ctx.env.context = context;
        rollback_to(savepoint, ctx)?;
        self.cursors.close_after(opened);
        self.frame[block.state] = Value::text(error.sqlstate());
        self.frame[block.message] = Value::text(error.message());
        self.handling.push(error);
        let flow = self.statements(ctx, &handler.body);
        self.handling.pop();
        flow
    }

    pub(super) fn raise(&mut self, ctx: &mut ExecCtx<'_>, raise: &RaiseCode) -> Result<()> {
        if raise.again {
            ctx.raised = true;
            let error = self.handling.last().cloned();
            return Err(error.unwrap_or_else(|| Error::internal("RAISE outside of a handler")));
        }
        let mut raised = Raised {
            message: self.message(ctx, raise)?,
            state: raise.state.clone(),
            name: raise.name.clone(),
            detail: None,
            hint: None,
            table: None,
            column: None,
            constraint: None,
        };
        for (option, value) in &raise.using {
            let value = text::to_text(&value.eval(ctx, &self.frame)?).ok_or_else(|| {
                Error::new(
                    sqlstate::NULL_VALUE_NOT_ALLOWED,
                    "RAISE statement option cannot be null",
                )
            })?;
            match option {
                UsingOption::Message => raised.message = Some(value),
                UsingOption::Detail => raised.detail = Some(value),
                UsingOption::Hint => raised.hint = Some(value),
                UsingOption::Table => raised.table = Some(value),
                UsingOption::Column => raised.column = Some(value),
                UsingOption::Constraint => raised.constraint = Some(value),
                UsingOption::Errcode => {
                    raised.state = Some(state_of(&value)?);
                    raised.name = Some(value);
                }
                UsingOption::Other => {}
            }
        }
        if raise.level == Level::Exception {
            ctx.raised = true;
            return Err(raised.error());
        }
        match notice(raise.level, raised) {
            Some(notice) => ctx.notify(notice),
            None => Ok(()),
        }
    }

    /// The format string with its arguments put in; `%%` is a percent sign.
    fn message(&mut self, ctx: &mut ExecCtx<'_>, raise: &RaiseCode) -> Result<Option<String>> {
        let Some(format) = &raise.format else {
            return Ok(None);
        };
        let mut message = String::with_capacity(format.len());
        let mut arguments = raise.arguments.iter();
        let mut chars = format.chars().peekable();
        while let Some(c) = chars.next() {
            if c != '%' {
                message.push(c);
            } else if chars.next_if_eq(&'%').is_some() {
                message.push('%');
            } else if let Some(argument) = arguments.next() {
                let value = argument.eval(ctx, &self.frame)?;
                message.push_str(&text::to_text(&value).unwrap_or_else(|| "<NULL>".to_string()));
            }
        }
        Ok(Some(message))
    }

    pub(super) fn assert(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        condition: &PreparedExpr,
        message: Option<&PreparedExpr>,
    ) -> Result<()> {
        if self.test(ctx, condition)? {
            return Ok(());
        }
        let message = match message {
            Some(message) => text::to_text(&message.eval(ctx, &self.frame)?),
            None => None,
        };
        Err(Error::new(
            sqlstate::ASSERT_FAILURE,
            message.unwrap_or_else(|| "assertion failed".to_string()),
        ))
    }
}

/// A code or a condition's name.
fn state_of(value: &str) -> Result<String> {
    if conditions::is_state(value) {
        return Ok(value.to_string());
    }
    let unknown = || {
        Error::new(
            sqlstate::UNDEFINED_OBJECT,
            format!("unrecognized exception condition \"{value}\""),
        )
    };
    conditions::state(value)
        .map(str::to_string)
        .ok_or_else(unknown)
}

/// Errors of the machinery around the procedure (the run limit, a changed schema, a lost outcome, a broken promise) are
/// never caught.
fn catches(handler: &HandlerCode, error: &Error, refused: bool) -> bool {
    let state = error.sqlstate();
    let ours = error.class() == Class::Unknown
        || state == sqlstate::QUERY_CANCELED
        || state.starts_with("DB")
        || state.starts_with("XX");
    if ours {
        return false;
    }
    handler.conditions.iter().any(|condition| match condition {
        Condition::Others => state != sqlstate::ASSERT_FAILURE && !refused,
        // A code ending in 000 names its class.
        Condition::State(wanted) => {
            wanted == state || (wanted.ends_with("000") && wanted[..2] == state[..2])
        }
    })
}

/// The notice of a RAISE below EXCEPTION; none for levels that clients do not ask for.
fn notice(level: Level, raised: Raised) -> Option<Notice> {
    let (severity, state) = match level {
        Level::Quiet | Level::Exception => return None,
        Level::Info => ("INFO", sqlstate::SUCCESSFUL_COMPLETION),
        Level::Notice => ("NOTICE", sqlstate::SUCCESSFUL_COMPLETION),
        Level::Warning => ("WARNING", sqlstate::WARNING),
    };
    Some(Notice {
        severity: severity.to_string(),
        sqlstate: raised.state.unwrap_or_else(|| state.to_string()),
        message: raised.message.or(raised.name).unwrap_or_default(),
        detail: raised.detail,
        hint: raised.hint,
    })
}
