//! PostgreSQL as the oracle of a test.

use std::path::PathBuf;

use dbos_client::local_postgres::{LocalPostgres, Settings, find_bin};

/// The oldest major version whose behaviour the tests expect.
const VERSION_MIN: u32 = 15;

/// Starts a private server with `config` on top of [`Settings::test`]. The user and the database
/// are both `postgres`. A missing PostgreSQL fails the test.
pub fn postgres(config: &[(&str, &str)]) -> LocalPostgres {
    let mut settings = Settings::test();
    let owned = |(name, value): &(&str, &str)| (name.to_string(), value.to_string());
    settings.config.extend(config.iter().map(owned));
    let server = LocalPostgres::start_from_template(&settings);
    let server = server.unwrap_or_else(|error| panic!("{error}"));
    let version = std::fs::read_to_string(server.directory().join("data/PG_VERSION"));
    let version = version.expect("the data directory's version");
    let version = version.trim();
    assert!(
        version.parse().is_ok_and(|major: u32| major >= VERSION_MIN),
        "this test needs PostgreSQL {VERSION_MIN} or later, not {version}: put its bin directory first on PATH"
    );
    server
}

/// The folder with that server's programs, such as `psql` and `pg_dump`.
pub fn postgres_programs() -> PathBuf {
    find_bin().unwrap_or_else(|error| panic!("{error}"))
}
