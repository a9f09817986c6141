//! Makes queries from what users type, and combines and inspects them.

use std::collections::HashSet;

use kernel_base::error::Result;
use kernel_sql_types::Value;
use kernel_sql_types::text_search::{
    Operand, Operator, Part, Position, Query, check_distance, is_operator, is_space, parse_query,
};

use super::language::Language;
use super::letters::is_alphanumeric;
use super::{admit, configured, stored};
use crate::{Args, FnCtx};

/// The lexemes of an operand's text, each with the operand's marks. `operator` gets the distance
/// between two neighbours.
fn expand(
    language: &Language,
    operand: Operand<'_>,
    operator: fn(u16) -> Operator,
) -> Result<Part> {
    let (mut all, mut previous) = (Part::default(), None);
    for (word, number) in language.words(operand.text).zip(1..) {
        let Some(text) = &word else { continue };
        let at = Position::new(number, 0).at;
        let distance = at - previous.replace(at).unwrap_or(at);
        all = all.join(
            operator(distance),
            Part::lexeme(Operand { text, ..operand })?,
        )?;
    }
    Ok(all)
}

fn unmarked(text: &str) -> Operand<'_> {
    Operand {
        text,
        is_prefix: false,
        weights: 0,
    }
}

fn input<'a>(args: &'a [Value], context: &mut FnCtx<'_>) -> Result<(&'static Language, &'a str)> {
    let (config, args) = configured(args, context)?;
    Ok((Language::of(config)?, admit(args.text(0)?, context.budget)?))
}

pub(super) fn with_operators(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let (language, text) = input(args, context)?;
    Ok(parse_query(text, &|operand| expand(language, operand, Operator::Phrase))?.value())
}

pub(super) fn plain(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let (language, text) = input(args, context)?;
    Ok(expand(language, unmarked(text), |_| Operator::And)?.value())
}

pub(super) fn phrase(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let (language, text) = input(args, context)?;
    Ok(expand(language, unmarked(text), Operator::Phrase)?.value())
}

/// Words and quoted phrases, with `-` and `or`. No input is a syntax error.
pub(super) fn web(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let (language, mut rest) = input(args, context)?;
    let is_ignored = |c| is_space(c) || is_operator(c);
    let (mut any, mut all) = (Part::default(), Part::default());
    while let Some((start, first)) = rest
        .char_indices()
        .find(|(_, c)| *c != '-' && !is_ignored(*c))
    {
        let (signs, after) = (&rest[..start], &rest[start + first.len_utf8()..]);
        let text;
        (text, rest) = if first == '"' {
            after.split_once('"').unwrap_or((after, ""))
        } else {
            let length = after.find(|c| is_ignored(c) || c == '"' || c == ':');
            rest[start..].split_at(first.len_utf8() + length.unwrap_or(after.len()))
        };
        let term = expand(language, unmarked(text), Operator::Phrase)?;
        let term = signs.matches('-').try_fold(term, |term, _| term.negate())?;
        all = all.join(Operator::And, term)?;
        if let Some(after) = after_or(rest.trim_start_matches(is_ignored)) {
            any = any.join(Operator::Or, std::mem::take(&mut all))?;
            rest = after;
        }
    }
    Ok(any.join(Operator::Or, all)?.value())
}

/// What follows a leading `or`, if that is a whole word and not the last one.
fn after_or(text: &str) -> Option<&str> {
    let (word, rest) = text.split_at_checked(2)?;
    let next = rest.strip_prefix(|c| !is_alphanumeric(c) && c != '-' && c != '_')?;
    (word.eq_ignore_ascii_case("or") && next.contains(|c| !is_space(c))).then_some(rest)
}

pub(super) fn join(args: &[Value], operator: Operator) -> Result<Value> {
    let (left, right) = (
        Part::decode(stored(args, 0)?),
        Part::decode(stored(args, 1)?),
    );
    Ok(left.join(operator, right)?.value())
}

pub(super) fn followed_by(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let distance = check_distance(args.get(2).and_then(Value::as_int).unwrap_or(1))?;
    join(args, Operator::Phrase(distance))
}

pub(super) fn negate(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Part::decode(stored(args, 0)?).negate()?.value())
}

pub(super) fn node_count(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let query = Query::decode(stored(args, 0)?);
    Ok(Value::Int4(
        query.map_or(0, |own| own.nodes().count() as i32),
    ))
}

/// Whether the argument `outer` has all lexemes of the other one.
pub(super) fn contains(args: &[Value], outer: usize) -> Result<Value> {
    fn texts(query: &Option<Query>) -> HashSet<&str> {
        query
            .iter()
            .flat_map(Query::operands)
            .map(|own| own.text)
            .collect()
    }
    let inner = Query::decode(stored(args, 1 - outer)?);
    let outer = Query::decode(stored(args, outer)?);
    Ok(texts(&inner).is_subset(&texts(&outer)).into())
}

/// `querytree`: the part of a query that an index can look up, or `T` if there is none.
pub(super) fn indexable(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let mut text = String::new();
    match Query::decode(stored(args, 0)?).map(without_negations) {
        Some(Some(query)) => query.write_text(&mut text),
        Some(None) => text.push('T'),
        None => {}
    }
    Ok(Value::text(text))
}

fn without_negations(query: Query) -> Option<Box<Query>> {
    let (left, operator, right) = match query {
        Query::Lexeme { .. } => return Some(Box::new(query)),
        Query::Not(_) => return None,
        Query::And(left, right) => (left, Operator::And, right),
        Query::Or(left, right) => (left, Operator::Or, right),
        Query::Phrase(left, distance, right) => (left, Operator::Phrase(distance), right),
    };
    Some(Box::new(
        match (
            without_negations(*left),
            operator,
            without_negations(*right),
        ) {
            (left, Operator::Or, right) => Query::Or(left?, right?),
            (Some(left), Operator::And, Some(right)) => Query::And(left, right),
            (Some(left), Operator::Phrase(gap), Some(right)) => Query::Phrase(left, gap, right),
            (left, _, right) => return left.or(right),
        },
    ))
}
