//! A parameter whose bytes go to the socket without a copy.
//!
//! `ToSql` can only append to the connection's output buffer. A [`SharedArray`] appends everything but
//! its elements, and leaves each element with its position in a list of this thread. The connection
//! takes that list before it unlocks the buffer, and later writes all pieces with one system call.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::error::Error;

use bytes::{BufMut, Bytes, BytesMut};
use tokio_postgres::types::{IsNull, ToSql, Type, to_sql_checked};

thread_local! {
    /// Each element with the position in the output buffer at which it belongs.
    static OMITTED: RefCell<Vec<(usize, Bytes)>> = const { RefCell::new(Vec::new()) };
}

/// An array of `bytea`. Only a lean connection can send it, and only as the last parameter.
#[derive(Debug)]
pub struct SharedArray<'a>(pub &'a [Bytes]);

impl ToSql for SharedArray<'_> {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        // One dimension, no NULL, the type of the elements, their number, and the first index.
        for field in [1, 0, Type::BYTEA.oid(), u32::try_from(self.0.len())?, 1] {
            out.put_u32(field);
        }
        for element in self.0 {
            out.put_i32(i32::try_from(element.len())?);
            OMITTED.with_borrow_mut(|omitted| omitted.push((out.len(), element.clone())));
        }
        Ok(IsNull::No)
    }

    fn accepts(of: &Type) -> bool {
        *of == Type::BYTEA_ARRAY
    }

    to_sql_checked!();
}

/// The bytes that the request which is being encoded has left out so far.
#[inline]
pub(super) fn omitted_bytes() -> usize {
    OMITTED.with_borrow(|omitted| omitted.iter().map(|(_, element)| element.len()).sum())
}

/// For a request whose encoding has failed.
pub(super) fn forget_omitted() {
    OMITTED.with_borrow_mut(Vec::clear);
}

/// Moves the omitted elements to `pieces`, each behind the bytes of `out` that precede it.
#[inline]
pub(super) fn insert_omitted(out: &mut BytesMut, pieces: &mut VecDeque<Bytes>) {
    OMITTED.with_borrow_mut(|omitted| {
        let mut moved = 0;
        for (position, element) in omitted.drain(..) {
            pieces.push_back(out.split_to(position - moved).freeze());
            pieces.extend(Some(element).filter(|element| !element.is_empty()));
            moved = position;
        }
    });
}
