//! The session's settings `TimeZone`, `DateStyle`, `IntervalStyle` and `bytea_output`.
//!
//! They affect the text form of values, so they reach every cast, array, record and message. They
//! are therefore held per thread instead of being passed down. The executor and the wire protocol
//! set them with [`enter`] around synchronous work. Outside such a scope the defaults apply.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use super::Zone;
use crate::errors::invalid_setting;
use kernel_base::context::Context;
use kernel_base::error::{Error, Result};

/// The order in which the fields of an ambiguous date such as `01/02/03` are read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DateOrder {
    #[default]
    Mdy,
    Dmy,
    Ymd,
}

/// The settings' names and defaults.
const SETTINGS: [(&str, &str); 4] = [
    ("timezone", "UTC"),
    ("datestyle", "ISO, MDY"),
    ("intervalstyle", "postgres"),
    ("bytea_output", "hex"),
];

const DATE_STYLE: (&str, &str) = SETTINGS[1];

/// The settings that change a cast which an index may contain.
pub const OUTPUT: [(&str, &str); 2] = [SETTINGS[2], SETTINGS[3]];

struct Style {
    zone: Zone,
    order: DateOrder,
    iso_intervals: bool,
    escapes_bytes: bool,
    /// The texts that the fields were read from.
    names: [String; 4],
}

enum Current {
    /// `None` stands for the defaults.
    Read(Option<Rc<Style>>),
    /// Most transactions never need the settings, so they are read at their first use.
    Unread(Arc<Context>),
}

thread_local! {
    static CURRENT: RefCell<Current> = const { RefCell::new(Current::Read(None)) };
    /// The style that was built last, so that a session's statements look its zone up once.
    static RECENT: RefCell<Option<Rc<Style>>> = const { RefCell::new(None) };
    static CONSULTED: Cell<bool> = const { Cell::new(false) };
}

/// Restores the outer settings when dropped. It must not be held across an `await`.
#[must_use]
pub struct Scope {
    outer: Current,
}

impl Drop for Scope {
    fn drop(&mut self) {
        CURRENT.with_borrow_mut(|current| std::mem::swap(current, &mut self.outer));
    }
}

/// Applies the settings of a context to this thread. `None` stands for the defaults.
pub fn enter(context: Option<&Context>) -> Scope {
    Scope {
        outer: CURRENT.replace(Current::Read(context.and_then(style_of))),
    }
}

/// As [`enter`], but the settings are read only if something needs them.
pub fn enter_shared(context: Option<&Arc<Context>>) -> Scope {
    let current = context
        .cloned()
        .map_or(Current::Read(None), Current::Unread);
    Scope {
        outer: CURRENT.replace(current),
    }
}

/// Applies the default `bytea_output`, and `with_intervals` the default `IntervalStyle`, so that an
/// index key is the same for all sessions.
pub fn enter_default_output(with_intervals: bool) -> Option<Scope> {
    let differs = |style: &Style| style.escapes_bytes || with_intervals && style.iso_intervals;
    let names = read(|style| differs(style).then(|| style.names.clone()))??;
    let intervals = if with_intervals {
        OUTPUT[0].1
    } else {
        &names[2]
    };
    let style = build([&names[0], &names[1], intervals, OUTPUT[1].1]);
    Some(Scope {
        outer: CURRENT.replace(Current::Read(Some(style))),
    })
}

/// Applies changed settings for the rest of the current scope.
pub fn refresh(context: &Context) {
    CURRENT.set(Current::Read(style_of(context)));
}

fn style_of(context: &Context) -> Option<Rc<Style>> {
    let texts = SETTINGS.map(|(name, default)| context.setting(name).unwrap_or(default));
    (texts != SETTINGS.map(|setting| setting.1)).then(|| build(texts))
}

