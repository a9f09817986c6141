//! How long a connection's statements may run.
//!
//! The session's `statement_timeout` is exact, and 0 turns it off. Without one the node's default
//! applies, and a statement that makes progress earns [`Overtime`]. The role's quota bounds both.

use std::time::Duration;

use kernel_base::context::Context;
use kernel_base::error::Notice;
use kernel_base::overtime::Overtime;
use kernel_sql_types::settings::{STATEMENT_TIMEOUT, definition};

use super::backend::ConnInfo;
use super::settings::Settings;

/// Stands for no timeout, so that every statement has a deadline. SET accepts at most 25 days.
const UNLIMITED: Duration = Duration::from_secs(365 * 86_400);

/// The three sources of a connection's timeout. 0 is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StatementTimeout {
    /// The node's `statement_timeout_ms`.
    pub default_ms: u64,
    /// From SET, the startup message, the role's settings or the database's.
    pub session_ms: Option<u64>,
    pub quota_ms: Option<u64>,
}

impl StatementTimeout {
    /// The time that a statement has at its start.
    #[inline]
    pub fn duration(self) -> Duration {
        match self.effective_ms() {
            0 => UNLIMITED,
            ms => Duration::from_millis(ms),
        }
    }

    /// For one new statement.
    pub fn overtime(self) -> Overtime {
        if self.session_ms.is_some() {
            return Overtime::default();
        }
        let bound = self.quota_ms.map_or(UNLIMITED, Duration::from_millis);
        Overtime::up_to(bound.saturating_sub(self.duration()))
    }

    /// The timeout of a wait that the node's default does not end.
    pub(crate) fn of_session(self) -> Option<Duration> {
        let is_set = self.session_ms.is_some_and(|ms| ms > 0);
        is_set.then(|| self.duration())
    }

    pub(crate) fn with_session(self, settings: &Settings) -> Self {
        let value = settings.values().get(STATEMENT_TIMEOUT);
        let session_ms = value.and_then(|ms| ms.parse().ok());
        Self { session_ms, ..self }
    }

    /// The warning for a session that has asked for more than its quota. It is no error, because
    /// tools such as pg_dump always ask for 0.
    pub(crate) fn warning(self) -> Option<Notice> {
        let ms = self.effective_ms();
        if self.session_ms? == ms {
            return None;
        }
        let message = format!("statement_timeout is limited to the role's quota of {ms} ms");
        let hint =
            "an administrator changes it with `dbos quota set ROLE --statement-timeout LIMIT`";
        Some(Notice {
            hint: Some(hint.into()),
            ..Notice::warning(sqlstate::WARNING, message)
        })
    }

    /// Makes SHOW and `current_setting` return the value that applies. The usual default stays out
    /// of the context, which travels with every forwarded call.
    pub(crate) fn show_in(self, context: &mut Context) {
        let ms = self.effective_ms().to_string();
        let is_usual = definition(STATEMENT_TIMEOUT).is_some_and(|setting| setting.default == ms);
        let is_shown = self.session_ms.is_some() || !is_usual;
        context.put(STATEMENT_TIMEOUT, is_shown.then_some(ms));
    }

    #[inline]
    fn effective_ms(self) -> u64 {
        let wanted = self.session_ms.unwrap_or(self.default_ms);
        match self.quota_ms {
            Some(quota) if wanted == 0 || wanted > quota => quota,
            _ => wanted,
        }
    }
}

impl ConnInfo {
    /// Of the connection's next statement.
    #[inline]
    pub fn statement_timeout(&self) -> StatementTimeout {
        self.statement_timeout.get()
    }

    pub fn set_statement_timeout(&self, timeout: StatementTimeout) {
        if self.statement_timeout.replace(timeout) != timeout {
            self.set_context(Context::clone(&self.context()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Seconds at the start, and after an hour of overtime.
    fn seconds(session_s: Option<u64>, quota_s: Option<u64>) -> (u64, u64) {
        let timeout = StatementTimeout {
            default_ms: 30_000,
            session_ms: session_s.map(|s| s * 1000),
            quota_ms: quota_s.map(|s| s * 1000),
        };
        let overtime = timeout.overtime();
        overtime.earn(Duration::from_secs(3600));
        let start = timeout.duration();
        (start.as_secs(), (start + overtime.earned()).as_secs())
    }

    #[test]
    fn only_the_default_grows_and_nothing_passes_the_quota() {
        assert_eq!(seconds(None, None), (30, 3630));
        assert_eq!(seconds(None, Some(60)), (30, 60));
        assert_eq!(seconds(None, Some(10)), (10, 10));
        assert_eq!(seconds(Some(90), None), (90, 90));
        assert_eq!(seconds(Some(90), Some(60)), (60, 60));
        assert_eq!(seconds(Some(5), Some(60)), (5, 5));
        assert_eq!(seconds(Some(0), Some(60)), (60, 60));
        assert_eq!(seconds(Some(0), None).0, UNLIMITED.as_secs());
    }
}
