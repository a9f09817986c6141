//! The private PostgreSQL of `dbos demo` and `dbos bench`.

use dbos_client::local_postgres::{LocalPostgres, Settings};
use tokio_postgres::NoTls;
use tokio_postgres::error::SqlState;

#[tokio::test]
async fn a_private_postgres_admits_only_the_process_that_started_it() {
    let server = LocalPostgres::start(&Settings::test()).unwrap();
    for url in [server.url(), server.socket_url()] {
        assert!(tokio_postgres::connect(&url, NoTls).await.is_ok(), "{url}");
    }
    let wrong = format!("postgres://postgres:wrong@127.0.0.1:{}", server.port());
    let refusal = tokio_postgres::connect(&wrong, NoTls).await.err().unwrap();
    assert_eq!(refusal.code(), Some(&SqlState::INVALID_PASSWORD));
}