fn build(texts: [&str; 4]) -> Rc<Style> {
    let [time_zone, date_style, interval_style, bytea_output] = texts;
    RECENT.with_borrow_mut(|recent| {
        recent.take_if(|style| style.names != texts);
        let new = || Style {
            zone: Zone::named(time_zone).unwrap_or(Zone::UTC),
            order: match date_style {
                "ISO, DMY" => DateOrder::Dmy,
                "ISO, YMD" => DateOrder::Ymd,
                _ => DateOrder::Mdy,
            },
            iso_intervals: interval_style == "iso_8601",
            escapes_bytes: bytea_output == "escape",
            names: texts.map(String::from),
        };
        recent.get_or_insert_with(|| Rc::new(new())).clone()
    })
}

fn read<T>(field: impl FnOnce(&Style) -> T) -> Option<T> {
    note_dependence();
    CURRENT.with_borrow_mut(|current| {
        let style = match current {
            Current::Read(style) => return style.as_deref().map(field),
            Current::Unread(context) => style_of(context),
        };
        *current = Current::Read(style.clone());
        style.as_deref().map(field)
    })
}

pub fn zone() -> Zone {
    read(|style| style.zone.clone()).unwrap_or(Zone::UTC)
}

pub fn date_order() -> DateOrder {
    read(|style| style.order).unwrap_or_default()
}

pub fn escapes_bytes() -> bool {
    read(|style| style.escapes_bytes).unwrap_or(false)
}

pub fn iso_intervals() -> bool {
    read(|style| style.iso_intervals).unwrap_or(false)
}

/// Records that the running computation depends on the session or on the transaction's time.
pub(super) fn note_dependence() {
    CONSULTED.set(true);
}

/// The result of `compute`, or `None` if it depends on the session or on the transaction's time.
/// Plans are shared between sessions, so only such a result may become a constant of a plan.
pub fn if_independent<T>(compute: impl FnOnce() -> T) -> Option<T> {
    let outer = CONSULTED.replace(false);
    let result = compute();
    let consulted = CONSULTED.get();
    CONSULTED.set(outer || consulted);
    (!consulted).then_some(result)
}

/// Validates a value of `TimeZone` and returns its canonical form.
pub fn time_zone_setting(value: &str) -> Result<String> {
    if value.eq_ignore_ascii_case("local") {
        return Ok("UTC".to_string());
    }
    Zone::canonical_name(value).ok_or_else(|| invalid_setting("TimeZone", value))
}

/// Validates a value of `DateStyle`. A value that names no field order becomes `ISO`, which
/// [`complete_date_style`] completes when it takes effect.
pub fn date_style_setting(value: &str) -> Result<String> {
    let mut order = None;
    let mut fallback = "ISO";
    for word in value.split(',').filter(|_| !value.trim().is_empty()) {
        let named = match word.trim().trim_matches('"').to_ascii_lowercase().as_str() {
            "iso" => continue,
            "default" => {
                fallback = DATE_STYLE.1;
                continue;
            }
            "mdy" | "us" | "noneuro" | "noneuropean" => "MDY",
            "dmy" | "euro" | "european" => "DMY",
            "ymd" => "YMD",
            "sql" | "postgres" | "german" => {
                return Err(Error::unsupported(format!("DateStyle \"{value}\"")).hint("use ISO"));
            }
            _ => return Err(invalid_setting("DateStyle", value)),
        };
        if order.replace(named).is_some_and(|other| other != named) {
            return Err(invalid_setting("DateStyle", value));
        }
    }
    Ok(order.map_or_else(|| fallback.to_string(), |order| format!("ISO, {order}")))
}

/// The value to store for the setting with the lower-case `name`. A `DateStyle` without a field
/// order keeps that of `current`.
pub fn complete_date_style(name: &str, value: String, current: Option<&str>) -> String {
    if name == DATE_STYLE.0 && value == "ISO" {
        return current.unwrap_or(DATE_STYLE.1).to_string();
    }
    value
}

/// Validates a value of `IntervalStyle` and returns its canonical form.
pub fn interval_style_setting(value: &str) -> Result<String> {
    let lower = value.to_ascii_lowercase();
    match lower.as_str() {
        "postgres" | "iso_8601" => Ok(lower),
        "postgres_verbose" | "sql_standard" => {
            let error = Error::unsupported(format!("IntervalStyle \"{value}\""));
            Err(error.hint("use postgres or iso_8601"))
        }
        _ => Err(invalid_setting("IntervalStyle", value)),
    }
}
