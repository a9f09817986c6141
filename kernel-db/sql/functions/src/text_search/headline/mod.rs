//! `ts_headline`: excerpts of a document, with the words of a query marked.

mod excerpts;
mod options;

use kernel_base::error::Result;
use kernel_base::meter::reserve_large;
use kernel_base::transaction::Budget;
use kernel_sql_types::Value;
use kernel_sql_types::json::{scan, write_string};
use kernel_sql_types::size::check_size;
use kernel_sql_types::text_search::{Position, Query};

use super::documents::{Piece, json_text, pieces};
use super::language::{Language, has_position, tokens};
use super::matching::{Occurrences, Stretch, charge_positions, matches};
use super::parser::{Kind, Token};
use super::rank::try_find;
use super::{admit, check_occurrences, configured, query_of, stored};
use crate::FnCtx;
use excerpts::{Excerpts, Span};
use options::Options;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Plain,
    /// The token matches an operand.
    Hit,
    /// A copy of a hit for each further operand that it matches. It is not printed, but PostgreSQL
    /// counts it in the length of an excerpt.
    Copy,
}

struct Item<'a> {
    token: Token<'a>,
    role: Role,
}

struct Highlighter<'a> {
    language: &'a Language,
    query: Option<&'a Query>,
    options: Options,
}

pub(super) fn headline(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let (config, args) = configured(args, context)?;
    let (query, budget) = (query_of(stored(args, 1)?), &mut *context.budget);
    let highlighter = Highlighter {
        language: Language::of(config)?,
        query: Option::as_ref(&query),
        options: Options::parse(admit(
            args.get(2).and_then(Value::as_str).unwrap_or(""),
            budget,
        )?)?,
    };
    if let Value::Text(text) = &args[0] {
        return Ok(Value::text(
            highlighter.apply(admit(text, budget)?, budget)?,
        ));
    }
    let (mut out, is_jsonb) = (String::new(), matches!(args[0], Value::Jsonb(_)));
    for (piece, text) in pieces(admit(json_text(&args[0]), budget)?) {
        match piece {
            Piece::String => {
                write_string(&mut out, &highlighter.apply(&scan::unquote(text)?, budget)?)
            }
            Piece::Key => write_string(&mut out, &scan::unquote(text)?),
            _ => out.push_str(if is_jsonb { text } else { text.trim() }),
        }
        check_size(out.len())?;
    }
    Ok(if is_jsonb {
        Value::Jsonb(out.into())
    } else {
        Value::Json(out.into())
    })
}

impl Highlighter<'_> {
    fn apply(&self, text: &str, budget: &mut Budget) -> Result<String> {
        let (items, occurrences) = self.items(text, budget)?;
        let shown = if self.options.highlights_all && self.options.max_fragments == 0 {
            vec![true; items.len()]
        } else {
            let covers = self.covers(&items, &occurrences, budget)?;
            Excerpts::new(&items, &self.options).select(&covers, budget)?
        };
        self.print(&items, &shown)
    }

    fn items<'t>(
        &self,
        text: &'t str,
        budget: &mut Budget,
    ) -> Result<(Vec<Item<'t>>, Occurrences)> {
        // A token can be as short as one byte.
        reserve_large(text.len() * size_of::<Item<'_>>())?;
        let operands: Vec<_> = self.query.into_iter().flat_map(Query::operands).collect();
        charge_positions(operands.len(), budget)?;
        let (mut items, mut occurrences) = (Vec::new(), Occurrences::default());
        let (mut position, mut count) = (0, 0);
        for token in tokens(text) {
            let mut role = Role::Hit;
            position += u32::from(has_position(&token));
            if has_position(&token)
                && let Some(lexeme) = self.language.lexeme(token)
            {
                charge_positions(operands.len(), budget)?;
                for own in &operands {
                    if lexeme == own.text || own.is_prefix && lexeme.starts_with(own.text) {
                        occurrences.add(*own, items.len(), Position::new(position, 0));
                        items.push(Item { token, role });
                        (role, count) = (Role::Copy, count + 1);
                    }
                }
                check_occurrences(count)?;
            }
            if role == Role::Hit {
                items.push(Item {
                    token,
                    role: Role::Plain,
                });
            }
        }
        Ok((items, occurrences))
    }

    /// For each hit, the shortest stretch that starts there and satisfies the query, if one is near.
    fn covers(
        &self,
        items: &[Item<'_>],
        occurrences: &Occurrences,
        budget: &mut Budget,
    ) -> Result<Vec<Span>> {
        let Some(query) = self.query else {
            return Ok(Vec::new());
        };
        let reach = (10 * self.options.max_words)
            .max(100)
            .saturating_mul(self.options.max_fragments.max(1));
        let hits: Vec<usize> = (0..items.len())
            .filter(|at| items[*at].role != Role::Plain)
            .collect();
        let mut covers = Vec::new();
        for (index, &first) in hits.iter().enumerate() {
            let near = hits[index..]
                .iter()
                .copied()
                .take_while(|last| last - first < reach as usize);
            let last = try_find(near, |last| {
                matches(query, &Stretch(occurrences, first..=last), budget)
            })?;
            covers.extend(last.map(|last| (first, last)));
        }
        Ok(covers)
    }

    fn print(&self, items: &[Item<'_>], shown: &[bool]) -> Result<String> {
        let Options {
            start,
            stop,
            delimiter,
            ..
        } = &self.options;
        let (mut out, mut has_begun, mut has_gap) = (String::new(), false, false);
        for (item, is_shown) in items
            .iter()
            .zip(shown)
            .filter(|own| own.0.role != Role::Copy)
        {
            if !is_shown {
                has_gap = has_begun;
                continue;
            }
            out.extend(has_gap.then_some(delimiter.as_str()));
            (has_begun, has_gap) = (true, false);
            match item.token.kind {
                // Their parts follow.
                Kind::Url | Kind::Hyphenated => {}
                Kind::Tag if !self.options.highlights_all => out.push(' '),
                _ if item.role == Role::Hit => {
                    out.extend([start, item.token.text, stop]);
                    check_size(out.len())?;
                }
                _ => out.push_str(item.token.text),
            }
        }
        Ok(out)
    }
}
