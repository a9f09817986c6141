//! The `dbos.*` parameters of the kernel's command line. None of them is secret.

use std::net::Ipv4Addr;

use dbos_operation::{Failure, Result, cannot};

#[derive(Debug, PartialEq)]
pub struct Settings {
    /// Of eth0, eth1 and so on. There is at least one, and the node listens on the first.
    pub addresses: Vec<Interface>,
    /// The machine to join. `None` for the machine that creates the cluster.
    pub join: Option<Ipv4Addr>,
    pub tick_ms: Option<u16>,
}

#[derive(Debug, PartialEq)]
pub struct Interface {
    pub ip: Ipv4Addr,
    pub prefix_bits: u8,
}

impl Settings {
    pub fn read() -> Result<Self> {
        let line = std::fs::read("/proc/cmdline").map_err(cannot("read /proc/cmdline"))?;
        Self::parse(&String::from_utf8_lossy(&line))
            .map_err(|cause| Failure::usage(format!("the kernel's command line: {cause}")))
    }

    fn parse(line: &str) -> Result<Self, String> {
        let (mut addresses, mut join, mut tick_ms, mut init) = (None, None, None, false);
        let words = line.split_whitespace();
        for word in words.filter_map(|word| word.strip_prefix("dbos.")) {
            let (name, value) = word.split_once('=').unwrap_or((word, ""));
            // The message omits the value, which might be a misplaced token.
            let needs = |what: &str| format!("dbos.{name} needs {what}");
            match name {
                "address" => {
                    let list: Option<Vec<_>> = value.split(',').map(interface).collect();
                    addresses = Some(list.ok_or_else(|| needs("a list like 10.0.1.1/24"))?);
                }
                "init" if value.is_empty() => init = true,
                "init" => return Err(needs("no value")),
                "join" => join = Some(value.parse().map_err(|_| needs("an IPv4 address"))?),
                "tick_ms" => {
                    let number = value.parse().ok().filter(|ms| (5..=10_000).contains(ms));
                    tick_ms = Some(number.ok_or_else(|| needs("a number from 5 to 10000"))?);
                }
                _ => return Err(format!("dbos.{name} is unknown")),
            }
        }
        if init == join.is_some() {
            return Err("pass either dbos.init or dbos.join=ADDRESS".into());
        }
        Ok(Self {
            addresses: addresses.ok_or("dbos.address is missing")?,
            join,
            tick_ms,
        })
    }
}

fn interface(text: &str) -> Option<Interface> {
    let (ip, bits) = text.split_once('/')?;
    Some(Interface {
        ip: ip.parse().ok()?,
        prefix_bits: bits.parse().ok().filter(|bits| (1..=32).contains(bits))?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernels_own_parameters_are_skipped() {
        let line = "quiet dbos.address=10.0.1.2/24,10.0.2.15/8 dbos.join=10.0.1.1 ro\n";
        let interface = |ip: [u8; 4], prefix_bits| Interface {
            ip: ip.into(),
            prefix_bits,
        };
        let expected = Settings {
            addresses: vec![interface([10, 0, 1, 2], 24), interface([10, 0, 2, 15], 8)],
            join: Some([10, 0, 1, 1].into()),
            tick_ms: None,
        };
        assert_eq!(Settings::parse(line), Ok(expected));
    }

    #[test]
    fn a_bad_parameter_is_named_without_its_value() {
        for (line, cause) in [
            ("dbos.init", "dbos.address is missing"),
            ("dbos.address=10.0.1.1/24", "either dbos.init or dbos.join"),
            ("dbos.init dbos.join=10.0.1.1", "either dbos.init or"),
            ("dbos.address=10.0.1.1", "dbos.address needs"),
            ("dbos.address=10.0.1.1/33", "dbos.address needs"),
            ("dbos.address=10.0.1.1/24,", "dbos.address needs"),
            ("dbos.init=secret", "dbos.init needs no value"),
            ("dbos.join=secret", "dbos.join needs"),
            ("dbos.tick_ms=4", "dbos.tick_ms needs"),
            ("dbos.token=secret", "dbos.token is unknown"),
        ] {
            let message = Settings::parse(line).unwrap_err();
            assert!(message.contains(cause), "{line}: {message}");
            assert!(!message.contains("secret"), "{message}");
        }
    }
}
