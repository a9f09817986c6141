//! Executes statements about the connection itself.

use std::time::Duration;

use super::backend::{Access, Column, Isolation, Notice, Outcome};
use super::keepalive;
use super::queue::Reply;
use super::reader::Reader;
use super::settings::{Changed, Settings, severity_rank};
use crate::explicit::{aborted, done};
use crate::settings::{NEW_REQUEST, REQUEST, SEEN, SESSION};
use kernel_base::context::Context;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::session::Command;
use kernel_sql_syntax::transaction::{Modes, TransactionCommand};
use kernel_sql_types::errors::invalid_setting;
use kernel_sql_types::settings::{
    AS_OF, Definition, SESSION_AUTHORIZATION, STATEMENT_TIMEOUT, as_of_stamp, check, definitions,
    is_identity, is_snapshot_name, shown, unrecognized,
};
use kernel_sql_types::time::style;
use kernel_sql_types::{DataType, Value};

/// SET LOCAL where there is nothing that could end.
const NO_LOCAL: (&str, &str) = (
    sqlstate::NO_ACTIVE_SQL_TRANSACTION,
    "SET LOCAL can only be used in transaction blocks",
);

/// Setting one of these means SET TRANSACTION.
const TRANSACTION_MODES: [&str; 3] = [
    "transaction_isolation",
    "transaction_read_only",
    "transaction_deferrable",
];

impl Reader {
    /// Takes effect at once, before anything that comes later on the connection is submitted.
    pub(super) async fn command(&mut self, command: &Command) -> Result<Outcome> {
        if let Command::Transaction(command) = command {
            return self.transaction_command(command).await;
        }
        self.catch_up().await?;
        if self.explicit_failed() {
            return Err(aborted());
        }
        let mut rows = Vec::new();
        let mut warning = None;
        let mut over_quota = None;
        match command {
            Command::Set { name, value, .. } if name == REQUEST => {
                let number = self.set_request(value.as_deref())?;
                self.info.given_request.set(number);
            }
            Command::Set { name, value, .. } if name == NEW_REQUEST => {
                self.set_request(value.as_deref())?;
            }
            Command::Set { name, value, .. } if name == SEEN => {
                let seen = parse_seen(value.as_deref().unwrap_or_default())?;
                self.backend.observe(seen)?;
            }
            Command::Set { name, .. } | Command::Reset { name } if name == SESSION => {
                return Err(Error::new(
                    sqlstate::CANT_CHANGE_RUNTIME_PARAM,
                    "parameter \"dbos.session\" cannot be changed",
                )
                .hint("set it in the startup options: -c dbos.session=<32 hex digits>"));
            }
            Command::Set { name, value, .. } if TRANSACTION_MODES.contains(&name.as_str()) => {
                let modes = transaction_modes(name, value.as_deref())?;
                return self
                    .transaction_command(&TransactionCommand::SetTransaction(modes))
                    .await;
            }
            Command::Set { name, value, local } => {
                self.before_setting(name).await?;
                warning = (*local && !self.in_transaction()).then_some(NO_LOCAL);
                self.set_any(name, value.as_deref(), *local).await?;
                over_quota = self.quota_warning(name);
            }
            Command::Reset { name } => {
                self.before_setting(name).await?;
                self.set_any(name, None, false).await?;
            }
            Command::ResetAll => {
                self.run_under_this_context().await?;
                self.reset_all();
            }
            Command::DiscardTemp => self.discard_temporary().await?,
            Command::DiscardSequences => self.discard_sequences().await?,
            Command::Show { name } => rows.push(vec![self.show(name)?]),
            Command::Listen { channel } => self.listen(channel).await?,
            Command::Unlisten { channel } => self.unlisten(channel.as_deref())?,
            Command::ShowAll => rows = self.show_all(),
            Command::DiscardAll => self.discard_all().await?,
            Command::Deallocate { name } => self.deallocate(name.as_deref()).await?,
            Command::Characteristics(modes) => {
                self.run_under_this_context().await?;
                self.characteristics(*modes)?;
            }
            Command::DiscardNothing { .. } | Command::Transaction(_) => {}
        }
        let mut outcome = done(command.tag(), warning);
        outcome.notices.extend(over_quota);
        Ok(Outcome { rows, ..outcome })
    }

    /// The warning if the role's quota has lowered the setting that was just changed.
    pub(super) fn quota_warning(&self, name: &str) -> Option<Notice> {
        if !name.eq_ignore_ascii_case(STATEMENT_TIMEOUT) {
            return None;
        }
        self.info.statement_timeout().warning()
    }

