//! Damaged input never makes a decoder panic, or reserve more memory than its limit.
//!
//! The test here damages samples at random. `make fuzz` drives the same targets by coverage.

use bytes::BytesMut;

use super::frame::{self, Bind, Frontend, READ_BYTES};
use super::login::scram::{self, Verifier, example};

/// A name, valid samples, and a decoder that returns whether it has accepted its input.
pub type Target = (&'static str, Vec<Vec<u8>>, fn(&[u8]) -> bool);

pub fn targets() -> Vec<Target> {
    [vec![messages()], scram_messages()].concat()
}

fn message(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[kind][..], &(body.len() as u32 + 4).to_be_bytes(), body].concat()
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
