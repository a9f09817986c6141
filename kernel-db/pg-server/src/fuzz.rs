//! Damaged input never makes a decoder panic, or reserve more memory than its limit.
//!
//! The test here damages samples at random. `make fuzz` drives the same targets by coverage.

use bytes::BytesMut;
use futures::FutureExt;

use super::connection::READ_BYTES;
use super::frame::{self, Bind, Frontend};
use super::login::scram::{self, Verifier, example};
use super::startup::{self, Encryption, Opened, STARTUP_BYTES_MAX};

/// A name, valid samples, and a decoder that returns whether it has accepted its input.
pub type Target = (&'static str, Vec<Vec<u8>>, fn(&[u8]) -> bool);

pub fn targets() -> Vec<Target> {
    [vec![startup_packets(), messages()], scram_messages()].concat()
}

fn startup_packet(version: u32, pairs: &[(&str, &str)]) -> Vec<u8> {
    let mut body = version.to_be_bytes().to_vec();
    for (name, value) in pairs {
        body.extend(format!("{name}\0{value}\0").bytes());
    }
    body.push(0);
    message(0, &body).split_off(1)
}

fn message(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[kind][..], &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

fn opens(bytes: &[u8]) -> bool {
    let mut socket = tokio::io::join(bytes, tokio::io::sink());
    let mut input = BytesMut::with_capacity(1 << 10);
    let opening = startup::open(&mut socket, &mut input, Encryption::Offered);
    let opened = opening.now_or_never().unwrap();
    assert!(input.capacity() <= 2 * STARTUP_BYTES_MAX);
    !matches!(opened, Err(_) | Ok(Opened::Gone))
}

fn startup_packets() -> Target {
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
        opens(bytes) | opens(&message(0, body)[1..])
    })
}

fn decodes(bytes: &[u8]) -> bool {
    const MESSAGE_BYTES_MAX: usize = 1 << 16;
    let mut input = BytesMut::from(bytes);
    while let Ok(Some((message, _))) = frame::next(&mut input, MESSAGE_BYTES_MAX) {
        if let Frontend::Bind(body) = message {
            let mut bind = Bind::read_exact(&body).unwrap();
            let values = (0..bind.parameters).filter_map(|_| bind.next_parameter());
            assert!(values.map(<[u8]>::len).sum::<usize>() < body.len());
        }
    }
    assert!(input.capacity() <= 2 * (MESSAGE_BYTES_MAX + READ_BYTES));
    input.is_empty()
}

fn messages() -> Target {
    let bind = b"p\0s\0\0\x01\0\x01\0\x02\0\0\0\x02ab\xff\xff\xff\xff\0\x01\0\x01";
    let samples = [
        message(b'Q', b"SELECT 1\0"),
        message(b'P', b"s\0SELECT $1\0\0\x01\0\0\0\x17"),
        message(b'B', bind),
        message(b'D', b"Ss\0"),
        message(b'C', b"Pp\0"),
        message(b'f', b"why\0"),
        [message(b'E', b"p\0\0\0\0\x05"), message(b'S', b"")].concat(),
    ];
    ("messages", samples.into(), |bytes| {
        let (kind, body) = (bytes.first().unwrap_or(&0), bytes.get(5..));
        // The short path reads a Bind that nothing has checked.
        let unchecked = Bind::read_exact(body.unwrap_or_default()).is_some();
        decodes(bytes) | decodes(&message(*kind, body.unwrap_or_default())) | unchecked
    })
}

fn scram_messages() -> Vec<Target> {
    fn initial(first: &str) -> Vec<u8> {
        example::initial("SCRAM-SHA-256", first)
    }
    let framed = message(b'p', &initial(example::FIRST));
    vec![
        ("scram-frame", vec![framed], |bytes| {
            let body = scram::take_message(&mut BytesMut::from(bytes));
            matches!(body, Ok(Some(body)) if example::start(&body).is_ok())
        }),
        ("scram-first", vec![example::FIRST.into()], |bytes| {
            let initial = initial(&String::from_utf8_lossy(bytes));
            let exchange = example::start(&initial);
            exchange.is_ok_and(|exchange| exchange.challenge.len() < initial.len() + 100)
        }),
        ("scram-last", vec![example::LAST.into()], |bytes| {
            let exchange = example::start(&initial(example::FIRST)).unwrap();
            let finished = exchange.finish(bytes);
            let is_logged_in = matches!(finished, Ok(Some(_)));
            assert_eq!(is_logged_in, bytes == example::LAST.as_bytes());
            finished.is_ok()
        }),
        ("scram-verifier", vec![example::VERIFIER.into()], |bytes| {
            Verifier::parse(&String::from_utf8_lossy(bytes)).is_some()
        }),
    ]
}

#[test]
fn seeded() {
    for (name, samples, decode) in targets() {
        println!("{name}");
        testkit::fuzz::run(&samples, decode);
    }
}
