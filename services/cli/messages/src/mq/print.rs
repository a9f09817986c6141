//! Prints payloads so that none acts on a terminal or looks like two.

use std::io::{self, IsTerminal, Write};

use chrono::{DateTime, SecondsFormat, Utc};
use dbos_text::escape;
use ipc::mq::Delivery;
use serde_json::{Value, json};

/// A payload as one line from which its bytes can be recovered.
///
/// Binary data is `\x` and hex digits. Text is printed as it is, unless it has control characters
/// or could be mistaken for another form. Such text becomes an SQL escape string: `E'one\ntwo'`.
pub fn one_line(data: &[u8]) -> String {
    let Ok(text) = str::from_utf8(data) else {
        return format!(r"\x{}", hex::encode(data));
    };
    if escape::line(text) == text && !text.starts_with(r"\x") && !text.starts_with("E'") {
        return text.to_owned();
    }
    let quoted = text.replace('\\', r"\\").replace('\'', "''");
    format!("E'{}'", escape::line(&quoted))
}

/// Adds the field `text` to an object, or `hex` if the payload is not UTF-8.
pub fn with_payload(mut object: Value, payload: &[u8]) -> Value {
    match str::from_utf8(payload) {
        Ok(text) => object["text"] = text.into(),
        Err(_) => object["hex"] = hex::encode(payload).into(),
    }
    object
}

/// Writes the exact bytes, except to a terminal, and a line feed if `separated`.
pub fn raw(out: &mut io::StdoutLock<'_>, payload: &[u8], separated: bool) -> io::Result<()> {
    if out.is_terminal() {
        let text = escape::bytes(payload);
        return writeln!(out, "{}", text.strip_suffix('\n').unwrap_or(&text));
    }
    out.write_all(payload)?;
    out.write_all(if separated { b"\n" } else { b"" })
}

pub fn delivery_json(delivery: &Delivery) -> Value {
    let sent_at = DateTime::<Utc>::from(delivery.sent_at);
    let fields = json!({
        "id": delivery.id,
        "receipt": delivery.receipt,
        "deliveries": delivery.deliveries,
        "topic": delivery.topic,
        "key": delivery.key,
        "headers": delivery.headers,
        "sent_at": sent_at.to_rfc3339_opts(SecondsFormat::Micros, false),
    });
    with_payload(fields, &delivery.payload)
}
