//! Call counts and latencies of one event loop's statements, by fingerprint.
//!
//! A fingerprint is the statement's tokens with a parameter for each constant. For example,
//! `select v from t where k=7` counts under `SELECT v FROM t WHERE k = $1`. No value is retained.

use std::fmt::Write;

use foldhash::HashMap;

use super::{Answered, Totals};
use kernel_sql::catalog::Catalog;
use kernel_sql::explain::outline;
use kernel_sql::fingerprint::text_hash;
use kernel_sql::syntax::lexer;

/// At this number, the half that has not run for longest is forgotten.
const STATEMENTS_MAX: usize = 1000;
/// The part of a statement that makes its fingerprint.
const SCANNED_BYTES_MAX: usize = 8 << 10;
/// Of a retained text or plan.
const SHOWN_BYTES_MAX: usize = 2 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StatementKey {
    pub fingerprint: u64,
    pub role: u32,
    pub database: u32,
}

impl StatementKey {
    pub fn new(text: &str, catalog: &Catalog) -> Self {
        Self {
            fingerprint: text_hash(&without_constants(text, true)),
            role: catalog.current_role(),
            database: catalog.scope().database,
        }
    }
}

/// `text` without comments, and with parameters for its constants. The canonical form also has
/// lower-case words and one space before each token.
fn without_constants(text: &str, is_canonical: bool) -> String {
    let text = &text[..text.floor_char_boundary(SCANNED_BYTES_MAX)];
    let (mut out, mut at, mut constants) = (String::with_capacity(text.len()), 0, 0);
    let (mut after_blank, mut in_constant) = (false, false);
    while at < text.len() {
        if let Some(end) = lexer::blank(text, at) {
            (at, after_blank, in_constant) = (end, !out.is_empty(), false);
            continue;
        }
        let token = &text[at..lexer::token(text, at)];
        at += token.len();
        let is_constant = matches!(
            token.as_bytes(),
            [b'0'..=b'9' | b'$' | b'\'', ..] | [b'e' | b'E', b'\'', ..] | [b'/', b'*', ..]
        );
        // `$1` and `1.5` have several tokens.
        if in_constant && (is_constant || token == ".") || token == ";" {
            continue;
        }
        if std::mem::take(&mut after_blank) || is_canonical {
            out.push(' ');
        }
        in_constant = is_constant;
        if is_constant {
            constants += 1;
            let _ = write!(out, "${constants}");
        } else if is_canonical && !token.starts_with('"') {
            out.extend(token.chars().map(|c| c.to_ascii_lowercase()));
        } else {
            out.push_str(token);
        }
    }
    out
}

fn shown(text: &str) -> String {
    text[..text.floor_char_boundary(SHOWN_BYTES_MAX)].to_owned()
}

#[derive(Default)]
pub struct Statement {
    pub query: String,
    pub plan: String,
    /// The schema version of `plan`.
    pub version: Option<u64>,
    last_call: u64,
    pub totals: Totals,
}

#[derive(Default)]
pub struct Statements {
    pub by_key: HashMap<StatementKey, Box<Statement>>,
    calls: u64,
}

impl Statements {
    pub(super) fn count(&mut self, call: &Answered<'_>) {
        let version = Some(call.prepared.catalog().version);
        match self.by_key.get_mut(&call.key) {
            Some(own) if own.version >= version => {
                self.calls += 1;
                own.last_call = self.calls;
                own.totals.count(call);
            }
            _ => self.count_new_plan(call, version),
        }
    }

    #[cold]
    fn count_new_plan(&mut self, call: &Answered<'_>, version: Option<u64>) {
        if self.by_key.len() >= STATEMENTS_MAX {
            let mut last = Vec::from_iter(self.by_key.values().map(|own| own.last_call));
            let median = *last.select_nth_unstable(STATEMENTS_MAX / 2).1;
            self.by_key.retain(|_, own| own.last_call >= median);
        }
        let own = self.by_key.entry(call.key).or_default();
        (own.query, own.version) = (shown(&without_constants(call.text, false)), version);
        if !call.prepared.is_large {
            own.plan = shown(&outline(&call.prepared.plan));
        }
        self.count(call);
    }
}
