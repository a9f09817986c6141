//! The problems of links. Node 1 reaches node 3 through a proxy on the loopback interface.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use super::Scene;

/// The largest piece of data that passes.
#[derive(Clone, Default)]
pub struct Link(Arc<AtomicUsize>);

pub fn cut(scene: &mut Scene) {
    route_through_proxy(scene);
}

pub fn drop_large_packets(scene: &mut Scene) {
    scene.link.0.store(1400, Ordering::Relaxed);
    route_through_proxy(scene);
}

pub fn repair(scene: &mut Scene) {
    scene.link.0.store(usize::MAX, Ordering::Relaxed);
}

fn route_through_proxy(scene: &mut Scene) {
    scene.shell("dbos cluster up --partitions 1");
    let config = std::fs::read_to_string(scene.site.path("dbos/default/node-1/config.toml"));
    let mut third = config.unwrap().parse::<toml::Table>().unwrap()["nodes"][2].clone();
    let peer: SocketAddr = third["peer"].as_str().unwrap().parse().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    third["peer"] = listener.local_addr().unwrap().to_string().into();
    let link = scene.link.clone();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(peer) else {
                continue;
            };
            for (from, to) in [(&client, &server), (&server, &client)] {
                let (from, to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
                let link = link.clone();
                thread::spawn(move || forward(from, to, &link));
            }
        }
    });
    scene
        .site
        .configure(1, &[("moved_nodes", vec![third].into())]);
    scene.shell("dbos cluster restart 1");
}

/// As in TCP, nothing passes after a piece that was dropped.
fn forward(mut from: TcpStream, mut to: TcpStream, link: &Link) -> io::Result<()> {
    let mut buffer = [0; 1 << 16];
    loop {
        let length = from.read(&mut buffer)?;
        if length == 0 || length > link.0.load(Ordering::Relaxed) {
            io::copy(&mut from, &mut io::sink())?;
            return to.shutdown(Shutdown::Both);
        }
        to.write_all(&buffer[..length])?;
    }
}
