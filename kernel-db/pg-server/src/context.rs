//! Keeps the transaction context in step with the connection's statements.
//!
//! Statements outside an explicit transaction are collected and run together at the next Sync,
//! under one context. So they run earlier if the context is about to change, or if one of them may
//! change it itself (`set_config`, the first temporary table). Such a statement reports its changes
//! among its notices, and the connection applies them before it plans anything else.

use std::rc::Rc;

use super::backend::{Access, Bound, Effect, Outcome, Statement};
use super::outcome;
use super::reader::{Reader, wait};
use super::utility::cursor_query;
use kernel_base::context::{Context, SettingChange};
use kernel_base::error::Result;
use kernel_base::sequence::Drawn;
use kernel_sql_syntax::ddl::namespace::{COMMIT_ACTIONS, DISCARD_TEMP};
use kernel_sql_types::scope::Actor;
use kernel_sql_types::settings::{
    AS_OF, IS_SUPERUSER, LAYOUT, ROLE, SESSION_AUTHORIZATION, TEMPORARY, WITH_COMMIT_ACTIONS, check,
};

impl Reader {
    pub(super) fn setting_is(&self, name: &str, value: &str) -> bool {
        let own = self.settings.values().get(name);
        own.is_some_and(|own| own == value)
    }

    pub(super) fn is_read_only_by_default(&self) -> bool {
        self.setting_is("default_transaction_read_only", "on")
    }

    pub(super) fn has_commit_actions(&self) -> bool {
        self.setting_is(TEMPORARY, WITH_COMMIT_ACTIONS)
    }

    /// Makes the context current. Called before a statement is planned or run.
    pub(super) async fn catch_up(&mut self) -> Result<()> {
        cursor_query::finish(self).await?;
        // Only this connection sees its temporary tables, so their ON COMMIT actions can wait.
        if self.owes_commit_actions {
            Box::pin(self.run_internal(COMMIT_ACTIONS)).await?;
            self.owes_commit_actions = false;
        }
        // DDL changes nothing in the context that the next DDL statement needs.
        let last = self.txn.last().map(|bound| &bound.statement);
        if last.is_some_and(|last| last.uses_session && last.effect != Effect::Schema) {
            Box::pin(self.run_under_this_context()).await?;
        }
        Ok(())
    }

    /// Runs the collected statements before the context changes.
    pub(super) async fn run_under_this_context(&mut self) -> Result<()> {
        if self.txn.is_empty() {
            return Ok(());
        }
        self.run_schema_change().await
    }

    /// Runs the collected statements before a SET that could change their results.
    pub(super) async fn before_setting(&mut self, name: &str) -> Result<()> {
        if name.starts_with("dbos.") && ![AS_OF, LAYOUT].contains(&name)
            || name.ends_with("_timeout")
        {
            return Ok(());
        }
        self.run_under_this_context().await
    }

    /// Prepares the connection for a statement, which is planned again if its names may mean other
    /// objects by now.
    pub(super) async fn in_context(&mut self, mut bound: Bound) -> Result<Bound> {
        self.catch_up().await?;
        if self.changes_schema() && bound.statement.effect != Effect::Schema {
            Box::pin(self.run_under_this_context()).await?;
        }
        if let Some(replanned) = self.backend.replan(&self.info, &bound.statement) {
            bound.statement = Rc::new(replanned.await?);
        }
        let statement = &bound.statement;
        let writes = !matches!(statement.effect, Effect::Reads | Effect::Past);
        if writes && self.explicit.is_none() && self.info.access.get() == Access::ReadOnly {
            Box::pin(self.run_schema_change()).await?;
        }
        self.provide_session(statement).await;
        Ok(bound)
    }

    /// Gives the statement what it may use of the session.
    pub(super) async fn provide_session(&mut self, statement: &Statement) {
        if statement.uses_session || self.has_commit_actions() {
            // The connection then waits for the transaction's end.
            self.save_settings();
        }
        if statement.uses_session {
            if self.explicit.is_none() && self.txn.is_empty() {
                // `currval` needs the outcomes of the transactions before this one.
                let queue = self.queue.clone();
                wait(|| queue.is_idle()).await;
            }
            self.describe_transaction();
        }
    }

