//! psql and a driver against the port over TLS.

use std::fs;
use std::process::Command;
use std::time::Duration;

use dbos_client::Login;
use testkit::sql::state;
use testkit::tls::{Authority, install};

use super::secure::{cluster_file, secure};
use super::{SERVE, Server, assert_contains};
use crate::fixture::Fixture;

const NOTES: &str = "SELECT string_agg(owner, ',') FROM note";
const PASSWORD: &str = "p&w,@";

/// Channel binding exists only in SCRAM over TLS, so a login with this URL has used both.
fn verified_url(fixture: &Fixture, server: &Server) -> String {
    format!(
        "postgres://ann@localhost:{}/dbos?sslmode=verify-full&channel_binding=require&sslrootcert={}",
        server.port,
        cluster_file(&fixture.home, "tls/ca.crt").display()
    )
}

/// psql's rows, or its error.
fn psql(url: &str, password: &str, sql: &str) -> Result<String, String> {
    let mut psql = Command::new("psql");
    psql.args(["-XAtw", url, "-c", sql])
        .env("PGPASSWORD", password);
    let output = psql.output().unwrap();
    let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err(text(&output.stderr))
    }
}

#[test]
fn the_clusters_authority_and_the_current_password_are_enough() {
    let fixture = secure(1);
    let server = Server::start(&mut fixture.command(&SERVE));
    let url = verified_url(&fixture, &server);
    let ann = |password| psql(&url, password, NOTES);
    assert_eq!(ann(PASSWORD).unwrap(), "ann");
    let rows = psql(&url, PASSWORD, "SELECT value FROM range(200000)").unwrap();
    assert_eq!(rows.lines().count(), 200_000);
    assert_eq!(psql(&server.url("ann"), PASSWORD, NOTES).unwrap(), "ann");
    let unencrypted = format!("{}?sslmode=disable", server.url("ann"));
    assert_eq!(psql(&unencrypted, PASSWORD, NOTES).unwrap(), "ann");

    let wrong = "password authentication failed for user \"ann\"";
    assert_contains(&ann("guess").unwrap_err(), wrong);
    assert_contains(&ann("").unwrap_err(), "no password supplied");
    let elsewhere = psql(&url.replace("/dbos?", "/nowhere?"), PASSWORD, NOTES);
    assert_contains(&elsewhere.unwrap_err(), "\"nowhere\" does not exist");
    let oversized = format!("{url}&options=-cdbos.job%3D{}", "x".repeat(20_000));
    let refusal = psql(&oversized, PASSWORD, NOTES).unwrap_err();
    assert_contains(&refusal, "must have 8 to 10000");

    fixture.kernel("ALTER ROLE ann PASSWORD 'new'");
    assert_contains(&ann(PASSWORD).unwrap_err(), wrong);
    assert_eq!(ann("new").unwrap(), "ann");
    fixture.kernel("ALTER ROLE ann NOLOGIN");
    assert_contains(&ann("new").unwrap_err(), "is not permitted to log in");
    fixture.kernel("REVOKE SELECT ON note, shared FROM ann; DROP ROLE ann");
    assert_contains(&ann("new").unwrap_err(), wrong);
}

#[test]
fn logins_survive_new_certificates_and_the_loss_of_a_node() {
    let fixture = secure(3);
    let server = Server::start(&mut fixture.command(&SERVE));
    let url = verified_url(&fixture, &server);
    let ann = || psql(&url, PASSWORD, NOTES);
    fixture
        .home
        .dbos(&["cluster", "cert", "rotate", "--authority"]);
    assert_eq!(ann().unwrap(), "ann");
    fixture.home.dbos(&["cluster", "kill", "1"]);
    testkit::wait_until("a login at another node", || ann().is_ok());
    fixture.home.dbos(&["cluster", "down"]);
    assert_contains(&ann().unwrap_err(), "cannot connect to the cluster");
}

#[tokio::test]
async fn a_query_over_tls_can_be_cancelled() {
    let fixture = secure(1);
    let server = Server::start(&mut fixture.command(&SERVE));
    let mut login = Login::parse(&verified_url(&fixture, &server)).unwrap();
    login.config.password(PASSWORD);
    let (client, driver) = login.connect().await.unwrap();
    tokio::spawn(driver);
    let mut running = std::pin::pin!(state(&client, super::port::ENDLESS));
    let ended = loop {
        match tokio::time::timeout(Duration::from_secs(1), &mut running).await {
            Ok(ended) => break ended,
            Err(_) => dbos_client::cancel(&client.cancel_token()).await.unwrap(),
        }
    };
    assert_eq!(ended, "57014");
}

#[test]
fn a_remote_target_needs_the_files_of_its_nodes_for_tls() {
    let fixture = secure(1);
    let serve = |args: &[&str]| {
        let mut command = fixture.command(&SERVE);
        command
            .arg("--directory")
            .arg(fixture.home.path().join("archive"));
        Server::start(command.env_remove("DBOS_HISTORY_CLUSTER_DIR").args(args))
    };
    let without = serve(&[]);
    assert_eq!(psql(&without.url("ann"), PASSWORD, NOTES).unwrap(), "ann");

    let own = cluster_file(&fixture.home, "node-1/tls");
    let with = serve(&["--tls-dir", own.to_str().unwrap()]);
    let url = verified_url(&fixture, &with);
    assert_eq!(psql(&url, PASSWORD, NOTES).unwrap(), "ann");

    let (foreign, authority) = (fixture.home.path().join("foreign"), Authority::generate());
    install(&foreign, &authority.pem(), &authority.node());
    let mismatched = serve(&["--tls-dir", foreign.to_str().unwrap()]);
    let url = format!("{}?sslmode=require", mismatched.url("ann"));
    let refusal = psql(&url, PASSWORD, NOTES).unwrap_err();
    assert_contains(&refusal, "the port lacks the certificate of the node");
}

#[test]
fn missing_or_bad_certificates_stop_the_start() {
    let fixture = Fixture::start();
    let refused = |args: &[&str]| fixture.refused(&[&SERVE[..], args].concat());
    assert_contains(&refused(&["--listen", "0.0.0.0"]), "needs TLS");
    let dir = cluster_file(&fixture.home, "node-1/tls");
    let named = ["--tls-dir", dir.to_str().unwrap()];
    assert_contains(&refused(&named), "ca.crt cannot be read");
    let authority = Authority::generate();
    install(&dir, &authority.pem(), &authority.expired("node"));
    assert_contains(&refused(&named), "has expired");
    fs::write(dir.join("node.pem"), "rubbish").unwrap();
    assert_contains(&refused(&[]), "node.pem holds no certificate in PEM format");
}