    async fn discard_all(&mut self) -> Result<()> {
        if self.explicit.is_some() {
            let message = "DISCARD ALL cannot run inside a transaction block";
            return Err(Error::new(sqlstate::ACTIVE_SQL_TRANSACTION, message));
        }
        self.discard_temporary().await?;
        self.discard_sequences().await?;
        self.set_identity(SESSION_AUTHORIZATION, None, false)
            .await?;
        self.reset_all();
        self.unlisten(None)?;
        self.backend.unlock_all(&self.info);
        self.cursors.close(None);
        self.queue.standing.take();
        self.deallocate(None).await
    }

    async fn set_any(&mut self, name: &str, value: Option<&str>, local: bool) -> Result<()> {
        if let Some(snapshot) = value.filter(|value| name == AS_OF && is_snapshot_name(value))
            && let Some(stamp) = self.backend.snapshot_stamp(snapshot).await?
        {
            return self.set(name, Some(&stamp.to_string()), local);
        }
        match is_identity(name) {
            true => Box::pin(self.set_identity(name, value, local)).await,
            false => self.set(name, value, local),
        }
    }

    fn set(&mut self, name: &str, value: Option<&str>, local: bool) -> Result<()> {
        self.save_settings();
        // A time without a zone is in the session's.
        let _style = style::enter(Some(&self.info.context()));
        let changed = self.settings.assign(name, check(name, value)?, local)?;
        self.took_effect_all(changed.as_slice());
        Ok(())
    }

    /// Before the first change of a transaction.
    pub(super) fn save_settings(&mut self) {
        if self.saved.is_none() {
            self.saved = Some(self.settings.clone());
        }
    }

    /// The transaction is over: its settings and held cursors stay if it was committed.
    pub(super) fn settle_settings(&mut self, committed: bool) {
        self.cursors.end_transaction(committed);
        if let Some(saved) = self.saved.take() {
            let changed = match committed {
                true => self.settings.end_local(),
                false => self.settings.restore(saved),
            };
            self.took_effect_all(&changed);
            self.settle_channels();
            self.owes_commit_actions |= committed && self.has_commit_actions();
        }
    }

    /// ROLLBACK TO a savepoint that was set when they were so.
    pub(super) fn return_settings(&mut self, then: Settings) {
        let changed = self.settings.restore(then);
        self.took_effect_all(&changed);
    }

    pub(super) fn took_effect_all(&mut self, changed: &[Changed]) {
        for changed in changed {
            self.took_effect(changed);
        }
        let mut context = Context::clone(&self.info.context());
        context.put_all(self.settings.values());
        if self.saved.is_none() {
            context.transaction_id = 0;
        }
        self.info.set_context(context);
    }

    /// I11: a retry of an unknown outcome runs under the number it had.
    fn set_request(&mut self, value: Option<&str>) -> Result<u64> {
        if self.info.session.is_none() {
            return Err(Error::new(
                sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "dbos.session is not set for this connection",
            )
            .hint("set it in the startup options: -c dbos.session=<32 hex digits>"));
        }
        let number = parse_request(value.unwrap_or_default())?;
        self.next_request = Some(number);
        Ok(number)
    }

    fn show(&self, name: &str) -> Result<Value> {
        let value = match name {
            SESSION => self
                .info
                .session
                .map_or(String::new(), |session| format!("{session:032x}")),
            REQUEST => self
                .next_request
                .map_or_else(|| "unknown".to_owned(), |next| next.to_string()),
            SEEN => self.backend.seen().to_string(),
            "transaction_isolation" => self.isolation().to_owned(),
            "transaction_read_only" if self.explicit.is_some() => {
                if self.read_only() { "on" } else { "off" }.to_owned()
            }
            "transaction_deferrable" if self.explicit.is_some() => {
                let is_on = self
                    .explicit
                    .as_ref()
                    .is_some_and(|open| open.mode.deferrable);
                if is_on { "on" } else { "off" }.to_owned()
            }
            name => shown(Some(&self.info.context()), name).ok_or_else(|| unrecognized(name))?,
        };
        Ok(Value::Text(value.into()))
    }

    pub(super) fn read_only(&self) -> bool {
        self.explicit
            .as_ref()
            .is_some_and(|open| open.mode.read_only)
    }