    /// Adds the transaction's id and modes to the context.
    fn describe_transaction(&mut self) {
        let mut context = Context::clone(&self.info.context());
        if context.transaction_id == 0 {
            context.transaction_id = self.backend.transaction_id();
        }
        if let Some(open) = &self.explicit {
            let read_only = if open.mode.read_only { "on" } else { "off" };
            context.put("transaction_read_only", Some(read_only.to_owned()));
            let deferrable = if open.mode.deferrable { "on" } else { "off" };
            context.put("transaction_deferrable", Some(deferrable.to_owned()));
            context.put("transaction_isolation", Some(self.isolation().to_owned()));
        }
        self.queue.sequences.borrow().describe(&mut context);
        self.info.set_context(context);
    }

    /// Takes a statement's setting changes out of its notices, and applies them.
    pub(super) fn apply_setting_changes(&mut self, outcome: &mut Outcome) -> Result<()> {
        for notice in std::mem::take(&mut outcome.notices) {
            match SettingChange::from_notice(&notice) {
                Some(SettingChange { name, value, local }) => {
                    let changed = self.settings.assign(&name, value, local)?;
                    self.took_effect_all(changed.as_slice());
                    outcome.notices.extend(self.quota_warning(&name));
                }
                None => match Drawn::from_notice(&notice) {
                    Some(drawn) => self.queue.sequences.borrow_mut().record(drawn),
                    None => outcome.notices.push(notice),
                },
            }
        }
        Ok(())
    }

    /// DISCARD SEQUENCES: `currval` and `lastval` have no value any more.
    pub(super) async fn discard_sequences(&mut self) -> Result<()> {
        self.run_under_this_context().await?;
        if self.explicit.is_none() {
            // A transaction that is still running reports its values when it ends.
            let queue = self.queue.clone();
            wait(|| queue.is_idle()).await;
        }
        self.queue.sequences.take();
        Ok(())
    }

    /// DISCARD TEMP.
    pub(super) async fn discard_temporary(&mut self) -> Result<()> {
        self.run_under_this_context().await?;
        if !self.settings.values().contains_key(TEMPORARY) {
            return Ok(());
        }
        if self.explicit.is_none() && self.saved.is_none() {
            return self.run_internal(DISCARD_TEMP).await;
        }
        self.enter_transaction().await?;
        let bound = self.plan_internal(DISCARD_TEMP).await?;
        self.save_settings();
        self.run_in_explicit(bound, DISCARD_TEMP.into())
            .await
            .map(drop)
    }

    async fn plan_internal(&self, sql: &str) -> Result<Bound> {
        Ok(Bound {
            statement: Rc::new(self.backend.prepare(&self.info, &sql.into(), &[]).await?),
            params: Vec::new(),
        })
    }

    /// Runs a statement that the client did not send, as a transaction of its own.
    async fn run_internal(&mut self, sql: &str) -> Result<()> {
        let queue = self.queue.clone();
        wait(|| queue.is_idle()).await;
        let bound = self.plan_internal(sql).await?;
        // The connection's own housekeeping is not subject to what the client may do.
        let access = self.info.access.take();
        let running = self.backend.submit(&self.info, vec![bound], None);
        self.info.access.set(access);
        for mut done in outcome::read(running.await).map_err(|failed| failed.error)? {
            self.apply_setting_changes(&mut done)?;
        }
        Ok(())
    }

    /// SET ROLE and SET SESSION AUTHORIZATION. `None` returns to the connection's initial value.
    ///
    /// The check here gives the client its error at once. It protects nothing: the engine verifies
    /// both settings whenever it uses them.
    pub(super) async fn set_identity(
        &mut self,
        name: &str,
        value: Option<&str>,
        local: bool,
    ) -> Result<()> {
        let mut settings = self.settings.clone();
        let mut changed = Vec::from_iter(settings.assign(name, check(name, value)?, local)?);
        if name == SESSION_AUTHORIZATION {
            let role = value.map(|_| "none".to_owned());
            changed.extend(settings.assign(ROLE, role, local)?);
        }
        let actor = Actor::of(&Context {
            settings: settings.values().clone(),
            ..Context::clone(&self.info.context())
        });
        let is_superuser = self.backend.is_superuser(&self.info, actor).await?;
        let shown = if is_superuser { "on" } else { "off" };
        if settings.get(IS_SUPERUSER)? != shown {
            changed.extend(settings.assign(IS_SUPERUSER, Some(shown.to_owned()), local)?);
        }
        self.save_settings();
        self.settings = settings;
        self.took_effect_all(&changed);
        Ok(())
    }
}
