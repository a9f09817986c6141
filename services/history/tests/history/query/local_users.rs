//! The port does not let another Unix user into a cluster without logins.

use std::io::{Read, Write};
use std::net::TcpStream;

use rustix::process::{Uid, geteuid};

use super::{SERVE, Server, assert_contains};
use crate::fixture::Fixture;

/// Everything that the port sends for a login, on a socket of the Unix user `uid`.
fn log_in(port: u16, uid: u32) -> String {
    let exchange = move || {
        rustix::thread::set_thread_uid(Uid::from_raw(uid)).unwrap();
        let mut socket = TcpStream::connect(("127.0.0.1", port)).unwrap();
        let startup = testkit::raw::startup(3 << 16, &[("user", "dbos")]);
        let request = [&startup[..], b"X\0\0\0\x04"].concat();
        socket.write_all(&request).unwrap();
        let mut response = Vec::new();
        // A server that closes with unread input resets the connection after its response.
        let _ = socket.read_to_end(&mut response);
        String::from_utf8_lossy(&response).into_owned()
    };
    std::thread::spawn(exchange).join().unwrap()
}

#[test]
fn another_unix_user_is_refused() {
    if !geteuid().is_root() {
        let reason = "only root can connect as another Unix user";
        assert!(std::env::var("CI").as_deref() != Ok("true"), "{reason}");
        return eprintln!("SKIPPED: {reason}");
    }
    let fixture = Fixture::start();
    let server = Server::start(&mut fixture.command(&SERVE));
    let refused = log_in(server.port, 65_534);
    assert_contains(&refused, "28000");
    assert_contains(&refused, "Unix user 65534 may not connect");
    assert_contains(&log_in(server.port, 0), "server_version");
}
