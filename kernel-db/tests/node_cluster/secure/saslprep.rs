//! libpq logs in with passwords that SASLprep changes, refuses, or maps to nothing.

use std::process::Command;

use super::Secure;
use crate::cluster::query;

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn libpq_logs_in_with_unusual_passwords() {
    let (secure, admin) = Secure::start(1, "CREATE USER ann").await;
    for password in ["\u{ad}", "a\u{ad}b\u{2168}", "a\u{7}"] {
        query(&admin, &format!("ALTER ROLE ann PASSWORD '{password}'")).await;
        let mut psql = Command::new("psql");
        psql.args([&secure.url(1, "user=ann"), "-XAtwc", "SELECT current_user"]);
        let output = psql.env("PGPASSWORD", password).output().unwrap();
        assert_eq!(output.stdout, b"ann\n", "{password:?}: {output:?}");
    }
}
