//! Each way to log in, and each refusal.

use std::time::{Duration, Instant};

use kernel_db::node::Durability;
use testkit::sql::try_connect;
use testkit::tls::Authority;

use super::{Secure, assert_audited, refusal};
use crate::cluster::{Cluster, query, state};

const ROLES: &str = "
    CREATE USER ann PASSWORD 'pässword' VALID UNTIL 'infinity';
    CREATE USER old PASSWORD 'secret' VALID UNTIL '2020-01-01';
    CREATE USER node; CREATE ROLE team PASSWORD 'secret';
    CREATE DATABASE closed; REVOKE CONNECT ON DATABASE closed FROM PUBLIC";

async fn start() -> (Secure, tokio_postgres::Client) {
    let (secure, admin) = Secure::start(1, "").await;
    for statement in ROLES.split(';') {
        query(&admin, statement).await;
    }
    (secure, admin)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_password_logs_in_and_all_wrong_ones_look_alike() {
    let (secure, admin) = start().await;
    for binding in ["require", "disable"] {
        let more = format!("user=ann password=pässword channel_binding={binding}");
        let ann = secure.login(1, &more, None).await.unwrap();
        let who =
            "SELECT concat_ws(' ', user, current_setting('is_superuser'), current_setting('ssl'))";
        assert_eq!(query(&ann, who).await, "ann off on");
        assert_eq!(state(&ann, "CREATE ROLE other").await, "42501");
    }
    assert_audited(&admin, "login", "ann", "scram-sha-256").await;
    for (user, cause) in [
        ("ann", "wrong password"),
        ("nobody", "the role does not exist"),
        ("old", "the password has expired"),
        ("dbos", "the role has no password"),
    ] {
        let login = secure
            .login(1, &format!("user={user} password=secret"), None)
            .await;
        let wanted = format!("28P01 password authentication failed for user \"{user}\"");
        assert_eq!(refusal(login), wanted);
        assert_audited(
            &admin,
            "login_refused",
            user,
            &format!("scram-sha-256: {cause}"),
        )
        .await;
    }
    for (more, wanted) in [
        (
            "user=team password=secret",
            "28000 role \"team\" is not permitted to log in",
        ),
        (
            "user=ann password=pässword dbname=closed",
            "42501 permission denied for database \"closed\"",
        ),
        (
            "user=ann password=pässword dbname=other",
            "3D000 database \"other\" does not exist",
        ),
    ] {
        assert_eq!(refusal(secure.login(1, more, None).await), wanted);
    }
    let cause = "scram-sha-256: role \"team\" is not permitted to log in";
    assert_audited(&admin, "login_refused", "team", cause).await;
    assert!(!secure.cluster.logs().contains("pässword"));

    // Parallel guesses take turns: 100 + 200 + 400 ms.
    let started = Instant::now();
    let guesses = [(); 3].map(|()| secure.login(1, "user=node password=guess", None));
    for guess in futures::future::join_all(guesses).await {
        assert!(refusal(guess).starts_with("28P01"));
    }
    assert!(started.elapsed() >= Duration::from_millis(700));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_certificate_logs_in_only_its_own_role() {
    let (secure, admin) = start().await;
    let authority = &secure.authority;
    // VALID UNTIL limits only the password.
    let old = secure
        .login(1, "user=old", Some(&authority.user("old")))
        .await;
    assert_eq!(query(&old.unwrap(), "SELECT session_user").await, "old");
    assert_audited(&admin, "login", "old", "certificate").await;
    let foreign = Authority::generate().user("ann");
    for (user, own, cause) in [
        (
            "dbos",
            authority.user("ann"),
            "is for user \"ann\", not \"dbos\"",
        ),
        ("ann", authority.expired("ann"), "has expired"),
        ("ann", foreign, "is not signed by a trusted authority"),
        ("node", authority.node(), "belongs to a node"),
    ] {
        let login = secure.login(1, &format!("user={user}"), Some(&own)).await;
        let cause = format!("the client certificate {cause}");
        assert_eq!(refusal(login), format!("28000 {cause}"));
        assert_audited(
            &admin,
            "login_refused",
            user,
            &format!("certificate: {cause}"),
        )
        .await;
    }
    for (user, cause) in [
        ("nobody", "does not exist"),
        ("team", "is not permitted to log in"),
    ] {
        let own = authority.user(user);
        let login = secure.login(1, &format!("user={user}"), Some(&own)).await;
        assert_eq!(refusal(login), format!("28000 role \"{user}\" {cause}"));
    }
    let plain = try_connect(&secure.cluster.configs().url(1)).await;
    assert_eq!(refusal(plain), "28000 this server requires TLS");
    assert_audited(
        &admin,
        "login_refused",
        "dbos",
        "none: this server requires TLS",
    )
    .await;
}

/// This holds without TLS too.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_login_starts_only_as_a_role_that_it_may_become() {
    let cluster = Cluster::steady(1, 1, 1, Durability::Memory);
    let admin = cluster.connect(1).await;
    cluster.ready(&admin).await;
    query(&admin, "CREATE ROLE team; CREATE USER ann IN ROLE team").await;
    let port = cluster.address(1).port();
    let login = async |user: &str, options: &str| {
        let url = format!("host=127.0.0.1 port={port} dbname=dbos user={user} options='{options}'");
        try_connect(&url).await
    };
    let starts_as = async |user: &str, options: &str| {
        let who = "SELECT concat_ws(' ', session_user, current_user,
                       current_setting('role'), current_setting('is_superuser'))";
        query(&login(user, options).await.unwrap(), who).await
    };
    for (options, wanted) in [
        (
            "-c role=dbos",
            "42501 permission denied to set role \"dbos\"",
        ),
        ("-c ROLE=nobody", "22023 role \"nobody\" does not exist"),
        (
            "-c session_authorization=dbos",
            "42501 permission denied to set session authorization \"dbos\"",
        ),
    ] {
        assert_eq!(refusal(login("ann", options).await), wanted);
    }
    assert_eq!(starts_as("ann", "-c role=team").await, "ann team team off");
    assert_eq!(
        starts_as("dbos", "-c role=team").await,
        "dbos team team off"
    );
    query(&admin, "ALTER ROLE ann SET role = team").await;
    assert_eq!(starts_as("ann", "").await, "ann team team off");
    assert_eq!(starts_as("ann", "-c role=none").await, "ann ann none off");
    query(&admin, "REVOKE team FROM ann").await;
    assert_eq!(starts_as("ann", "").await, "ann ann none off");
    query(&admin, "ALTER ROLE ann SET session_authorization = dbos").await;
    assert_eq!(starts_as("ann", "").await, "ann ann none off");
}
