//! The extension `uuid-ossp`: the UUIDs of RFC 4122.

use kernel_base::error::Result;
use kernel_sql_types::DataType::{Text, Uuid};
use kernel_sql_types::Value;

use crate::crypto::{Hash, md5, sha1};
use crate::overload::{Overload, f};
use crate::{FnCtx, mismatch};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Overload] = &[
    f("uuid_generate_v1", &[], Uuid, from_time).volatile(),
    f("uuid_generate_v1mc", &[], Uuid, from_time).volatile(),
    f("uuid_generate_v3", &[Uuid, Text], Uuid, |args, _| from_name(args, md5, 3)),
    f("uuid_generate_v4", &[], Uuid, crate::misc::gen_random_uuid).volatile(),
    f("uuid_generate_v5", &[Uuid, Text], Uuid, |args, _| from_name(args, sha1, 5)),
    f("uuid_nil", &[], Uuid, |_, _| Ok(Value::Uuid([0; 16]))),
    f("uuid_ns_dns", &[], Uuid, |_, _| Ok(namespace(0))),
    f("uuid_ns_url", &[], Uuid, |_, _| Ok(namespace(1))),
    f("uuid_ns_oid", &[], Uuid, |_, _| Ok(namespace(2))),
    f("uuid_ns_x500", &[], Uuid, |_, _| Ok(namespace(4))),
];

/// From 1582-10-15 to 1970-01-01, in units of 100 ns.
const TICKS_BEFORE_1970: u64 = 122_192_928_000_000_000;
/// Marks the node field as not being a network card's address.
const MULTICAST: u64 = 1 << 40;

fn namespace(number: u128) -> Value {
    Value::Uuid((0x6ba7_b810_9dad_11d1_80b4_00c0_4fd4_30c8 | number << 96).to_be_bytes())
}

fn with_version(mut bytes: [u8; 16], version: u8) -> Value {
    bytes[6] = bytes[6] & 0x0f | version << 4;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    Value::Uuid(bytes)
}

/// Has the transaction's time. The clock sequence and the node are random.
fn from_time(_: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let ticks = TICKS_BEFORE_1970.wrapping_add_signed(context.wall_us.wrapping_mul(10));
    let time = ticks << 32 | (ticks >> 32 & 0xffff) << 16 | ticks >> 48;
    let bits = u128::from(time) << 64 | u128::from(context.random_bits()? | MULTICAST);
    Ok(with_version(bits.to_be_bytes(), 1))
}

fn from_name(args: &[Value], hash: Hash, version: u8) -> Result<Value> {
    let [Value::Uuid(namespace), Value::Text(name)] = args else {
        return Err(mismatch(args));
    };
    let digest = hash(&[&namespace[..], name.as_bytes()].concat());
    Ok(with_version(std::array::from_fn(|at| digest[at]), version))
}
