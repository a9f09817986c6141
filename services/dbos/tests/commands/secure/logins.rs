//! The commands log in with libpq's parameters and variables, at a node and at PostgreSQL.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::process::Command;

use dbos_client::{Client, Target};
use testkit::{Home, wait_until};

use super::{SMALL, command, fails, file, issue, json, ok, run, sql, text, whoami};

const USERS: &str = "CREATE USER ann PASSWORD 's3cret'; CREATE USER bob";

/// The server at `address` has the users of [`USERS`] and a certificate of the home's cluster.
fn check_logins(home: &Home, address: &str, database: &str) {
    let roots = file(home, "tls/ca.crt").display().to_string();
    let url = |login: &str, query: &str| format!("postgres://{login}@{address}/{database}{query}");
    let verified = |mode: &str| format!("?sslmode={mode}&sslrootcert={roots}");
    let queries = [verified("verify-ca"), verified("verify-full")];
    for query in ["", "?sslmode=require", &queries[0], &queries[1]] {
        let who = ok(&mut whoami(home, &url("ann:s3cret", query)));
        assert_eq!(who, "who\nann\n");
    }
    let bob = home.path().join("bob/bob.pem");
    let mut from_variables = whoami(home, &url("bob", ""));
    from_variables.env("PGSSLCERT", &bob).env("PGSSLKEY", &bob);
    from_variables.env("PGSSLMODE", "verify-full");
    let who = ok(from_variables.env("PGSSLROOTCERT", &roots));
    assert_eq!(who, "who\nbob\n");
    let who = ok(whoami(home, &url("ann", "")).env("PGPASSWORD", "s3cret"));
    assert_eq!(who, "who\nann\n");

    for target in [url("ann:s3cret", &queries[1]), url("ann:s3cret", "")] {
        let who = tokio::runtime::Runtime::new().unwrap().block_on(async {
            let client = Client::connect(&Target::parse(&target)?).await?;
            let rows = client
                .call_rows(0, "SELECT current_user::text", &[])
                .await?;
            rows.field::<String>(0, 0)
        });
        assert_eq!(who.unwrap(), "ann", "over the lean connection");
    }

    fails(&mut whoami(home, &url("ann", "")), "asks for a password");
    let plain = url("ann:s3cret", "?sslmode=disable");
    assert!(!fails(&mut whoami(home, &plain), "28000").contains("s3cret"));
    for line in ["sql -c ;", "top --once", "fs ls", "bench read"] {
        let line = format!("{line} --target {}", url("ann:wr0ng", ""));
        let said = fails(&mut command(home, &line), "28P01");
        assert!(!said.contains("wr0ng"), "{said}");
    }
    // The address is right, but the certificate does not have this name.
    let (ip, port) = address.split_once(':').unwrap();
    let renamed = |mode: &str| {
        let query = verified(mode);
        format!("postgres://ann:s3cret@other.invalid:{port}/{database}{query}&hostaddr={ip}")
    };
    ok(&mut whoami(home, &renamed("verify-ca")));
    fails(&mut whoami(home, &renamed("verify-full")), "other.invalid");
    let missing = url("bob", "?sslcert=/nowhere.pem");
    fails(&mut whoami(home, &missing), "sslcert /nowhere.pem");
}

fn start(home: &Home) -> String {
    run(home, &format!("cluster up --secure --nodes 1 {SMALL}"));
    sql(home, USERS);
    issue(home, "bob", "bob", "1h")
}

#[test]
fn commands_and_psql_log_in_at_a_secure_node() {
    let home = Home::new();
    let bob = start(&home);
    check_logins(&home, &format!("127.0.0.1:{}", home.port()), "dbos");
    let refusals = "SELECT count(*) FROM pg_catalog.dbos_audit \
        WHERE event = 'login_refused' AND user_name = 'eve'";
    let eve = format!("postgres://eve:x@127.0.0.1:{}/dbos", home.port());
    fails(
        &mut command(&home, &format!("fs ls --target {eve}")),
        "28P01",
    );
    wait_until("the refusal is recorded", || sql(&home, refusals) != "0");
    assert_eq!(sql(&home, refusals), "1", "it is not retried");

    let admin = text(&json(&home, "cluster status")["nodes"][0]["url"]);
    for (url, role) in [(&admin, "dbos\n"), (&bob, "bob\n")] {
        let mut psql = Command::new("psql");
        assert_eq!(ok(psql.args(["-XAtc", "SELECT current_user", url])), role);
    }
    let key = home.path().join("bob/bob.pem");
    fs::set_permissions(key, fs::Permissions::from_mode(0o644)).unwrap();
    fails(&mut whoami(&home, &bob), "chmod 600");
    let mut unknown = command(&home, "cluster cert issue eve");
    fails(&mut unknown, "there is no role");
}

#[test]
fn commands_log_in_at_postgresql() {
    let (home, server) = (Home::new(), testkit::postgres(&[]));
    start(&home);
    let strict = format!("{}?sslmode=require", server.url());
    fails(&mut whoami(&home, &strict), "does not support TLS");
    let data = server.directory().join("data");
    let owner = fs::metadata(&data).unwrap();
    for name in ["node.pem", "ca.crt"] {
        fs::copy(file(&home, "node-1/tls").join(name), data.join(name)).unwrap();
        chown(data.join(name), Some(owner.uid()), Some(owner.gid())).unwrap();
    }
    let rules = "host all postgres 127.0.0.1/32 trust\nhostssl all bob 127.0.0.1/32 cert\n\
        hostssl all ann 127.0.0.1/32 scram-sha-256\nhostnossl all old 127.0.0.1/32 trust\n";
    fs::write(data.join("pg_hba.conf"), rules).unwrap();
    let settings = "ssl = on\nssl_cert_file = 'node.pem'\nssl_key_file = 'node.pem'\n\
        ssl_ca_file = 'ca.crt'\n";
    fs::write(data.join("postgresql.auto.conf"), settings).unwrap();
    let setup = format!("{USERS}; CREATE USER old; SELECT pg_reload_conf()");
    home.dbos(&["sql", "--target", &server.url(), "-c", &setup]);
    wait_until("PostgreSQL offers TLS", || {
        whoami(&home, &strict).output().unwrap().status.success()
    });
    let address = format!("127.0.0.1:{}", server.port());
    check_logins(&home, &address, "postgres");
    // A URL that worked without TLS still does.
    let old = format!("postgres://old:x@{address}/postgres");
    assert_eq!(ok(&mut whoami(&home, &old)), "who\nold\n");
}
