//! Damaged frames never make a decoder panic, or reserve more memory than a frame's limit.
//!
//! The test here damages samples at random. `make fuzz` drives the same targets by coverage.

use bytes::Bytes;
use futures::FutureExt;
use protobuf::Message as _;
use raft::eraftpb::{Entry, Message};

use kernel_api::Value;
use kernel_api::protocol::*;
use kernel_base::error::Error;

/// A name, valid samples, and a decoder that returns whether it has accepted its input.
pub type Target = (&'static str, Vec<Vec<u8>>, fn(&[u8]) -> bool);

pub fn targets() -> Vec<Target> {
    vec![peer_frames(), parameter_lists()]
}

fn frames() -> [frame::Body; 4] {
    let mut append = Message::default();
    append.mut_entries().push(Entry {
        data: Bytes::from_static(b"entry"),
        ..Entry::default()
    });
    let message = append.write_to_bytes().unwrap().into();
    let failure = to_failure(&Error::new("23505", "duplicate").detail("key").hint("retry"));
    [
        frame::Body::Hello(Hello {
            protocol: PROTOCOL,
            cluster: Bytes::from_static(&[7; 16]),
            ..Hello::default()
        }),
        frame::Body::Raft(RaftBatch {
            messages: vec![GroupMessage { group: 1, message }],
        }),
        frame::Body::Call(Call {
            id: 1,
            seen: u64::MAX,
            body: Some(call::Body::SnapshotTs(SnapshotTs {
                group: 7,
                passes_large: false,
                branch: Some(1),
            })),
        }),
        frame::Body::Answer(Answer {
            id: 1,
            seen: 2,
            body: Some(answer::Body::Failure(failure)),
        }),
    ]
}

/// Also decodes what the first frame holds.
fn decodes(bytes: &[u8]) -> bool {
    let mut reader = FrameReader::new(bytes);
    let frame = reader.next().now_or_never().unwrap();
    assert!(reader.into_buffered().capacity() <= FRAME_BYTES_MAX + (1 << 20));
    match frame {
        Ok(Some(frame::Body::Raft(batch))) => batch
            .messages
            .iter()
            .all(|own| Message::parse_from_carllerche_bytes(&own.message).is_ok()),
        Ok(Some(frame::Body::Answer(Answer {
            body: Some(answer::Body::Failure(failure)),
            ..
        }))) => !from_failure(failure).to_string().is_empty(),
        other => matches!(other, Ok(Some(_))),
    }
}

fn peer_frames() -> Target {
    let samples = frames().map(|body| encode_frame(body).to_vec());
    ("peer-frames", samples.into(), |bytes| {
        // With the right length, a damaged frame gets past the first check.
        let body = bytes.get(4..).unwrap_or_default();
        decodes(bytes) | decodes(&[&(body.len() as u32).to_be_bytes(), body].concat())
    })
}

fn parameter_lists() -> Target {
    let values = [
        Value::Int8(-1),
        Value::Text("täst".into()),
        Value::Numeric(kernel_sql::numeric::parse("-123.4500").unwrap()),
        Value::Record(vec![Value::Uuid([9; 16]), Value::Null].into()),
    ];
    (
        "peer-values",
        vec![encode_values(&values).to_vec()],
        |bytes| {
            let decoded = decode_values(Bytes::copy_from_slice(bytes));
            let decoded =
                decoded.inspect(|values| assert!(values.capacity() <= 4 + 2 * bytes.len()));
            decoded.is_ok()
        },
    )
}

#[test]
fn seeded() {
    for (name, samples, decode) in targets() {
        println!("{name}");
        testkit::fuzz::run(&samples, decode);
    }
}
