//! Functions and operators of `inet` and `cidr`.

use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{Bool, Cidr, Inet, Int4, Int8, Text};
use kernel_sql_types::packed::network::{Address, ones};
use kernel_sql_types::{Value, text};

use crate::overload::{Overload, f};
use crate::{Args, FnCtx, mismatch};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Overload] = &[
    f("<<", &[Inet, Inet], Bool, |args, _| test(args, |a, b| contains(b, a) && !contains(a, b))),
    f("<<=", &[Inet, Inet], Bool, |args, _| test(args, |a, b| contains(b, a))),
    f(">>", &[Inet, Inet], Bool, |args, _| test(args, |a, b| contains(a, b) && !contains(b, a))),
    f(">>=", &[Inet, Inet], Bool, |args, _| test(args, contains)),
    f("&&", &[Inet, Inet], Bool, |args, _| test(args, |a, b| contains(a, b) || contains(b, a))),
    f("~", &[Inet], Inet, |args, _| map(args, |a| a.with_number(!a.number))),
    f("&", &[Inet, Inet], Inet, |args, _| bitwise(args, "AND", |a, b| a & b)),
    f("|", &[Inet, Inet], Inet, |args, _| bitwise(args, "OR", |a, b| a | b)),
    f("+", &[Inet, Int8], Inet, |args, _| add(address(args, 0)?, args.int(1)?.into())),
    f("+", &[Int8, Inet], Inet, |args, _| add(address(args, 1)?, args.int(0)?.into())),
    f("-", &[Inet, Int8], Inet, |args, _| add(address(args, 0)?, -i128::from(args.int(1)?))),
    f("-", &[Inet, Inet], Int8, distance),
    f("abbrev", &[Inet], Text, |args, _| Ok(text::to_text(&args[0]).into())),
    f("abbrev", &[Cidr], Text, abbreviate),
    f("broadcast", &[Inet], Inet, |args, _| map(args, |a| a.with_number(a.number | a.host_mask()))),
    f("family", &[Inet], Int4, |args, _| Ok(Value::Int4(if address(args, 0)?.width == 32 { 4 } else { 6 }))),
    f("host", &[Inet], Text, |args, _| Ok(address(args, 0)?.host().into())),
    f("hostmask", &[Inet], Inet, |args, _| map(args, |a| a.with_number(a.host_mask()).with_prefix(a.width))),
    f("netmask", &[Inet], Inet, |args, _| map(args, |a| a.with_number(!a.host_mask()).with_prefix(a.width))),
    f("inet_merge", &[Inet, Inet], Cidr, merge),
    f("inet_same_family", &[Inet, Inet], Bool, |args, _| test(args, |a, b| a.width == b.width)),
    f("masklen", &[Inet], Int4, |args, _| Ok(Value::Int4(address(args, 0)?.prefix.into()))),
    f("network", &[Inet], Cidr, |args, _| Ok(address(args, 0)?.value(Cidr))),
    f("set_masklen", &[Inet, Int4], Inet, set_prefix),
    f("set_masklen", &[Cidr, Int4], Cidr, set_prefix),
];

fn address(args: &[Value], at: usize) -> Result<Address> {
    args[at]
        .as_packed()
        .and_then(Address::read)
        .ok_or_else(|| mismatch(args))
}

fn map(args: &[Value], change: fn(Address) -> Address) -> Result<Value> {
    Ok(change(address(args, 0)?).value(Inet))
}

fn test(args: &[Value], holds: fn(Address, Address) -> bool) -> Result<Value> {
    Ok(holds(address(args, 0)?, address(args, 1)?).into())
}

fn contains(outer: Address, inner: Address) -> bool {
    outer.prefix <= inner.prefix && inner.with_prefix(outer.prefix).network() == outer.network()
}

fn of_one_family(args: &[Value], verb: &str) -> Result<(Address, Address)> {
    let (a, b) = (address(args, 0)?, address(args, 1)?);
    if a.width != b.width {
        return Err(Error::invalid_parameter(format!(
            "cannot {verb} inet values of different sizes"
        )));
    }
    Ok((a, b))
}

fn bitwise(args: &[Value], verb: &str, combine: fn(u128, u128) -> u128) -> Result<Value> {
    let (a, b) = of_one_family(args, verb)?;
    Ok(a.with_number(combine(a.number, b.number))
        .with_prefix(a.prefix.max(b.prefix))
        .value(Inet))
}

fn out_of_range() -> Error {
    Error::new(
        sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
        "result is out of range",
    )
}

fn add(own: Address, offset: i128) -> Result<Value> {
    let sum = own
        .number
        .checked_add_signed(offset)
        .filter(|sum| *sum <= ones(own.width));
    Ok(own.with_number(sum.ok_or_else(out_of_range)?).value(Inet))
}

/// As in PostgreSQL, the difference of IPv6 addresses wraps around.
fn distance(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (a, b) = of_one_family(args, "subtract")?;
    i64::try_from(a.number.wrapping_sub(b.number).cast_signed())
        .map(Value::Int8)
        .map_err(|_| out_of_range())
}

fn merge(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (a, b) = of_one_family(args, "merge")?;
    let common = (a.number ^ b.number).leading_zeros() as u8 - (128 - a.width);
    Ok(a.with_prefix(common.min(a.prefix).min(b.prefix))
        .value(Cidr))
}

fn set_prefix(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let own = address(args, 0)?;
    let prefix = match args.int(1)? {
        -1 => own.width,
        given if (0..=own.width.into()).contains(&given) => given as u8,
        given => {
            return Err(Error::invalid_parameter(format!(
                "invalid mask length: {given}"
            )));
        }
    };
    Ok(own.with_prefix(prefix).value(context.ret))
}

/// Leaves out the bytes after the prefix.
fn abbreviate(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let own = address(args, 0)?;
    if own.width != 32 {
        return Err(
            Error::unsupported("abbrev of an IPv6 network").hint("cast the network to inet")
        );
    }
    let host = own.host();
    let kept = Vec::from_iter(host.split('.').take(own.prefix.div_ceil(8).max(1).into()));
    Ok(format!("{}/{}", kept.join("."), own.prefix).into())
}
