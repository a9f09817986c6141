//! Cuts the client's byte stream into messages.
//!
//! The codec's decoders trust their input: they index past the end of a short body and read on into the next message. So
//! a message is cut out first, its structure is checked against its length, and only then it is decoded. What cannot be
//! resynchronised (unknown type, impossible length, broken structure) is a fatal 08P01; a text that is not UTF-8 is an
//! ordinary 22021. Left out: FunctionCall (0A000).

use bytes::{Buf, Bytes, BytesMut};
use pgwire::messages::extendedquery::{Close, Describe, Execute, Parse};
use pgwire::messages::simplequery::Query;
use pgwire::messages::{DecodeContext, Message};

use crate::error::{Error, Result, protocol};

/// The room that a reader makes for one read. Its buffer grows for large messages.
pub const READ_BYTES: usize = 16 << 10;
/// Type byte and length.
const HEADER: usize = 5;
/// PostgreSQL's own limit. A longer message is taken for a broken stream.
const DISCARDED_BYTES_MAX: usize = 1 << 30;

/// A message of the client after startup.
#[derive(Debug)]
pub enum Frontend {
    Query(String),
    Parse(Parse),
    /// To be read by `Bind::read`.
    Bind(Bytes),
    Describe(Describe),
    Execute(Execute),
    Close(Close),
    Flush,
    Sync,
    Terminate,
    CopyData(Bytes),
    CopyDone,
    /// With the client's reason.
    CopyFail(String),
    /// A message of COPY for which there was no memory.
    CopyRefused(Error),
    /// Well-formed, but not acceptable; the connection goes on. `extended`: errors last until Sync.
    Refused {
        error: Error,
        extended: bool,
    },
}

/// What a message begins with.
#[derive(Clone, Copy)]
pub struct Head {
    kind: u8,
    /// Size on the wire.
    pub total: usize,
}

impl Head {
    /// It carries nothing, and what waits may wait for it.
    #[inline]
    pub fn is_needed(self) -> bool {
        b"SHX".contains(&self.kind) || self.kind == b'c' && self.total == HEADER
    }

    /// 54000 if its body is longer than `max_bytes`.
    #[inline]
    pub fn check_size(self, max_bytes: usize) -> Result<()> {
        let body = self.total - HEADER;
        if body <= max_bytes {
            return Ok(());
        }
        Err(too_long(body, max_bytes))
    }

    /// In the place of the message, which was thrown away.
    pub fn refused(self, error: Error) -> Frontend {
        if b"dcf".contains(&self.kind) {
            return Frontend::CopyRefused(error);
        }
        Frontend::Refused {
            error,
            extended: !b"QF".contains(&self.kind),
        }
    }
}

/// The head of the next message, or `None` if more bytes are needed. An error is fatal.
///
/// A message with a statement or data may exceed `max_bytes`. The caller must then discard it,
/// because a client that is still sending would not see an error before the connection closes.
#[inline]
pub fn head(input: &[u8], max_bytes: usize) -> Result<Option<Head>> {
    if input.is_empty() {
        return Ok(None);
    }
    let kind = input[0];
    if !b"QPBDECHSXFdcf".contains(&kind) {
        return Err(protocol(format!("invalid frontend message type {kind}")));
    }
    if input.len() < HEADER {
        return Ok(None);
    }
    let length = i32::from_be_bytes([input[1], input[2], input[3], input[4]]);
    let Some(body) = usize::try_from(length).ok().and_then(|n| n.checked_sub(4)) else {
        return Err(protocol("invalid message length"));
    };
    let total = HEADER + body;
    let head = Head { kind, total };
    if body > DISCARDED_BYTES_MAX || !b"QPBFd".contains(&kind) {
        head.check_size(max_bytes)?;
    }
    Ok(Some(head))
}

/// The next whole message and its size on the wire, or `None` if more bytes are needed. An error is fatal.
#[inline]
pub fn next(input: &mut BytesMut, max_bytes: usize) -> Result<Option<(Frontend, usize)>> {
    let Some(head @ Head { kind, total }) = head(input, max_bytes)? else {
        return Ok(None);
    };
    head.check_size(max_bytes)?;
    if input.len() < total {
        // One allocation for a large message instead of one for each read, with room for the last read too.
        input.reserve(total - input.len() + READ_BYTES);
        return Ok(None);
    }
    let mut frame = input.split_to(total);
    frame.advance(HEADER);
    decode(kind, frame).map(|message| Some((message, total)))
}

