//! The body of a journal's record: events of one transaction and procedure.
//!
//! It is the byte 1, the transaction's id (u64 LE), the texts of [`Origin`] with LEB128 lengths, and
//! the events. An event is a byte for its kind and [`WITH_DATA`], its shape's id (u64 LE), and its
//! images. An **image** is a length (u32 LE) and a row in the stored format. An event without data
//! has one image, of its key. An update with data has two.
//!
//! The record of a call has [`CALL`] and the call (`exec/replay/call.rs`) in place of events. An
//! erased call has only that byte.

use bytes::{Buf, Bytes};

use super::Shape;
use crate::catalog::Table;
use crate::codec::value::{put_bytes, take_text};
use crate::{Value, codec};
use kernel_base::error::Result;

const EVENTS: u8 = 1;
const WITH_DATA: u8 = 0x80;
pub const CALL: u8 = 0x7f;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    Insert,
    Update,
    Delete,
    Truncate,
    Read,
}

impl EventKind {
    pub const ALL: [Self; 5] = [
        Self::Insert,
        Self::Update,
        Self::Delete,
        Self::Truncate,
        Self::Read,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Insert => "insert",
            Self::Update => "update",
            Self::Delete => "delete",
            Self::Truncate => "truncate",
            Self::Read => "read",
        }
    }
}

/// An empty text stands for NULL.
#[derive(Default)]
pub struct Origin<'a> {
    pub transaction: u64,
    pub database: &'a str,
    pub user: &'a str,
    /// Its schema and its name.
    pub procedure: [&'a str; 2],
    /// The values of [`super::ACTS_FOR`].
    pub acts_for: [&'a str; 3],
}

impl<'a> Origin<'a> {
    pub fn put(&self, out: &mut Vec<u8>) {
        out.push(EVENTS);
        out.extend_from_slice(&self.transaction.to_le_bytes());
        let texts = [self.database, self.user].into_iter();
        for text in texts.chain(self.procedure).chain(self.acts_for) {
            put_bytes(out, text.as_bytes());
        }
    }

    /// Also returns the encoded events.
    pub fn take(body: &'a Bytes) -> Option<(Self, Bytes)> {
        let (id, mut rest) = body.strip_prefix(&[EVENTS])?.split_first_chunk()?;
        let mut text = || take_text(&mut rest);
        let origin = Self {
            transaction: u64::from_le_bytes(*id),
            database: text()?,
            user: text()?,
            procedure: [text()?, text()?],
            acts_for: [text()?, text()?, text()?],
        };
        Some((origin, body.slice(body.len() - rest.len()..)))
    }
}

/// `rows` are the old row and the new one, as far as the kind has them.
pub fn put_event(
    out: &mut Vec<u8>,
    (kind, with_data): (EventKind, bool),
    (table, shape): (&Table, &Shape),
    rows: &[&[Value]],
) -> Result<()> {
    out.push(kind as u8 | if with_data { WITH_DATA } else { 0 });
    out.extend_from_slice(&shape.id.to_le_bytes());
    let (positions, images) = match with_data {
        true => (&shape.positions, rows.len()),
        false => (&table.primary_key, 1),
    };
    for row in rows.iter().take(images) {
        let start = out.len();
        out.extend_from_slice(&[0; 4]);
        for position in positions {
            let value = row.get(*position).unwrap_or(&Value::Null);
            codec::row::encode_into(out, std::slice::from_ref(value))?;
        }
        let length = (out.len() - start - 4) as u32;
        out[start..start + 4].copy_from_slice(&length.to_le_bytes());
    }
    Ok(())
}

pub struct Event {
    pub kind: EventKind,
    pub shape: u64,
    /// The image of an event without data.
    pub key: Option<Bytes>,
    pub old: Option<Bytes>,
    pub new: Option<Bytes>,
}

impl Event {
    /// The inverse of [`Event::take`].
    pub fn put(&self, out: &mut Vec<u8>) {
        let with_data = self.old.is_some() || self.new.is_some();
        out.push(self.kind as u8 | if with_data { WITH_DATA } else { 0 });
        out.extend_from_slice(&self.shape.to_le_bytes());
        for image in [&self.key, &self.old, &self.new].into_iter().flatten() {
            out.extend_from_slice(&(image.len() as u32).to_le_bytes());
            out.extend_from_slice(image);
        }
    }

    pub fn take(rest: &mut Bytes) -> Option<Self> {
        use EventKind::{Delete, Insert, Read, Truncate, Update};
        let tag = rest.try_get_u8().ok()?;
        let kind = *EventKind::ALL.get(usize::from(tag & !WITH_DATA))?;
        let (shape, with_data) = (rest.try_get_u64_le().ok()?, tag & WITH_DATA != 0);
        let mut image = |is_there: bool| {
            if !is_there {
                return Some(None);
            }
            let length = rest.try_get_u32_le().ok()? as usize;
            (length <= rest.len()).then(|| Some(rest.split_to(length)))
        };
        Some(Self {
            kind,
            shape,
            key: image(!with_data && kind != Truncate)?,
            old: image(with_data && matches!(kind, Update | Delete | Read))?,
            new: image(with_data && matches!(kind, Insert | Update))?,
        })
    }
}
