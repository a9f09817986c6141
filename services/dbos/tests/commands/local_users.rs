//! Which Unix users a cluster without logins admits, and variables that demand more security.

use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{SocketAddr, UnixStream};

use rustix::process::Uid;
use testkit::raw::startup;
use testkit::{Home, PATIENCE};

use crate::site::Site;

const NOBODY: u32 = 65_534;
const REFUSAL: &str = "Unix user 65534 may not connect";

/// Runs `work` on a thread whose sockets belong to another Unix user.
fn as_nobody<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let thread = || {
        rustix::thread::set_thread_uid(Uid::from_raw(NOBODY)).unwrap();
        work()
    };
    std::thread::scope(|scope| scope.spawn(thread).join().unwrap())
}

/// Everything that the server sends before it closes the connection.
fn exchange(mut socket: impl Read + Write, request: &[u8]) -> String {
    socket.write_all(request).unwrap();
    let mut response = Vec::new();
    // A server that closes with unread input resets the connection after its response.
    let _ = socket.read_to_end(&mut response);
    String::from_utf8_lossy(&response).into_owned()
}

fn tcp(port: u16) -> TcpStream {
    let socket = TcpStream::connect(("127.0.0.1", port)).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    socket
}

fn unix(port: u16, suffix: &str) -> UnixStream {
    let name = SocketAddr::from_abstract_name(format!("dbos/.s.PGSQL.{port}{suffix}"));
    UnixStream::connect_addr(&name.unwrap()).unwrap()
}