fn decode(kind: u8, mut body: BytesMut) -> Result<Frontend> {
    if let Err(error) = check(kind, &body)? {
        return Ok(Frontend::Refused {
            error,
            extended: kind != b'Q',
        });
    }
    Ok(match kind {
        b'Q' => Frontend::Query(decoded::<Query>(&mut body)?.query),
        b'P' => Frontend::Parse(decoded(&mut body)?),
        b'B' => Frontend::Bind(body.freeze()),
        b'D' => Frontend::Describe(decoded(&mut body)?),
        b'E' => Frontend::Execute(decoded(&mut body)?),
        b'C' => Frontend::Close(decoded(&mut body)?),
        b'H' => Frontend::Flush,
        b'S' => Frontend::Sync,
        b'X' => Frontend::Terminate,
        b'F' => Frontend::Refused {
            error: Error::unsupported("the FunctionCall message"),
            extended: false,
        },
        b'd' => Frontend::CopyData(body.freeze()),
        b'c' => Frontend::CopyDone,
        _ => Frontend::CopyFail(String::from_utf8_lossy(&body).trim_end_matches('\0').into()),
    })
}

fn decoded<M: Message>(body: &mut BytesMut) -> Result<M> {
    let length = body.len() + 4;
    M::decode_body(body, length, &DecodeContext::default())
        .map_err(|error| protocol(error.to_string()))
}

/// Checks that the body has exactly the fields of its type. The outer error is fatal, the inner one is not.
fn check(kind: u8, body: &[u8]) -> Result<Result<()>> {
    let mut fields = Fields::of(body);
    let whole = match kind {
        b'Q' => fields.text().is_some(),
        b'P' => {
            let texts = fields.text().and(fields.text());
            texts.and(fields.array::<4>()).is_some()
        }
        b'B' => fields.bind().is_some(),
        b'D' | b'C' => fields.target() && fields.text().is_some(),
        b'E' => fields.text().and(fields.take(4)).is_some(),
        b'H' | b'S' | b'X' => true,
        _ => return Ok(Ok(())),
    };
    if !whole || fields.at != body.len() {
        return Err(invalid(kind));
    }
    if !fields.utf8 {
        return Ok(Err(Error::new(
            sqlstate::CHARACTER_NOT_IN_REPERTOIRE,
            "invalid byte sequence for encoding \"UTF8\"",
        )));
    }
    Ok(Ok(()))
}

/// Binds a prepared statement to parameters. Its fields are read where they are: nearly every request has one.
pub struct Bind<'a> {
    pub portal: &'a str,
    pub statement: &'a str,
    pub parameter_formats: &'a [[u8; 2]],
    /// Their number.
    pub parameters: usize,
    /// At the next of them.
    rest: Fields<'a>,
    pub result_formats: &'a [[u8; 2]],
}

impl<'a> Bind<'a> {
    #[inline]
    pub fn read(body: &'a [u8]) -> Result<Self> {
        Fields::of(body).bind().ok_or_else(|| invalid(b'B'))
    }

    /// For a body that has not been checked. `None` if it is malformed in any way.
    #[inline]
    pub fn read_exact(body: &'a [u8]) -> Option<Self> {
        let mut fields = Fields::of(body);
        let bind = fields.bind()?;
        (fields.utf8 && fields.at == body.len()).then_some(bind)
    }

    /// `None`: NULL.
    #[inline]
    pub fn next_parameter(&mut self) -> Option<&'a [u8]> {
        self.rest.value().flatten()
    }
}

/// A walk over a body that never leaves it. `None`: it ends too early.
#[derive(Clone, Copy)]
struct Fields<'a> {
    body: &'a [u8],
    at: usize,
    utf8: bool,
}

impl<'a> Fields<'a> {
    #[inline]
    fn of(body: &'a [u8]) -> Self {
        let (at, utf8) = (0, true);
        Self { body, at, utf8 }
    }

    #[inline]
    fn take(&mut self, n: usize) -> Option<&'a [u8]> {
        let taken = self.body[self.at..].get(..n)?;
        self.at += n;
        Some(taken)
    }

    #[inline]
    fn text(&mut self) -> Option<&'a str> {
        let end = self.body[self.at..].iter().position(|&b| b == 0)?;
        let text = std::str::from_utf8(self.take(end)?);
        self.utf8 &= text.is_ok();
        self.at += 1;
        Some(text.unwrap_or_default())
    }

    fn target(&mut self) -> bool {
        matches!(self.take(1), Some(b"S" | b"P"))
    }

    #[inline]
    fn count(&mut self) -> Option<usize> {
        let count = u16::from_be_bytes(self.take(2)?.try_into().ok()?);
        Some(count.into())
    }

    #[inline]
    fn array<const WIDTH: usize>(&mut self) -> Option<&'a [[u8; WIDTH]]> {
        let n = self.count()?;
        Some(self.take(n * WIDTH)?.as_chunks().0)
    }

    /// `Some(None)`: NULL.
    #[inline]
    fn value(&mut self) -> Option<Option<&'a [u8]>> {
        match i32::from_be_bytes(self.take(4)?.try_into().ok()?) {
            -1 => Some(None),
            // Other negative lengths mean nothing.
            length => self.take(usize::try_from(length).ok()?).map(Some),
        }
    }

    #[inline]
    fn bind(&mut self) -> Option<Bind<'a>> {
        let (portal, statement) = (self.text()?, self.text()?);
        let parameter_formats = self.array()?;
        let parameters = self.count()?;
        let rest = *self;
        for _ in 0..parameters {
            self.value()?;
        }
        Some(Bind {
            portal,
            statement,
            parameter_formats,
            parameters,
            rest,
            result_formats: self.array()?,
        })
    }
}

