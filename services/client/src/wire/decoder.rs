//! Cuts a server's bytes into whole responses and pushed results.
//!
//! The rows of a response stay in the input buffer until its end. They then become one piece of
//! memory, with the place of each value beside it.

use std::io;

use bytes::{Buf, Bytes, BytesMut};

use crate::answer::Cell;
use crate::error::Error;
use crate::retry::classify_response;

/// The type of a pushed result, and of the client's messages about such results.
pub const PUSH_MESSAGE: u8 = b'w';
/// The type and the length of a message.
const HEADER_BYTES: usize = 5;
/// Shorter rows are copied, so that they do not hold the input buffer.
const SHARED_BYTES_MIN: usize = 4 << 10;
/// A damaged length must not reserve more.
const RESERVED_BYTES_MAX: usize = 1 << 20;

/// All that the server has sent up to a ReadyForQuery.
#[derive(Default)]
pub struct Response {
    pub body: Bytes,
    /// The places of the values in `body`, row by row.
    pub cells: Vec<Cell>,
    /// The number of values in the last row.
    pub width: usize,
    pub error: Option<Error>,
    pub description: Option<Box<Description>>,
}

/// The types of a statement, by oid.
#[derive(Default)]
pub struct Description {
    pub params: Vec<u32>,
    pub columns: Vec<u32>,
}

/// A result of a standing call.
pub struct Pushed {
    /// The number in the call's name, which is `c` and a number.
    pub call: u64,
    pub request: u64,
    /// None if the call has ended.
    pub result: Option<Bytes>,
}

pub enum Event {
    Response(Response),
    Pushed(Pushed),
}

#[derive(Default)]
pub struct Decoder {
    /// The input before this offset holds the rows of `response`.
    at: usize,
    response: Response,
}

fn malformed() -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        "the server sent a malformed message",
    )
}

impl Decoder {
    /// None if more input is needed.
    pub fn next(&mut self, input: &mut BytesMut) -> io::Result<Option<Event>> {
        loop {
            let Some((&[kind, a, b, c, d], rest)) = input[self.at..].split_first_chunk() else {
                return Ok(None);
            };
            let length = usize::try_from(i32::from_be_bytes([a, b, c, d])).ok();
            let length = length
                .and_then(|n| n.checked_sub(4))
                .ok_or_else(malformed)?;
            let Some(body) = rest.get(..length) else {
                input.reserve((length - rest.len()).min(RESERVED_BYTES_MAX));
                return Ok(None);
            };
            let end = self.at + HEADER_BYTES + length;
            let mut is_last = false;
            match kind {
                PUSH_MESSAGE => return self.take_pushed(input, end),
                b'D' => self.add_row(body, end).ok_or_else(malformed)?,
                b'Z' => is_last = true,
                b'E' => {
                    let (error, is_fatal) = error_of(body).ok_or_else(malformed)?;
                    self.response.error = Some(error);
                    is_last = is_fatal;
                }
                b't' => self.description().params = oids(body).ok_or_else(malformed)?,
                b'T' => self.description().columns = column_types(body).ok_or_else(malformed)?,
                b'1' | b'2' | b'3' | b'A' | b'C' | b'I' | b'N' | b'S' | b'n' => {}
                _ => return Err(malformed()),
            }
            if self.response.cells.is_empty() {
                input.advance(end);
            } else if is_last {
                self.response.body = take(input, 0, end);
            } else {
                self.at = end;
            }
            if is_last {
                self.at = 0;
                return Ok(Some(Event::Response(std::mem::take(&mut self.response))));
            }
        }
    }

    fn description(&mut self) -> &mut Description {
        self.response.description.get_or_insert_default()
    }

    /// `row` ends at the offset `end`.
    fn add_row(&mut self, row: &[u8], end: usize) -> Option<()> {
        let end = u32::try_from(end).ok()?;
        let rest = &mut &row[..];
        self.response.width = usize::from(u16::from_be_bytes(fixed(rest)?));
        if self.response.cells.is_empty() {
            self.response.cells = Vec::with_capacity(self.response.width.min(rest.len()));
        }
        for _ in 0..self.response.width {
            let value = take_value(rest)?;
            let to = end - rest.len() as u32;
            let cell = value.map(|value| (to - value.len() as u32, to));
            self.response.cells.push(cell);
        }
        rest.is_empty().then_some(())
    }