    /// Defaults of later explicit transactions.
    fn characteristics(&mut self, modes: Modes) -> Result<()> {
        if let Some(read_only) = modes.read_only {
            let value = if read_only { "on" } else { "off" };
            self.set("default_transaction_read_only", Some(value), false)?;
        }
        if let Some(deferrable) = modes.deferrable {
            let value = if deferrable { "on" } else { "off" };
            self.set("default_transaction_deferrable", Some(value), false)?;
        }
        match modes.isolation {
            Some(isolation) => {
                let name = "default_transaction_isolation";
                self.set(name, Some(isolation.name()), false)
            }
            None => Ok(()),
        }
    }

    fn show_all(&self) -> Vec<Vec<Value>> {
        let text = |text: &str| Value::Text(text.into());
        let context = self.info.context();
        let row = |setting: &Definition| {
            let value = setting.shown(setting.value(Some(&context)));
            vec![text(setting.name), text(&value), text("")]
        };
        definitions().map(row).collect()
    }

    fn reset_all(&mut self) {
        self.save_settings();
        let changed = self.settings.reset();
        self.took_effect_all(&changed);
    }

    fn access(&self) -> Access {
        match self.settings.get(AS_OF).ok().and_then(as_of_stamp) {
            Some(stamp) => Access::Past(stamp),
            None if self.is_read_only_by_default() => Access::ReadOnly,
            None => Access::ReadWrite,
        }
    }

    /// Carries a setting to where it is used.
    pub(super) fn took_effect(&mut self, changed: &Changed) {
        let value = self
            .settings
            .get(changed.name)
            .unwrap_or_default()
            .to_owned();
        match changed.name {
            "application_name" => self.info.application_name.borrow_mut().clone_from(&value),
            STATEMENT_TIMEOUT => {
                let timeout = self.info.statement_timeout().with_session(&self.settings);
                self.info.set_statement_timeout(timeout);
            }
            "lock_timeout" => self.info.lock_timeout_ms.set(value.parse().unwrap_or(0)),
            "client_min_messages" => self
                .queue
                .min_severity
                .set(severity_rank(&value).unwrap_or(0)),
            "idle_session_timeout" => self.idle_session_timeout = timeout_of(&value),
            "idle_in_transaction_session_timeout" => {
                self.idle_in_transaction_timeout = timeout_of(&value);
            }
            name if keepalive::SETTINGS.contains(&name) => self.is_keepalive_stale = true,
            "dbos.pipeline_flush" => self.queue.flushes_last.set(value == "last"),
            "dbos.pipeline_order" => self.info.ordered.set(value == "connection"),
            AS_OF | "default_transaction_read_only" => self.info.access.set(self.access()),
            _ => {}
        }
        if changed.reported {
            self.part.replies.push(Reply::ParameterStatus {
                name: changed.name,
                value,
            });
        }
    }
}

/// None for 0, which turns a timeout off.
fn timeout_of(milliseconds: &str) -> Option<Duration> {
    let milliseconds = milliseconds.parse().ok().filter(|ms| *ms > 0);
    milliseconds.map(Duration::from_millis)
}

/// The SET TRANSACTION that an assignment to one of [`TRANSACTION_MODES`] means.
fn transaction_modes(name: &str, value: Option<&str>) -> Result<Modes> {
    let value = check(&format!("default_{name}"), value)?;
    let mut modes = Modes::default();
    match name {
        "transaction_isolation" => {
            modes.isolation = value.as_deref().and_then(Isolation::from_name)
        }
        "transaction_read_only" => modes.read_only = value.map(|value| value == "on"),
        _ => modes.deferrable = value.map(|value| value == "on"),
    }
    Ok(modes)
}

/// What another node has shown by SHOW dbos.seen.
fn parse_seen(value: &str) -> Result<u64> {
    value.parse().map_err(|_| {
        invalid_setting(SEEN, value)
            .hint("use the value that SHOW dbos.seen returns on another node")
    })
}

/// A request number: from 1.
pub fn parse_request(value: &str) -> Result<u64> {
    match value.parse::<u64>() {
        Ok(number) if number > 0 => Ok(number),
        _ => Err(invalid_setting(REQUEST, value).hint("use a positive integer")),
    }
}

/// A command's result columns, as Describe shows them.
pub(super) fn columns_of(command: &Command) -> Option<Vec<Column>> {
    let text = |name: &str| Column {
        name: name.to_owned(),
        data_type: DataType::Text,
        origin: None,
    };
    match command {
        Command::Show { name } => Some(vec![text(Settings::shown_name(name).unwrap_or(name))]),
        Command::ShowAll => Some(vec![text("name"), text("setting"), text("description")]),
        _ => None,
    }
}
