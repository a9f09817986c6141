//! The settings of a connection's TCP keepalive.

use pg_wire::Keepalive;

use super::settings::Settings;

/// The settings that [`of`] reads.
pub(super) const SETTINGS: [&str; 4] = [
    "tcp_keepalives_idle",
    "tcp_keepalives_interval",
    "tcp_keepalives_count",
    "tcp_user_timeout",
];

pub(super) fn of(settings: &Settings) -> Keepalive {
    let number = |name| settings.get(name).ok()?.parse().ok();
    let [idle_s, interval_s, count, user_timeout_ms] =
        SETTINGS.map(|name| number(name).unwrap_or(0));
    Keepalive {
        idle_s,
        interval_s,
        count,
        user_timeout_ms,
    }
}
