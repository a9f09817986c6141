//! SET ROLE and SET SESSION AUTHORIZATION.
//!
//! The check here gives the client its error at once. It is not what protects anything: the SQL
//! layer verifies both settings whenever it uses them.

use super::reader::Reader;
use kernel_base::context::Context;
use kernel_base::error::Result;
use kernel_sql_types::scope::Actor;
use kernel_sql_types::settings::{IS_SUPERUSER, ROLE, SESSION_AUTHORIZATION, check};

impl Reader {
    /// `None` returns to the connection's initial value.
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
