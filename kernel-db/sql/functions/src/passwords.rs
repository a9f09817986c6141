//! `crypt` and `gen_salt` of the extension `pgcrypto`, for bcrypt.
//!
//! A salt is `$2a$`, two digits of cost, `$`, and 16 bytes in bcrypt's base 64. A hash is its salt
//! and 23 more bytes, so `crypt(password, hash)` gives `hash` again for the right password.

use base64::Engine;
use base64::alphabet::BCRYPT;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD};
use kernel_base::error::{Error, Result};
use kernel_sql_types::Value;

use crate::{Args, FnCtx};

const BASE_64: GeneralPurpose =
    GeneralPurpose::new(&BCRYPT, NO_PAD.with_decode_allow_trailing_bits(true));
const PREFIX: &str = "$2a$";
const SALT_BYTES: usize = 16;
const SALT_CHARACTERS: usize = 22;
const HASH_BYTES: usize = 23;
/// bcrypt ignores the rest of a password and its terminating zero.
const PASSWORD_BYTES_MAX: usize = 72;
const COST_DEFAULT: i64 = 6;
const COSTS: std::ops::RangeInclusive<i64> = 4..=31;
/// A call cannot be cancelled, and this cost takes some seconds.
const COST_MAX: i64 = 16;
/// One of the 2^cost rounds takes about this many microseconds.
const STEPS_PER_ROUND: u64 = 64;

fn not_bcrypt() -> Error {
    Error::unsupported("a password hash other than bcrypt").hint("use gen_salt('bf')")
}

fn check_cost(cost: i64) -> Result<()> {
    if cost <= COST_MAX {
        return Ok(());
    }
    let message = format!("bcrypt cost {cost} exceeds the limit of {COST_MAX}");
    Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message))
}

fn salt_text(cost: i64, salt: &[u8]) -> String {
    format!("{PREFIX}{cost:02}${}", BASE_64.encode(salt))
}

/// The cost and the bytes of a salt, or of a hash that begins with one.
fn read_salt(text: &str) -> Option<(i64, [u8; SALT_BYTES])> {
    let (cost, rest) = text.strip_prefix(PREFIX)?.split_once('$')?;
    let is_number = cost.len() == 2 && cost.bytes().all(|byte| byte.is_ascii_digit());
    let cost = cost
        .parse()
        .ok()
        .filter(|n| is_number && COSTS.contains(n))?;
    let salt = BASE_64.decode(rest.get(..SALT_CHARACTERS)?).ok()?;
    Some((cost, salt.try_into().ok()?))
}

/// The steps of the budget that `crypt` takes with this salt.
pub fn steps_of_crypt(salt: &str) -> u64 {
    let cost = read_salt(salt).map(|(cost, _)| cost);
    cost.filter(|cost| *cost <= COST_MAX)
        .map_or(0, |cost| STEPS_PER_ROUND << cost)
}

pub(crate) fn gen_salt(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let refusal = |why: &str| Error::invalid_parameter(format!("gen_salt: {why}"));
    match args.text(0)?.to_ascii_lowercase().as_str() {
        "bf" => {}
        "md5" | "des" | "xdes" => return Err(not_bcrypt()),
        _ => return Err(refusal("Unknown salt algorithm")),
    }
    let given = args.get(1).and_then(Value::as_int);
    let cost = given.filter(|cost| *cost != 0).unwrap_or(COST_DEFAULT);
    if !COSTS.contains(&cost) {
        return Err(refusal("Incorrect number of rounds"));
    }
    check_cost(cost)?;
    let mut salt = [0; SALT_BYTES];
    context.fill_secret(&mut salt)?;
    Ok(Value::from(salt_text(cost, &salt)))
}

pub(crate) fn crypt(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let setting = args.text(1)?;
    if !setting.starts_with(PREFIX) {
        return Err(not_bcrypt());
    }
    let (cost, salt) =
        read_salt(setting).ok_or_else(|| Error::invalid_parameter("invalid salt"))?;
    check_cost(cost)?;
    let password = args.text(0)?.bytes().chain([0]).take(PASSWORD_BYTES_MAX);
    let hash = bcrypt::bcrypt(cost as u32, salt, &Vec::from_iter(password));
    let hash = BASE_64.encode(&hash[..HASH_BYTES]);
    Ok(Value::from(salt_text(cost, &salt) + &hash))
}