/// The responses to a login over TCP, the Unix socket and shared memory.
fn logins(port: u16) -> [String; 3] {
    let request = [&startup(3 << 16, &[("user", "dbos")])[..], b"X\0\0\0\x04"].concat();
    let shared_memory = async {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let socket = unix(port, shm_stream::SOCKET_SUFFIX);
        socket.set_nonblocking(true).unwrap();
        let socket = tokio::net::UnixStream::from_std(socket).unwrap();
        let stream = shm_stream::Stream::connect(socket).await.unwrap();
        let (mut stream, mut response) = (&stream, Vec::new());
        stream.write_all(&request).await.unwrap();
        stream.read_to_end(&mut response).await.unwrap();
        String::from_utf8_lossy(&response).into_owned()
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    [
        exchange(tcp(port), &request),
        exchange(unix(port, ""), &request),
        runtime.unwrap().block_on(shared_memory),
    ]
}

#[track_caller]
fn assert_all_contain(responses: [String; 3], text: &str) {
    assert!(responses.iter().all(|r| r.contains(text)), "{responses:?}");
}

/// The status of a request without the token.
fn dashboard_status(url: &serde_json::Value) -> String {
    let port = url.as_str().unwrap().split([':', '/']).nth(4).unwrap();
    let request = b"GET /api/state HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    exchange(tcp(port.parse().unwrap()), request)[9..12].to_owned()
}

fn assert_closed(site: &Site, dashboard: &serde_json::Value) {
    let port = site.0.port();
    assert_all_contain(logins(port), "server_version");
    assert_eq!(dashboard_status(dashboard), "200");
    for directory in ["dbos/default", "dbos/default/node-1/data"] {
        let mode = site
            .path(directory)
            .metadata()
            .unwrap()
            .permissions()
            .mode();
        assert_eq!(mode & 0o777, 0o700, "{directory}");
    }
    as_nobody(|| {
        assert_all_contain(logins(port), REFUSAL);
        assert!(exchange(tcp(port + 100), b"").contains(REFUSAL));
        assert_eq!(dashboard_status(dashboard), "401");
    });
}

/// A task connects under its own Unix user, which is refused outside that task all the while.
fn assert_tasks_connect(site: &Site) {
    site.run("install --access-rules");
    site.sql("default", "CREATE USER ann");
    site.run("job run-as ann nobody");
    let ann = site.url("default", 1, "ann", "dbos");
    site.run(&format!(
        "job submit --target {ann} --cwd / --no-env -- sleep 600"
    ));
    let port = site.0.port();
    let script = format!(
        "id -u; psql $DBOS_TASK_URL -XAtwc 'SELECT current_user'; \
         psql -h @dbos -p {port} -U $DBOS_TASK_USER -XAtwc 'SELECT current_user' dbos"
    );
    let run = [
        "run", "--target", &ann, "--cwd", "/", "--no-env", "--", "sh", "-c", &script,
    ];
    assert_eq!(site.0.dbos(&run), "65534\nann\nann\n");
    as_nobody(|| assert_all_contain(logins(port), REFUSAL));
    site.run("job cancel 1");
}

#[test]
fn a_new_cluster_admits_only_its_own_user_root_and_its_tasks() {
    if !rustix::process::geteuid().is_root() {
        assert!(std::env::var_os("CI").is_none(), "this test needs root");
        return eprintln!("SKIPPED: only root can connect as another Unix user");
    }
    let site = Site(Home::new());
    let port = site.0.port();
    let up = site.json("up --nodes 1 --partitions 1");
    assert_closed(&site, &up["dashboard"]);
    assert_eq!(site.output("up").stderr, "");
    assert_tasks_connect(&site);

    site.refused("up --allow-local-users", 1, "dbos down");
    site.run("down");
    let up = site.json("up --allow-local-users");
    as_nobody(|| {
        assert_all_contain(logins(port), "server_version");
        assert_eq!(dashboard_status(&up["dashboard"]), "200");
    });
    assert_eq!(site.json("cluster status")["allow_local_users"], true);
}

#[test]
fn another_user_on_the_ports_of_a_stopped_node_receives_nothing() {
    if !rustix::process::geteuid().is_root() {
        assert!(std::env::var_os("CI").is_none(), "this test needs root");
        return eprintln!("SKIPPED: only root can listen as another Unix user");
    }
    let site = Site::new("--nodes 3 --partitions 1");
    let port = site.0.port();
    site.run("cluster kill 1");
    let sql = as_nobody(|| {
        let sql = TcpListener::bind(("127.0.0.1", port)).unwrap();
        let peers = TcpListener::bind(("127.0.0.1", port + 100)).unwrap();
        let (mut from_node, _) = peers.accept().unwrap();
        from_node.set_read_timeout(Some(PATIENCE)).unwrap();
        assert_eq!(from_node.read(&mut [0]).unwrap(), 0);
        sql.set_nonblocking(true).unwrap();
        sql
    });
    site.sql("default", "SELECT 1");
    assert_eq!(sql.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn a_cluster_from_before_the_owner_check_is_closed_too() {
    let site = Site::new("--nodes 1 --partitions 1");
    site.run("down");
    let stamp = site.path("dbos/default/node-1/data/NODE");
    let released = std::fs::read_to_string(&stamp)
        .unwrap()
        .replace("owner-check 1\n", "");
    std::fs::write(&stamp, released).unwrap();
    let directory = site.path("dbos/default");
    std::fs::set_permissions(&directory, PermissionsExt::from_mode(0o755)).unwrap();

    assert_eq!(site.output("cluster up").stderr, "");
    assert_eq!(site.json("cluster status")["allow_local_users"], false);
    assert!(logins(site.0.port())[0].contains("dbos.unix_owner"));
    let mode = std::fs::metadata(&directory).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
}

#[test]
fn a_variable_that_demands_security_is_honoured_or_refused() {
    let site = Site::new("--nodes 1 --partitions 1");
    let url = site.url("default", 1, "dbos", "dbos");
    for (variable, value, cause) in [
        ("PGCHANNELBINDING", "require", "channel binding"),
        ("PGCHANNELBINDING", "requir", "unset PGCHANNELBINDING"),
        ("PGREQUIRESSL", "1", "TLS"),
        ("PGREQUIREAUTH", "scram-sha-256", "unset PGREQUIREAUTH"),
        ("PGGSSENCMODE", "require", "unset PGGSSENCMODE"),
        ("PGSSLCERTMODE", "require", "unset PGSSLCERTMODE"),
        ("PGSSLMINPROTOCOLVERSION", "TLSv1.3", "unset PGSSLMIN"),
    ] {
        let run = |line: &str| site.command(line).env(variable, value).output().unwrap();
        let refused = run(&format!("sql --target {url} -c SELECT(1)"));
        let said = String::from_utf8_lossy(&refused.stderr);
        assert!(
            !refused.status.success() && said.contains(cause),
            "{variable}: {said}"
        );
        // It is meant for other servers than the user's own cluster.
        assert!(run("sql -c SELECT(1)").status.success(), "{variable}");
    }
}
