//! The extension `pgcrypto`: digests, HMAC and random bytes. `passwords.rs` has its `crypt`.

use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{Bytea, Int4, Text, Uuid};
use kernel_sql_types::Value;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};

use crate::overload::{Overload, f};
use crate::{Args, FnCtx};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Overload] = &[
    f("digest", &[Text, Text], Bytea, digest),
    f("digest", &[Bytea, Text], Bytea, digest),
    f("hmac", &[Text, Text, Text], Bytea, keyed_digest),
    f("hmac", &[Bytea, Bytea, Text], Bytea, keyed_digest),
    f("crypt", &[Text, Text], Text, crate::passwords::crypt),
    f("gen_salt", &[Text], Text, crate::passwords::gen_salt).volatile(),
    f("gen_salt", &[Text, Int4], Text, crate::passwords::gen_salt).volatile(),
    f("gen_random_bytes", &[Int4], Bytea, random_bytes).volatile(),
    f("gen_random_uuid", &[], Uuid, crate::misc::gen_random_uuid).volatile(),
];

/// PostgreSQL's limit for one call.
const RANDOM_BYTES_MAX: i64 = 1024;

pub(crate) type Hash = fn(&[u8]) -> Vec<u8>;

pub(crate) fn md5(data: &[u8]) -> Vec<u8> {
    md5::compute(data).to_vec()
}

pub(crate) fn sha1(data: &[u8]) -> Vec<u8> {
    ring::digest::digest(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY, data)
        .as_ref()
        .to_vec()
}

fn sha2<D: Digest>(data: &[u8]) -> Vec<u8> {
    D::digest(data).to_vec()
}

/// A hash function and its block size in bytes.
fn algorithm(name: &str) -> Result<(Hash, usize)> {
    const ONLY_IN_OPENSSL: [&str; 7] = [
        "blake2", "ripemd", "rmd160", "sha3-", "sha512-", "shake", "sm3",
    ];
    Ok(match name.to_ascii_lowercase().as_str() {
        "md5" => (md5, 64),
        "sha1" | "sha-1" => (sha1, 64),
        "sha224" | "sha-224" => (sha2::<Sha224>, 64),
        "sha256" | "sha-256" => (sha2::<Sha256>, 64),
        "sha384" | "sha-384" => (sha2::<Sha384>, 128),
        "sha512" | "sha-512" => (sha2::<Sha512>, 128),
        other if ONLY_IN_OPENSSL.iter().any(|own| other.starts_with(own)) => {
            return Err(Error::unsupported(format!("hash algorithm {name}"))
                .hint("use md5, sha1, sha224, sha256, sha384 or sha512"));
        }
        _ => {
            let message = format!("Cannot use \"{name}\": No such hash algorithm");
            return Err(Error::invalid_parameter(message));
        }
    })
}

fn data(args: &[Value], at: usize) -> Result<&[u8]> {
    args[at]
        .as_str()
        .map_or_else(|| args.bytes(at), |text| Ok(text.as_bytes()))
}

fn digest(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (hash, _) = algorithm(args.text(1)?)?;
    Ok(Value::bytea(hash(data(args, 0)?)))
}

/// HMAC by RFC 2104. `ring` has none for MD5 and SHA-224.
fn keyed_digest(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (hash, block) = algorithm(args.text(2)?)?;
    let key = data(args, 1)?;
    let mut key = if key.len() > block {
        hash(key)
    } else {
        key.to_vec()
    };
    key.resize(block, 0);
    let round = |pad: u8, message: &[u8]| {
        let mut input = Vec::from_iter(key.iter().map(|byte| byte ^ pad));
        input.extend_from_slice(message);
        hash(&input)
    };
    Ok(Value::bytea(round(0x5c, &round(0x36, data(args, 0)?))))
}

fn random_bytes(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let count @ 1..=RANDOM_BYTES_MAX = args.int(0)? else {
        return Err(Error::new(
            sqlstate::EXTERNAL_ROUTINE_INVOCATION_EXCEPTION,
            "Length not in range",
        ));
    };
    let mut bytes = vec![0; count as usize];
    context.fill_secret(&mut bytes)?;
    Ok(Value::bytea(bytes))
}
