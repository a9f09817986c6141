//! The statements of a replayed call, with their rows and variables.
//!
//! Only a function that is compiled in a catalogue with `traces` has [`Site`]s.

use serde_json::{Map, Value as Json};

use super::call::{shown_error, shown_row};
use crate::Value;
use crate::exec::{Done, ExecCtx};
use crate::text::to_text;
use kernel_base::error::Result;

/// Later statements run, but are only counted.
pub(super) const STEPS_MAX: usize = 10_000;
const ROWS_MAX: usize = 20;
const TEXT_BYTES_MAX: usize = 1000;

/// A statement of a function.
#[derive(Debug)]
pub struct Site {
    pub function: String,
    /// In the body, from 1. None in a function with LANGUAGE sql.
    pub line: Option<usize>,
    pub text: String,
    /// The names in scope, with their slots.
    pub variables: Vec<(String, usize)>,
    /// It contains statements, so its step shows the variables at its start.
    pub is_compound: bool,
}

#[derive(Default)]
pub struct Trace {
    pub steps: Vec<Json>,
    pub count: usize,
    /// The index of the innermost running statement.
    current: usize,
}

fn cut(mut text: String) -> String {
    if text.len() > TEXT_BYTES_MAX {
        text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
        text.push_str("...");
    }
    text
}

impl Trace {
    fn set(&mut self, name: &str, value: impl FnOnce() -> Json) {
        if let Some(step) = self.steps.get_mut(self.current) {
            step[name] = value();
        }
    }

    fn set_variables(&mut self, site: &Site, frame: &[Value]) {
        let member = |(name, slot): &(String, usize)| {
            let text = frame.get(*slot).and_then(to_text).map(cut);
            (name.clone(), Json::from(text))
        };
        let all = || site.variables.iter().map(member).collect::<Map<_, _>>();
        self.set("variables", || all().into());
    }

    /// Notes the result of the running statement's SQL.
    pub fn set_rows(&mut self, done: &Done) {
        let rows = done.rows.iter().take(ROWS_MAX);
        self.set("rows", || rows.map(|row| cut(shown_row(row))).collect());
        self.set("row_count", || done.count.into());
    }
}

/// Runs the statement at `site` as a step of the trace. `frame` gives the variables of `state`.
#[inline(never)]
pub fn traced<'c, S, T>(
    site: &Site,
    (state, frame): (&mut S, fn(&S) -> &[Value]),
    ctx: &mut ExecCtx<'c>,
    run: impl FnOnce(&mut S, &mut ExecCtx<'c>) -> Result<T>,
) -> Result<T> {
    let Some(trace) = &mut ctx.trace else {
        return run(state, ctx);
    };
    let outer = std::mem::replace(&mut trace.current, trace.count);
    trace.count += 1;
    if trace.count <= STEPS_MAX {
        trace.steps.push(serde_json::json!({
            "depth": ctx.depth,
            "function": site.function,
            "line": site.line,
            "statement": cut(site.text.clone()),
        }));
    }
    if site.is_compound {
        trace.set_variables(site, frame(state));
    }
    let result = run(state, ctx);
    if let Some(trace) = &mut ctx.trace {
        if !site.is_compound {
            trace.set_variables(site, frame(state));
            if let Err(error) = &result {
                trace.set("error", || shown_error(error).into());
            }
        }
        trace.current = outer;
    }
    result
}
