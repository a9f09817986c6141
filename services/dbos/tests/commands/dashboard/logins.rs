//! Logins and HTTPS on a secure cluster.

use std::net::TcpStream;
use std::process::Command;

use serde_json::json;
use testkit::Home;

use super::{Dashboard, Foreground, succeed};

const PASSWORD: &str = "p@ss word&user=dbos%41";

#[test]
fn a_user_logs_in_and_has_only_the_rights_of_her_role() {
    let home = Home::new();
    home.dbos(&[
        "cluster",
        "up",
        "--secure",
        "--nodes",
        "1",
        "--durability",
        "memory",
    ]);
    home.dbos(&[
        "sql",
        "-c",
        &format!("CREATE USER ann PASSWORD '{PASSWORD}'"),
    ]);
    let mut command = home.command(&["dashboard", "--json"]);
    command
        .env("PGPASSWORD", PASSWORD)
        .env("PGSSLCERT", home.path().join("dbos/default/tls/admin.pem"));
    let server = Foreground::spawn(command);
    let own = &server.dashboard;
    let log_in = |role: &str, password: &str| {
        let body = json!({"role": role, "password": password});
        own.send("POST /api/login", &[], &body.to_string())
    };
    let session = || Dashboard {
        token: log_in("ann", PASSWORD).ok()["token"]
            .as_str()
            .unwrap()
            .into(),
        url: own.url.clone(),
        address: own.address.clone(),
    };
    assert_eq!(own.send("GET /api/login", &[], "").ok()["has_logins"], true);
    log_in("ann", "").fails(422, "a password");
    for role in ["ann", "dbos", "absent"] {
        log_in(role, "wrong").fails(401, "password");
    }

    let (ann, second) = (session(), session());
    let who = |user: &Dashboard| user.post("console", json!({"sql": "SELECT session_user"}));
    assert_eq!(who(&ann).ok()["rows"], json!([["ann"]]));
    assert_eq!(who(own).ok()["rows"], json!([["dbos"]]));
    let monitored = json!({"params": ["1", "0"]});
    own.post("panels/cluster/sessions", monitored.clone()).ok();
    ann.post("panels/cluster/sessions", monitored)
        .fails(422, "42501");
    ann.post("console", json!({"sql": "SET ROLE dbos", "write": true}))
        .fails(422, "42501");
    ann.post(
        "actions",
        json!({"action": "node", "command": "kill", "node": 1, "seen": {"state": "running"}}),
    )
    .fails(422, "can be controlled");

    second.post("logout", json!({})).ok();
    who(&second).fails(401, "token");
    who(&ann).ok();
    home.dbos(&["sql", "-c", "ALTER ROLE ann PASSWORD 'another'"]);
    who(&ann).fails(422, "28P01");
    who(&ann).fails(401, "token");
    check_https(&home, own);
}

fn check_https(home: &Home, dashboard: &Dashboard) {
    let roots = home.path().join("dbos/default/tls/ca.crt");
    let _silent = TcpStream::connect(&dashboard.address).unwrap();
    let fetch = || {
        let mut node = Command::new("node");
        node.args([
            "-e",
            "https.get(process.argv[1], (r) => process.exit(r.statusCode - 200))",
        ]);
        node.arg(format!("https://{}/", dashboard.address));
        succeed(home, node.env("NODE_EXTRA_CA_CERTS", &roots));
    };
    fetch();
    home.dbos(&["cluster", "cert", "rotate", "--authority"]);
    fetch();
    let keyless = home.output(&["dashboard", "--certificate", roots.to_str().unwrap()]);
    assert!(
        keyless.stderr.contains("no unencrypted PEM key"),
        "{keyless:?}"
    );
}
