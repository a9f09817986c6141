//! A damaged startup packet never makes the server panic, or reserve more memory than its limit.
//!
//! The test here damages samples at random. `make fuzz` drives the same target by coverage.

use bytes::BytesMut;
use futures::FutureExt;
use pg_wire::startup::{Encryption, STARTUP_BYTES_MAX};

use super::startup::{self, Opened};

/// A name, valid samples, and a decoder that returns whether it has accepted its input.
pub type Target = (&'static str, Vec<Vec<u8>>, fn(&[u8]) -> bool);

fn startup_packet(version: u32, pairs: &[(&str, &str)]) -> Vec<u8> {
    let mut body = version.to_be_bytes().to_vec();
    for (name, value) in pairs {
        body.extend(format!("{name}\0{value}\0").bytes());
    }
    body.push(0);
    with_length(&body)
}

fn with_length(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

fn opens(bytes: &[u8]) -> bool {
    let mut socket = tokio::io::join(bytes, tokio::io::sink());
    let mut input = BytesMut::with_capacity(1 << 10);
    let opening = startup::open(&mut socket, &mut input, Encryption::Offered);
    let opened = opening.now_or_never().unwrap();
    assert!(input.capacity() <= 2 * STARTUP_BYTES_MAX);
    !matches!(opened, Err(_) | Ok(Opened::Gone))
}

pub fn startup_packets() -> Target {
    let words = |words: &[u32]| words.iter().flat_map(|word| word.to_be_bytes()).collect();
    let options = "-c role=r --statement-timeout=5s -cdbos.request=7 -c search_path=a,\\ b";
    let settings = [
        ("user", "é"),
        ("TimeZone", "+01:30"),
        ("DateStyle", "ISO, MDY"),
    ];
    let samples = [
        startup_packet(3 << 16, &[("user", "u"), ("options", options)]),
        startup_packet(3 << 16 | 2, &[("user", "u"), ("_pq_.x", "1")]),
        startup_packet(3 << 16, &settings),
        words(&[8, 80_877_103]),
        words(&[16, 80_877_102, 7, 9]),
    ];
    ("startup", samples.into(), |bytes| {
        // With the right length, a damaged packet gets past the first check.
        let body = bytes.get(4..).unwrap_or_default();
        opens(bytes) | opens(&with_length(body))
    })
}

#[test]
fn seeded() {
    let (_, samples, decode) = startup_packets();
    testkit::fuzz::run(&samples, decode);
}
