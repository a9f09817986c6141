//! The server's life, its guards, and its failover between nodes.

use std::fs;
use std::io::{self, BufRead, BufReader};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::process::{Child, Command, Stdio};
use std::thread;

use serde_json::{Value, json};
use testkit::{Home, wait_until};

use super::{Dashboard, up};

/// `dbos dashboard`, which is killed on drop.
pub struct Foreground {
    child: Child,
    pub dashboard: Dashboard,
}

impl Foreground {
    pub fn start(home: &Home, flags: &[&str]) -> Self {
        Self::spawn(home.command(&[&["dashboard", "--json"], flags].concat()))
    }

    pub fn spawn(mut command: Command) -> Self {
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let line = BufReader::new(child.stdout.take().unwrap()).lines().next();
        let dashboard = Dashboard::of(&line.unwrap().unwrap(), "url");
        Self { child, dashboard }
    }
}

impl Drop for Foreground {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

#[test]
fn up_starts_a_guarded_dashboard_and_down_stops_it() {
    let home = Home::new();
    let dashboard = up(&home, "1");
    assert!(dashboard.address.starts_with("127.0.0.1:"));
    assert!(home.dbos(&["up"]).contains(&dashboard.url));
    assert!(home.dbos(&["cluster", "status"]).contains(&dashboard.url));
    let data = home.path().join("dbos/default");
    let record = fs::metadata(data.join("dashboard.json")).unwrap();
    assert_eq!(record.permissions().mode() & 0o777, 0o600);
    check_pages(&dashboard);
    check_guards(&dashboard);
    let port = dashboard.address.rsplit(':').next().unwrap();
    let second = home.output(&["dashboard", "--port", port]);
    assert!(
        second.code == Some(1) && second.stderr.contains("cannot listen"),
        "{second:?}"
    );

    home.dbos(&["down"]);
    assert!(TcpStream::connect(&dashboard.address).is_err());
    let without: Value = home
        .dbos(&["up", "--no-dashboard", "--json"])
        .parse()
        .unwrap();
    assert_eq!(without["dashboard"], Value::Null);
    let again = up(&home, "1");
    assert_eq!(again.panel("cluster/nodes", json!({})).len(), 1);
    // Another test may have taken the port meanwhile.
    assert_eq!(
        again.token == dashboard.token,
        again.address == dashboard.address
    );
    home.dbos(&["cluster", "destroy", "--yes"]);
    assert!(TcpStream::connect(&again.address).is_err() && !data.exists());
}

fn check_pages(dashboard: &Dashboard) {
    let page = dashboard.send("GET /?token=x", &["Sec-Fetch-Site: cross-site"], "");
    assert!(page.head.contains("default-src 'self'") && page.head.contains("text/html"));
    let quoted = page.body.split('"');
    let files: Vec<&str> = quoted
        .filter(|word| word.ends_with(".js") || word.ends_with(".css"))
        .collect();
    assert!(files.len() > 5);
    for file in files {
        assert_eq!(
            dashboard.send(&format!("GET /{file}"), &[], "").status,
            200,
            "{file}"
        );
    }
    dashboard
        .send("GET /../Cargo.toml", &[], "")
        .fails(404, "no such page");
    dashboard
        .post("panels/absent", json!({}))
        .fails(404, "no such panel");
    dashboard
        .post("panels/jobs/show", json!({}))
        .fails(422, "has 3 parameters");
    dashboard
        .post("panels/jobs/show", json!({"params": ["0", "1 OR true"]}))
        .fails(422, "22P02");
    dashboard
        .post("actions", json!({"action": "explode"}))
        .fails(422, "explode");
    dashboard
        .send("POST /api/panels/cluster/nodes", &[], "{")
        .fails(400, "JSON");
    dashboard
        .post("console", json!({"sql": " ".repeat(1 << 20)}))
        .fails(413, "limit");
}

fn check_guards(dashboard: &Dashboard) {
    let token = dashboard.authorization();
    let routes = [
        "GET /api/state",
        "POST /api/panels/cluster/nodes",
        "POST /api/console",
        "GET /app.js",
    ];
    for route in routes {
        dashboard
            .send(route, &[&token, "Host: other.example"], "")
            .fails(403, "Host");
        for header in [
            "Origin: http://127.0.0.1:1",
            "Origin: null",
            "Sec-Fetch-Site: same-site",
        ] {
            dashboard
                .send(route, &[&token, header], "")
                .fails(403, "another origin");
        }
    }
    dashboard
        .send("GET /", &["Host: other.example"], "")
        .fails(403, "Host");
    for route in [
        "POST /api/console",
        "POST /api/console.csv",
        "POST /api/actions",
    ] {
        for headers in [&[][..], &["Authorization: Bearer"], &[&format!("{token}0")]] {
            dashboard.send(route, headers, "").fails(401, "token");
        }
    }
    let origin = format!("Origin: http://{}", dashboard.address);
    assert_eq!(
        dashboard.send("GET /api/state", &[&origin], "").ok()["has_token"],
        false
    );
    assert_eq!(
        dashboard.send("GET /api/state", &[&token], "").ok()["has_token"],
        true
    );
}

#[test]
fn panels_keep_working_while_the_buttons_kill_and_pause_their_node() {
    let home = Home::new();
    home.dbos(&["cluster", "up", "--durability", "memory"]);
    let server = Foreground::start(&home, &[]);
    let dashboard = &server.dashboard;
    let processes = || dashboard.send("GET /api/state", &[], "").ok()["processes"].clone();
    let control = |command: &str, node: u16, seen: &Value| {
        dashboard.post(
            "actions",
            json!({"action": "node", "command": command, "node": node, "seen": seen}),
        )
    };
    let alive = |expected: [bool; 3]| {
        wait_until(&format!("the nodes to be {expected:?}"), || {
            let nodes = dashboard.panel("cluster/nodes", json!({}));
            nodes.iter().map(|node| &node["alive"]).eq(expected.iter())
        });
    };
    alive([true; 3]);
    let first = processes();
    control("kill", 1, &first[0]).ok();
    alive([false, true, true]);
    let stopped = json!({"node": 1, "state": "stopped", "pid": null});
    assert_eq!(processes()[0], stopped);
    control("restart", 1, &stopped).ok();
    alive([true; 3]);

    // Pages that still show the stopped node, or its first process, leave the new process alone.
    let restarted = processes();
    control("restart", 1, &stopped).fails(409, "has changed");
    control("kill", 1, &first[0]).fails(409, "has changed");
    assert_eq!(processes(), restarted);

    control("pause", 2, &first[1]).ok();
    alive([true, false, true]);
    assert_eq!(processes()[1]["state"], "paused");
    control("kill", 2, &first[1]).fails(409, "has changed");
    control("resume", 2, &processes()[1]).ok();
    control("kill", 9, &first[0]).fails(422, "9");
    home.dbos(&["down"]);
    dashboard
        .post("panels/cluster/nodes", json!({}))
        .fails(503, "no node");
}

/// Forwards one connection at a time to a port. Returns its own port.
fn serial_relay(port: u16) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let own = listener.local_addr().unwrap().port();
    let pump = |mut from: &TcpStream, mut to: &TcpStream| {
        let _ = io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Both);
    };
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(("127.0.0.1", port)) else {
                return;
            };
            thread::scope(|scope| {
                scope.spawn(|| pump(&server, &client));
                pump(&client, &server);
            });
        }
    });
    own
}

#[test]
fn a_slow_query_ends_on_a_server_that_is_too_busy_for_new_connections() {
    let (home, postgres) = (Home::new(), testkit::postgres(&[]));
    let port = serial_relay(postgres.port());
    let url = format!("postgresql://postgres@127.0.0.1:{port}/postgres");
    let server = Foreground::start(&home, &["--target", &url]);
    let query = json!({"sql": "SELECT 'do' || 'ne' FROM pg_sleep(3)"});
    let result = server.dashboard.post("console", query).ok();
    assert!(result.to_string().contains("done"), "{result}");
}
