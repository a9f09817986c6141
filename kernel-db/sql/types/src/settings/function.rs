//! The SET clauses of a function, which hold while it runs.

use std::sync::Arc;

use super::{check, editable, joined};
use crate::quote::{identifier_list, plain_literal, quoted_identifier};
use crate::time::style::complete_date_style;
use kernel_base::context::Context;

/// A clause as the catalogue stores it and `pg_get_functiondef` prints it: `name TO 'a', 'b'`.
pub fn clause(name: &str, value: &str) -> String {
    let known = super::definition(name);
    let values = match name {
        "search_path" => identifier_list(value, ',').unwrap_or_default(),
        _ => vec![known.map_or_else(|| value.to_string(), |known| known.shown(value))],
    };
    let literals = values.iter().map(|v| plain_literal(v));
    let literals = literals.collect::<Vec<_>>().join(", ");
    let name = known.map_or(name, |known| known.name);
    let name: Vec<String> = name.split('.').map(quoted_identifier).collect();
    match literals.is_empty() {
        true => format!("{} TO ''", name.join(".")),
        false => format!("{} TO {literals}", name.join(".")),
    }
}

/// The lower-case name and the unchecked value of a stored clause.
pub fn parse_clause(clause: &str) -> Option<(String, String)> {
    let (name, mut rest) = clause.split_once(" TO '")?;
    let name = name.replace('"', "").to_lowercase();
    let mut values = vec![String::new()];
    loop {
        let (part, after) = rest.split_once('\'')?;
        values.last_mut()?.push_str(part);
        if let Some(after) = after.strip_prefix('\'') {
            values.last_mut()?.push('\'');
            rest = after;
        } else if let Some(after) = after.strip_prefix(", '") {
            values.push(String::new());
            rest = after;
        } else {
            let value = joined(&name, &values);
            return Some((name, value));
        }
    }
}

/// The settings that a function's clauses have replaced.
pub struct Overridden {
    names: Vec<String>,
    before: Option<Arc<Context>>,
}

impl Overridden {
    /// Applies `clauses`. An invalid one can only be in a function of store format 5, which did not
    /// check them; it has no effect.
    pub fn enter(context: &mut Option<Arc<Context>>, clauses: &[String]) -> Self {
        let before = context.clone();
        let (context, mut names) = (editable(context), Vec::new());
        for (name, value) in clauses.iter().filter_map(|clause| parse_clause(clause)) {
            if let Ok(value) = check(&name, Some(&value)) {
                let current = context.setting(&name);
                let value = value.map(|value| complete_date_style(&name, value, current));
                context.put(&name, value);
                context.changes.retain(|change| change.name != name);
                names.push(name);
            }
        }
        crate::time::style::refresh(context);
        Self { names, before }
    }

    pub fn has(&self, name: &str) -> bool {
        self.names.iter().any(|replaced| replaced == name)
    }

    /// Restores the settings. As in PostgreSQL, a change for the whole session outlasts the call.
    pub fn leave(self, context: &mut Option<Arc<Context>>) {
        let (context, before) = (editable(context), self.before.unwrap_or_default());
        for name in &self.names {
            let own = context
                .changes
                .extract_if(.., |change| change.name == *name);
            let lasting = own.filter(|change| !change.local).last();
            context.put(name, before.setting(name).map(str::to_string));
            let earlier = before.changes.iter().filter(|change| change.name == *name);
            context.changes.extend(earlier.cloned());
            if let Some(change) = lasting {
                context.change(change);
            }
        }
        crate::time::style::refresh(context);
    }
}