    /// Takes the message that ends at `end`.
    fn take_pushed(&mut self, input: &mut BytesMut, end: usize) -> io::Result<Option<Event>> {
        let body = &input[self.at + HEADER_BYTES..end];
        let (mut pushed, length) = pushed_head(body).ok_or_else(malformed)?;
        let start = end - length.unwrap_or(0);
        let result = if self.at == 0 {
            take(input, start, end)
        } else {
            self.at = end;
            Bytes::copy_from_slice(&input[start..end])
        };
        pushed.result = length.map(|_| result);
        Ok(Some(Event::Pushed(pushed)))
    }
}

/// Removes the input up to `end`, and returns that from `start` on.
#[inline]
fn take(input: &mut BytesMut, start: usize, end: usize) -> Bytes {
    if end - start >= SHARED_BYTES_MIN {
        input.advance(start);
        return input.split_to(end - start).freeze();
    }
    let copy = Bytes::copy_from_slice(&input[start..end]);
    input.advance(end);
    copy
}

fn fixed<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (head, tail) = rest.split_first_chunk()?;
    *rest = tail;
    Some(*head)
}

/// Takes a length and as many bytes. The inner None is NULL.
#[inline]
fn take_value<'r>(rest: &mut &'r [u8]) -> Option<Option<&'r [u8]>> {
    match i32::from_be_bytes(fixed(rest)?) {
        -1 => Some(None),
        length => rest.split_off(..usize::try_from(length).ok()?).map(Some),
    }
}

fn take_text<'r>(rest: &mut &'r [u8]) -> Option<&'r [u8]> {
    let length = rest.iter().position(|byte| *byte == 0)?;
    Some(&rest.split_off(..=length)?[..length])
}

/// A pushed result without its bytes, and the number of those. They end `body`.
fn pushed_head(mut body: &[u8]) -> Option<(Pushed, Option<usize>)> {
    let rest = &mut body;
    let name = take_text(rest)?;
    let request = fixed(rest)?;
    let add_digit = |number: u64, digit: &u8| {
        let digit = char::from(*digit).to_digit(10)?;
        number.checked_mul(10)?.checked_add(digit.into())
    };
    let pushed = Pushed {
        call: name.strip_prefix(b"c")?.iter().try_fold(0, add_digit)?,
        request: u64::from_be_bytes(request),
        result: None,
    };
    let result = take_value(rest)?;
    rest.is_empty().then(|| (pushed, result.map(<[u8]>::len)))
}

fn oids(mut body: &[u8]) -> Option<Vec<u32>> {
    let count = u16::from_be_bytes(fixed(&mut body)?);
    (0..count)
        .map(|_| fixed(&mut body).map(u32::from_be_bytes))
        .collect()
}

fn column_types(mut body: &[u8]) -> Option<Vec<u32>> {
    let count = u16::from_be_bytes(fixed(&mut body)?);
    let column = |_| {
        take_text(&mut body)?;
        // The oid follows the table and the column, and precedes the size, modifier and format.
        let fields: [u8; 18] = fixed(&mut body)?;
        fixed(&mut &fields[6..]).map(u32::from_be_bytes)
    };
    (0..count).map(column).collect()
}

