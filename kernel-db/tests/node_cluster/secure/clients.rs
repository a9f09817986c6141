//! Connections of clients to a secure node: psql, large messages, cancel requests and limits.

use std::io::{Read, Write};
use std::process::Command;

use testkit::raw;
use testkit::tls::{MakeRustlsConnect, write_private};
use tokio_postgres::NoTls;

use super::Secure;
use crate::cluster::{query, state, until_runs};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn psql_logs_in_with_a_password_and_with_a_certificate() {
    let (secure, _admin) = Secure::start(1, "CREATE USER ann PASSWORD 'secret'").await;
    let (dir, roots) = (secure.cluster.dir(), secure.tls_dir(1).join("ca.crt"));
    write_private(&dir.join("ann.pem"), &secure.authority.user("ann").pem());
    write_private(&dir.join("old.pem"), &secure.authority.expired("ann").pem());
    let psql = |more: &str, password: &str| {
        let roots = roots.display();
        let more = format!("user=ann sslmode=verify-full sslrootcert={roots} sslcert=none {more}");
        let output = Command::new("psql")
            .args([
                "-XAtw",
                "-c",
                "SELECT 'I am ' || user",
                &secure.url(1, &more),
            ])
            .env("PGPASSWORD", password)
            .current_dir(dir)
            .output()
            .unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    for (more, password, wanted) in [
        ("channel_binding=require", "secret", "I am ann"),
        ("ssl_max_protocol_version=TLSv1.2", "secret", "I am ann"),
        ("sslcert=ann.pem sslkey=ann.pem", "", "I am ann"),
        (
            "sslcert=old.pem sslkey=old.pem",
            "",
            "certificate has expired",
        ),
        ("", "wrong", "password authentication failed"),
        ("sslmode=disable", "secret", "this server requires TLS"),
    ] {
        let output = psql(more, password);
        assert!(output.contains(wanted), "{more}: {output}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn large_messages_and_cancel_requests_work_on_every_loop() {
    let (secure, admin) = Secure::start(1, "CREATE TABLE t (k int PRIMARY KEY)").await;
    let own = secure.authority.user("dbos");
    let large: Vec<u8> = (0..8_000_000_u32).map(|at| (at % 251) as u8).collect();
    query(&admin, "BEGIN; INSERT INTO t VALUES (1)").await;
    let watcher = secure.admin(1).await;
    for partition in 0..2 {
        let more =
            format!("user=dbos sslmode=prefer options='-c dbos_client.partition={partition}'");
        let client = secure.login(1, &more, Some(&own)).await.unwrap();
        let row = client.query_one("SELECT $1::bytea", &[&large]).await;
        assert!(row.unwrap().get::<_, &[u8]>(0) == large);
        let blocked = format!("INSERT INTO t VALUES (1) /* {partition} */");
        let cancel = async {
            until_runs(&watcher, "INSERT INTO t").await;
            let tls = MakeRustlsConnect::new(secure.authority.client(None));
            let token = client.cancel_token();
            match partition {
                0 => token.cancel_query(NoTls).await.unwrap(),
                _ => token.cancel_query(tls).await.unwrap(),
            }
        };
        let (ended, ()) = tokio::join!(state(&client, &blocked), cancel);
        assert_eq!(ended, "57014");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn strangers_get_errors_and_keep_nobody_out() {
    let (secure, admin) = Secure::start(1, "").await;
    let port = secure.cluster.address(1).port();
    let ssl_request = [8_u32, 80_877_103].map(u32::to_be_bytes).concat();
    let startup = raw::startup(3 << 16, &[("user", "dbos")]);

    let mut early = raw::Client::open(port);
    let together = [&ssl_request[..], &startup].concat();
    early.socket.write_all(&together).unwrap();
    let message = early.reply().unwrap().field('M').unwrap();
    assert!(message.contains("unencrypted data"), "{message}");

    let (mut late, mut reply) = (raw::Client::open(port), [0]);
    late.socket.write_all(&ssl_request).unwrap();
    late.socket.read_exact(&mut reply).unwrap();
    assert_eq!(&reply, b"S");
    late.socket.write_all(&startup).unwrap();
    late.socket.read_exact(&mut reply).unwrap();
    assert_eq!(reply, [21], "a TLS alert");

    // More than may wait for their login at once.
    let mut idle: Vec<_> = (0..300).map(|_| raw::Client::open(port)).collect();
    assert_eq!(query(&admin, "SELECT 1").await, "1");
    let own = secure.authority.user("dbos");
    secure.login(1, "user=dbos", Some(&own)).await.unwrap();
    assert_eq!(idle[0].socket.read(&mut reply).unwrap(), 0);
}
