//! Encodes the reply of a single statement straight from the executor's rows, in the format of
//! [`kernel_sql_types::reply`].

use bytes::Bytes;

use super::arena::Pooled;
use super::compiled::Rows;
use super::{Notice, put_tag};
use crate::codec::value::{put_all, put_len};
use kernel_base::shared;
use kernel_sql_types::reply::put_notices;

/// The reply of a transaction of one statement.
pub fn encode_one(rows: &Rows, notices: &[Notice]) -> Bytes {
    let mut out = Pooled::new();
    let value_bytes: usize = rows.values().iter().map(|value| value.bytes() + 4).sum();
    let is_short = value_bytes <= shared::INLINE_BYTES_MAX;
    if !is_short {
        // The reply keeps this buffer.
        out = Vec::with_capacity(32 + rows.len() + value_bytes).into();
    }
    // One outcome. The length of its tag takes one byte.
    out.extend_from_slice(&[1, 0]);
    put_tag(&mut out, rows.verb, rows.count);
    out[1] = (out.len() - 2) as u8;
    put_len(&mut out, rows.count);
    put_len(&mut out, rows.len() as u64);
    for row in rows.iter() {
        put_all(&mut out, row);
    }
    put_notices(&mut out, notices);
    match is_short {
        true => shared::copy(&out),
        false => out.into_vec().into(),
    }
}
