//! `regconfig`: a built-in configuration, stored as its oid in big-endian order.
//!
//! Users cannot create configurations, so a name resolves without the catalogue.

use bytes::BytesMut;
use kernel_base::error::{Error, Result};

use super::words::malformed;
use crate::packed::Format;
use crate::{DataType, Value};

pub const CONFIG_SETTING: &str = "default_text_search_config";

/// Rows store these oids.
const BUILT: &[(u32, &str)] = &[
    (3748, "simple"),
    (13152, "arabic"),
    (13160, "danish"),
    (13162, "dutch"),
    (13164, "english"),
    (13168, "french"),
    (13170, "german"),
    (13172, "greek"),
    (13176, "hungarian"),
    (13182, "italian"),
    (13188, "norwegian"),
    (13190, "portuguese"),
    (13192, "romanian"),
    (13194, "russian"),
    (13198, "spanish"),
    (13200, "swedish"),
    (13202, "tamil"),
    (13204, "turkish"),
];

/// PostgreSQL's other configurations. Their stemmers are missing here, or give other stems.
const NOT_BUILT: &str =
    "armenian basque catalan finnish hindi indonesian irish lithuanian nepali serbian yiddish";

/// The oid of a configuration, which need not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config(pub u32);

impl Config {
    pub fn all() -> impl Iterator<Item = (Self, &'static str)> {
        BUILT.iter().map(|(oid, name)| (Self(*oid), *name))
    }

    pub fn name(self) -> Option<&'static str> {
        Self::all().find(|own| own.0 == self).map(|own| own.1)
    }

    /// Resolves a name, which may be quoted and qualified. 42704 if PostgreSQL lacks it too.
    pub fn named(written: &str) -> Result<Self> {
        let fold = |part: &str| {
            let quoted = part
                .strip_prefix('"')
                .and_then(|rest| rest.strip_suffix('"'));
            quoted.map_or_else(|| part.to_ascii_lowercase(), str::to_owned)
        };
        let parts: Vec<String> = written.splitn(3, '.').map(str::trim).map(fold).collect();
        if parts.iter().any(String::is_empty) {
            return Err(Error::new(sqlstate::INVALID_NAME, "invalid name syntax"));
        }
        let path = parts.join(".");
        let name = path.strip_prefix("pg_catalog.").unwrap_or(&path);
        if let Some((config, _)) = Self::all().find(|own| own.1 == name) {
            return Ok(config);
        }
        let what = format!("text search configuration \"{path}\"");
        let error = if NOT_BUILT.split(' ').any(|own| own == name) {
            Error::unsupported(what)
        } else {
            Error::new(sqlstate::UNDEFINED_OBJECT, format!("{what} does not exist"))
        };
        Err(error.hint("pg_ts_config lists the available configurations"))
    }

    pub fn decode(stored: &[u8]) -> Self {
        Self(stored.try_into().map_or(0, u32::from_be_bytes))
    }

    pub fn value(self) -> Value {
        Value::packed(DataType::Regconfig, self.0.to_be_bytes())
    }
}

/// Checks a value of [`CONFIG_SETTING`].
pub(crate) fn config_setting(value: &str) -> Result<String> {
    match Config::named(value) {
        Ok(config) => Ok(format!("pg_catalog.{}", config.name().unwrap_or_default())),
        Err(error) if error.sqlstate() == sqlstate::FEATURE_NOT_SUPPORTED => Err(error),
        Err(error) => Err(error.recode(sqlstate::INVALID_PARAMETER_VALUE)),
    }
}

pub(crate) struct ConfigFormat;

impl Format for ConfigFormat {
    fn parse(&self, text: &str, _: DataType) -> Result<Vec<u8>> {
        let oid = match text.parse() {
            Ok(oid) => oid,
            Err(_) if text == "-" => 0,
            Err(_) => Config::named(text)?.0,
        };
        Ok(u32::to_be_bytes(oid).to_vec())
    }

    fn receive(&self, sent: &[u8], to: DataType) -> Result<Vec<u8>> {
        (sent.len() == 4)
            .then(|| sent.to_vec())
            .ok_or_else(|| malformed(to))
    }

    fn write_text(&self, stored: &[u8], _: DataType, out: &mut String) {
        let config = Config::decode(stored);
        match config.name() {
            Some(name) => out.push_str(name),
            None if config.0 == 0 => out.push('-'),
            None => out.push_str(&config.0.to_string()),
        }
    }

    fn send(&self, stored: &[u8], _: DataType, out: &mut BytesMut) {
        out.extend_from_slice(stored);
    }
}