/// The error of an ErrorResponse, and whether it ends the connection.
fn error_of(mut body: &[u8]) -> Option<(Error, bool)> {
    let mut fields = Vec::new();
    while let [kind @ 1..=u8::MAX] = fixed(&mut body)? {
        fields.push((kind, String::from_utf8_lossy(take_text(&mut body)?)));
    }
    let field = |kind| {
        fields
            .iter()
            .find(|field| field.0 == kind)
            .map(|(_, text)| &**text)
    };
    let code = field(b'C')?;
    let position = field(b'P').and_then(|position| position.parse().ok());
    let error = Error::new(classify_response(code, field(b'R')), field(b'M')?).sqlstate_is(code);
    let error = error.with_details(field(b'D'), field(b'H'), position);
    Some((error, matches!(field(b'V'), Some("FATAL" | "PANIC"))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(kind: u8, body: &[u8]) -> Vec<u8> {
        [&[kind][..], &(body.len() as u32 + 4).to_be_bytes(), body].concat()
    }

    fn value(bytes: &[u8]) -> Vec<u8> {
        [&(bytes.len() as u32).to_be_bytes(), bytes].concat()
    }

    fn row(first: &[u8]) -> Vec<u8> {
        message(b'D', &[&[0, 2][..], &value(first), &[0xff; 4]].concat())
    }

    fn pushed(result: &[u8]) -> Vec<u8> {
        message(
            b'w',
            &[&b"c12\0"[..], &7_u64.to_be_bytes(), &value(result)].concat(),
        )
    }

    fn ready() -> Vec<u8> {
        message(b'Z', b"I")
    }

    /// Each event as a line of text, with the input arriving in pieces of `piece` bytes.
    fn events(bytes: &[u8], piece: usize) -> io::Result<Vec<String>> {
        let mut decoder = Decoder::default();
        let mut input = BytesMut::new();
        let mut lines = Vec::new();
        for piece in bytes.chunks(piece) {
            input.extend_from_slice(piece);
            while let Some(event) = decoder.next(&mut input)? {
                lines.push(line_of(event));
            }
            assert!(input.capacity() <= 2 * (bytes.len() + RESERVED_BYTES_MAX));
        }
        Ok(lines)
    }

    fn line_of(event: Event) -> String {
        match event {
            Event::Pushed(pushed) => {
                format!("{} {} {:?}", pushed.call, pushed.request, pushed.result)
            }
            Event::Response(response) => {
                let value = |(from, to)| response.body.slice(from as usize..to as usize);
                let values = Vec::from_iter(response.cells.iter().map(|cell| cell.map(value)));
                let error = response.error.as_ref().map(ToString::to_string);
                format!("{values:?} {error:?}")
            }
        }
    }

    #[test]
    fn results_that_are_pushed_amid_rows_arrive_whatever_the_pieces() {
        let long = [b'x'; SHARED_BYTES_MIN];
        for text in [&b"a"[..], &long] {
            let parts = [
                pushed(text),
                message(b'2', b""),
                row(text),
                pushed(b"b"),
                row(b""),
                ready(),
            ];
            let text = Bytes::copy_from_slice(text);
            let expected = [
                format!("12 7 Some({text:?})"),
                "12 7 Some(b\"b\")".to_owned(),
                format!("[Some({text:?}), None, Some(b\"\"), None] None"),
            ];
            for piece in [1, 7, usize::MAX] {
                assert_eq!(events(&parts.concat(), piece).unwrap(), expected);
            }
        }
    }

    #[test]
    fn a_fatal_error_needs_no_ready_for_query() {
        let fatal = message(b'E', b"VFATAL\0C57P01\0Mstopping\0Hwait\0\0");
        let expected = "[] Some(\"outcome unknown: stopping (57P01); hint: wait\")";
        assert_eq!(events(&fatal, 3).unwrap(), [expected]);
    }

    #[test]
    fn seeded_damage_never_panics() {
        let column = [&b"id\0"[..], &[0; 9], &[20], &[0; 8]].concat();
        let samples = [
            [pushed(b"rows"), row(b"value"), ready()].concat(),
            [
                message(b't', &[0, 1, 0, 0, 0, 20]),
                message(b'T', &[&[0, 1][..], &column].concat()),
                ready(),
            ]
            .concat(),
            [message(b'E', b"VERROR\0C42601\0Mbad\0P3\0\0"), ready()].concat(),
        ];
        testkit::fuzz::run(&samples, |bytes| {
            events(bytes, 11).is_ok_and(|events| !events.is_empty())
        });
    }
}