#[cold]
fn too_long(bytes: usize, max_bytes: usize) -> Error {
    let message = format!("message of {bytes} bytes exceeds the limit of {max_bytes} bytes");
    Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message)
        .hint("split the work into smaller statements, or raise message_bytes_max")
}

fn invalid(kind: u8) -> Error {
    let kind = char::from(kind);
    protocol(format!("invalid message format: message type \"{kind}\""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn message(kind: u8, body: &[u8]) -> BytesMut {
        let mut bytes = BytesMut::new();
        bytes.extend_from_slice(&[kind]);
        bytes.extend_from_slice(&(body.len() as i32 + 4).to_be_bytes());
        bytes.extend_from_slice(body);
        bytes
    }

    #[test]
    fn every_prefix_of_a_bind_waits_and_every_shortened_body_is_refused() {
        let body = b"p\0s\0\0\x01\0\x01\0\x02\0\0\0\x02ab\xff\xff\xff\xff\0\x01\0\x01";
        let whole = message(b'B', body);
        for n in 0..whole.len() {
            assert!(
                next(&mut BytesMut::from(&whole[..n]), 1000)
                    .unwrap()
                    .is_none()
            );
        }
        let (bind, size) = next(&mut whole.clone(), 1000).unwrap().unwrap();
        assert_eq!(size, whole.len());
        let Frontend::Bind(bind) = bind else {
            panic!("{bind:?}")
        };
        let mut bind = Bind::read(&bind).unwrap();
        assert_eq!((bind.portal, bind.statement), ("p", "s"));
        assert_eq!(bind.parameters, 2);
        assert_eq!(bind.next_parameter(), Some(&b"ab"[..]));
        assert_eq!(bind.next_parameter(), None);
        assert_eq!(bind.result_formats, [[0, 1]]);
        for n in 0..body.len() {
            let error = next(&mut message(b'B', &body[..n]), 1000).unwrap_err();
            assert_eq!(error.sqlstate(), "08P01", "cut at {n}");
        }
    }

    #[test]
    fn a_large_message_has_room_as_soon_as_its_length_is_known() {
        let whole = message(b'B', &[0; 1 << 20]);
        let mut input = BytesMut::from(&whole[..100]);
        assert!(next(&mut input, whole.len()).unwrap().is_none());
        assert!(input.capacity() >= whole.len() + READ_BYTES);
    }

    #[test]
    fn a_broken_message_does_not_eat_the_next_one() {
        let mut bytes = message(b'E', b"portal-without-end");
        bytes.extend_from_slice(&message(b'S', b""));
        assert_eq!(next(&mut bytes, 1000).unwrap_err().sqlstate(), "08P01");
        assert!(matches!(
            next(&mut bytes, 1000).unwrap(),
            Some((Frontend::Sync, 5))
        ));
    }

    #[test]
    fn bounds_and_encodings_are_named() {
        let long = next(&mut message(b'Q', &[b'x'; 101]), 100).unwrap_err();
        assert_eq!(long.sqlstate(), "54000");
        let mut negative = BytesMut::from(&b"Q\xff\xff\xff\xff"[..]);
        assert_eq!(next(&mut negative, 100).unwrap_err().sqlstate(), "08P01");
        let (latin, _) = next(&mut message(b'Q', b"select '\xe9'\0"), 100)
            .unwrap()
            .unwrap();
        let Frontend::Refused { error, extended } = latin else {
            panic!("{latin:?}")
        };
        assert_eq!((error.sqlstate(), extended), ("22021", false));
    }

    proptest! {
        #[test]
        fn random_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let mut input = BytesMut::from(&bytes[..]);
            while let Ok(Some(_)) = next(&mut input, 150) {}
        }

        #[test]
        fn random_bodies_never_panic(kind in 0usize..13, bytes in proptest::collection::vec(0u8..4, 0..60)) {
            let mut input = message(b"QPBDECHSXFdcf"[kind], &bytes);
            let _ = next(&mut input, 150);
        }
    }
}
