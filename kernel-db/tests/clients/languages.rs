//! DBOS Transact for Go and Java. `make setup-transact` builds the programs.

use super::{check, compare_suite};

/// The library's own tests. `transact_suite/go.py` states the requirements.
#[tokio::test]
#[ignore = "long: make test-long"]
async fn long_transact_go_suite() {
    compare_suite("go.py", "transact/go", "transact-go-suite").await;
}

#[tokio::test]
#[ignore = "long: make test-long"]
async fn long_transact_java() {
    check("transact_java").await;
}
