//! `inet` and `cidr`: an IPv4 or IPv6 address with the length of its network prefix.
//!
//! The stored bytes are the prefix length and the 4 or 16 bytes of the address.

use std::borrow::Cow;
use std::net::{Ipv4Addr, Ipv6Addr};

use bytes::BytesMut;
use kernel_base::error::{Error, Result};

use crate::binary::malformed;
use crate::packed::Format;
use crate::{DataType, Value};

/// The address families of the binary format.
const IPV4: u8 = 2;
const IPV6: u8 = 3;

pub(crate) struct Network;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Address {
    /// 32 or 128.
    pub width: u8,
    /// At most `width`.
    pub prefix: u8,
    pub number: u128,
}

/// A number with its lowest `count` bits set.
pub fn ones(count: u8) -> u128 {
    !u128::MAX.unbounded_shl(count.into())
}

impl Address {
    fn new(prefix: u8, bytes: &[u8]) -> Option<Self> {
        let width = matches!(bytes.len(), 4 | 16).then(|| bytes.len() as u8 * 8)?;
        let number = bytes
            .iter()
            .fold(0, |number, byte| number << 8 | u128::from(*byte));
        (prefix <= width).then_some(Self {
            width,
            prefix,
            number,
        })
    }

    pub fn read(stored: &[u8]) -> Option<Self> {
        Self::new(*stored.first()?, &stored[1..])
    }

    fn bytes(self) -> impl Iterator<Item = u8> {
        self.number
            .to_be_bytes()
            .into_iter()
            .skip(16 - usize::from(self.width / 8))
    }

    fn stored(self) -> Vec<u8> {
        [self.prefix].into_iter().chain(self.bytes()).collect()
    }

    /// A `cidr` loses the bits after the prefix.
    pub fn value(self, data_type: DataType) -> Value {
        let kept = if data_type == DataType::Cidr {
            self.network()
        } else {
            self
        };
        Value::packed(data_type, kept.stored())
    }

    pub fn host_mask(self) -> u128 {
        ones(self.width - self.prefix)
    }

    pub fn with_number(self, number: u128) -> Self {
        Self {
            number: number & ones(self.width),
            ..self
        }
    }

    pub fn with_prefix(self, prefix: u8) -> Self {
        Self { prefix, ..self }
    }

    pub fn network(self) -> Self {
        self.with_number(self.number & !self.host_mask())
    }

    /// The text without the prefix length.
    pub fn host(self) -> String {
        let short = Ipv4Addr::from(self.number as u32);
        match (self.width, self.number) {
            (32, _) => short.to_string(),
            (_, 0x1_0000..=0xffff_ffff) => format!("::{short}"),
            _ => Ipv6Addr::from(self.number).to_string(),
        }
    }

    pub fn with_prefix_text(self) -> String {
        format!("{}/{}", self.host(), self.prefix)
    }
}

fn decimal(digits: &str) -> Option<u8> {
    digits.parse().ok().filter(|_| !digits.starts_with('+'))
}

/// One to four bytes. A `cidr` may also be hexadecimal, and an `inet` may end with a dot.
fn octets(text: &str, is_cidr: bool) -> Option<Vec<u8>> {
    let hex = text.strip_prefix("0x").or(text.strip_prefix("0X"));
    let octets = match hex.filter(|digits| is_cidr && digits.bytes().all(|c| c.is_ascii_hexdigit()))
    {
        Some(digits) => {
            let number = u32::from_str_radix(&format!("{digits:0<8}"), 16).ok()?;
            number
                .to_be_bytes()
                .get(..digits.len().div_ceil(2))?
                .to_vec()
        }
        None => {
            let text = text.strip_suffix('.').filter(|_| !is_cidr).unwrap_or(text);
            text.splitn(4, '.').map(decimal).collect::<Option<_>>()?
        }
    };
    (!octets.is_empty()).then_some(octets)
}

fn parse(text: &str, is_cidr: bool) -> Option<Address> {
    let (host, prefix) = match text.split_once('/') {
        Some((host, digits)) => (host, Some(decimal(digits)?)),
        None => (text, None),
    };
    if host.contains(':') {
        return Address::new(
            prefix.unwrap_or(128),
            &host.parse::<Ipv6Addr>().ok()?.octets(),
        );
    }
    let mut octets = octets(host, is_cidr)?;
    let written = 8 * octets.len() as u8;
    // Without a length, a network has that of its address class.
    let prefix = prefix.unwrap_or(match octets[0] {
        _ if !is_cidr => 32,
        224 if written == 8 => 4,
        ..128 | 224..240 => written,
        128..192 => written.max(16),
        192..224 => written.max(24),
        240.. => 32,
    });
    octets.resize(4, 0);
    Address::new(prefix, &octets).filter(|_| is_cidr || prefix < written + 8)
}

impl Format for Network {
    fn parse(&self, text: &str, to: DataType) -> Result<Vec<u8>> {
        let invalid = |what: &str| {
            Error::new(
                sqlstate::INVALID_TEXT_REPRESENTATION,
                format!("invalid {what}: \"{text}\""),
            )
        };
        match parse(text, to == DataType::Cidr) {
            None => Err(invalid(&format!("input syntax for type {to}"))),
            Some(own) if to == DataType::Cidr && own != own.network() => {
                Err(invalid("cidr value").detail("Value has bits set to right of mask."))
            }
            Some(own) => Ok(own.stored()),
        }
    }

    fn receive(&self, sent: &[u8], to: DataType) -> Result<Vec<u8>> {
        let [family, prefix, _, length, bytes @ ..] = sent else {
            return Err(malformed());
        };
        let is_whole = matches!(
            (*family, length, bytes.len()),
            (IPV4, 4, 4) | (IPV6, 16, 16)
        );
        let is_valid = |own: &Address| is_whole && (to == DataType::Inet || *own == own.network());
        Address::new(*prefix, bytes)
            .filter(is_valid)
            .map(Address::stored)
            .ok_or_else(malformed)
    }

    fn write_text(&self, stored: &[u8], of: DataType, out: &mut String) {
        out.extend(Address::read(stored).map(|own| {
            if of == DataType::Inet && own.prefix == own.width {
                own.host()
            } else {
                own.with_prefix_text()
            }
        }));
    }

    fn send(&self, stored: &[u8], of: DataType, out: &mut BytesMut) {
        if let Some(own) = Address::read(stored) {
            let family = if own.width == 32 { IPV4 } else { IPV6 };
            out.extend([
                family,
                own.prefix,
                u8::from(of == DataType::Cidr),
                own.width / 8,
            ]);
            out.extend(own.bytes());
        }
    }

    /// By family, network, prefix length and address.
    fn sort_key<'a>(&self, stored: &'a [u8]) -> Cow<'a, [u8]> {
        let Some(own) = Address::read(stored) else {
            return stored.into();
        };
        [own.width]
            .into_iter()
            .chain(own.network().bytes())
            .chain(stored.iter().copied())
            .collect()
    }
}
