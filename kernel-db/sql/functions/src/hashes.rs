//! SHA-2 digests, and PostgreSQL's own hash of a text.

use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};

use super::overload::{Overload, f};
use super::{Args, FnCtx};
use kernel_base::error::Result;
use kernel_sql_types::DataType::{Bytea, Int4, Int8, Text};
use kernel_sql_types::Value;

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("sha224", &[Bytea], Bytea, digest::<Sha224>),
    f("sha256", &[Bytea], Bytea, digest::<Sha256>),
    f("sha384", &[Bytea], Bytea, digest::<Sha384>),
    f("sha512", &[Bytea], Bytea, digest::<Sha512>),
    f("hashtext", &[Text], Int4, |args, _| Ok(Value::Int4(lookup3(args.text(0)?, 0) as i32))),
    f("hashtextextended", &[Text, Int8], Int8, |args, _| Ok(lookup3(args.text(0)?, args.int(1)?).into())),
];

fn digest<D: Digest>(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::bytea(D::digest(args.bytes(0)?).to_vec()))
}

/// Bob Jenkins's lookup3, as in PostgreSQL's `hash_bytes_extended` on a little-endian machine.
fn lookup3(text: &str, seed: i64) -> i64 {
    let mut state = [0x9e37_79b9_u32
        .wrapping_add(text.len() as u32)
        .wrapping_add(3_923_095); 3];
    let add = |state: &mut [u32; 3], words: [u32; 3]| {
        *state = std::array::from_fn(|i| state[i].wrapping_add(words[i]));
    };
    let words = |block: &[u8; 12]| {
        let (words, _) = block.as_chunks::<4>();
        std::array::from_fn(|i| u32::from_le_bytes(words[i]))
    };
    if seed != 0 {
        add(&mut state, [(seed >> 32) as u32, seed as u32, 0]);
        mix(&mut state);
    }
    let (blocks, tail) = text.as_bytes().as_chunks::<12>();
    for block in blocks {
        add(&mut state, words(block));
        mix(&mut state);
    }
    let mut last = [0; 12];
    last[..tail.len()].copy_from_slice(tail);
    let [a, b, c]: [u32; 3] = words(&last);
    add(&mut state, [a, b, c << 8]);
    for (round, rotation) in [14, 11, 25, 16, 4, 14, 24].into_iter().enumerate() {
        let (target, source) = ((round + 2) % 3, state[(round + 1) % 3]);
        state[target] = (state[target] ^ source).wrapping_sub(source.rotate_left(rotation));
    }
    i64::from(state[1]) << 32 | i64::from(state[2])
}

fn mix(state: &mut [u32; 3]) {
    for (round, rotation) in [4, 6, 8, 16, 19, 4].into_iter().enumerate() {
        let (a, b, c) = (round % 3, (round + 1) % 3, (round + 2) % 3);
        state[a] = state[a].wrapping_sub(state[c]) ^ state[c].rotate_left(rotation);
        state[c] = state[c].wrapping_add(state[b]);
    }
}
