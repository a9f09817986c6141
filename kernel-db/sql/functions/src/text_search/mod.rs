//! Text search: the functions and operators of `tsvector` and `tsquery`.
//!
//! `parser` splits a document into tokens, and `language` turns tokens into lexemes. `documents` and
//! `queries` build the two types from them. `matching` serves `@@`, `rank` and `headline`.
//!
//! Every loop charges the transaction's budget, so large inputs leave the event loop and can be
//! cancelled. Configurations and dictionaries of users are left out.

mod documents;
mod french;
mod headline;
mod language;
pub(crate) mod letters;
mod matching;
mod parser;
mod queries;
mod rank;
mod trigger;
mod vectors;

pub use trigger::UpdateTrigger;
pub use vectors::unnest;

use std::cell::RefCell;
use std::rc::Rc;

use kernel_base::error::{Error, Result};
use kernel_base::transaction::Budget;
use kernel_sql_types::DataType::{
    self, Bool, Char, Float4, Int4, Json, Jsonb, Regconfig, Text, Tsquery, Tsvector,
};
use kernel_sql_types::text_search::{CONFIG_SETTING, Config, Operator, Query, Vector};
use kernel_sql_types::{Value, array, settings};

use crate::overload::{Overload, TEXT_ARRAY, f};
use crate::{FnCtx, mismatch};
use headline::headline;

/// Bytes of a text that is split into words.
const DOCUMENT_BYTES_MAX: usize = 8 << 20;
/// Pairs of a word and an operand that it matches, in a headline or a rank by cover density.
const OCCURRENCES_MAX: usize = 1_000_000;
const BYTES_PER_STEP: usize = 2;

const WEIGHTS: DataType = Float4.array_of();

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Overload] = &[
    f("to_tsvector", &[Regconfig, Text], Tsvector, documents::of_text),
    f("to_tsvector", &[Text], Tsvector, documents::of_text).stable(),
    f("to_tsvector", &[Regconfig, Json], Tsvector, documents::of_json),
    f("to_tsvector", &[Json], Tsvector, documents::of_json).stable(),
    f("json_to_tsvector", &[Regconfig, Json, Jsonb], Tsvector, documents::of_json),
    f("json_to_tsvector", &[Json, Jsonb], Tsvector, documents::of_json).stable(),
    f("to_tsvector", &[Regconfig, Jsonb], Tsvector, documents::of_json),
    f("to_tsvector", &[Jsonb], Tsvector, documents::of_json).stable(),
    f("jsonb_to_tsvector", &[Regconfig, Jsonb, Jsonb], Tsvector, documents::of_json),
    f("jsonb_to_tsvector", &[Jsonb, Jsonb], Tsvector, documents::of_json).stable(),
    f("to_tsquery", &[Regconfig, Text], Tsquery, queries::with_operators),
    f("to_tsquery", &[Text], Tsquery, queries::with_operators).stable(),
    f("plainto_tsquery", &[Regconfig, Text], Tsquery, queries::plain),
    f("plainto_tsquery", &[Text], Tsquery, queries::plain).stable(),
    f("phraseto_tsquery", &[Regconfig, Text], Tsquery, queries::phrase),
    f("phraseto_tsquery", &[Text], Tsquery, queries::phrase).stable(),
    f("websearch_to_tsquery", &[Regconfig, Text], Tsquery, queries::web),
    f("websearch_to_tsquery", &[Text], Tsquery, queries::web).stable(),
    f("ts_headline", &[Regconfig, Text, Tsquery, Text], Text, headline).optional(1),
    f("ts_headline", &[Text, Tsquery, Text], Text, headline).optional(1).stable(),
    f("ts_headline", &[Regconfig, Json, Tsquery, Text], Json, headline).optional(1),
    f("ts_headline", &[Json, Tsquery, Text], Json, headline).optional(1).stable(),
    f("ts_headline", &[Regconfig, Jsonb, Tsquery, Text], Jsonb, headline).optional(1),
    f("ts_headline", &[Jsonb, Tsquery, Text], Jsonb, headline).optional(1).stable(),
    f("get_current_ts_config", &[], Regconfig, |args, c| Ok(configured(args, c)?.0.value())).stable(),
    f("@@", &[Tsvector, Tsquery], Bool, |args, c| is_match(args, 0, c)),
    f("@@", &[Tsquery, Tsvector], Bool, |args, c| is_match(args, 1, c)),
    f("@@", &[Text, Tsquery], Bool, text_matches).stable(),
    f("@@", &[Text, Text], Bool, text_matches).stable(),
    f("@@@", &[Tsvector, Tsquery], Bool, |args, c| is_match(args, 0, c)),
    f("@@@", &[Tsquery, Tsvector], Bool, |args, c| is_match(args, 1, c)),
    f("ts_match_vq", &[Tsvector, Tsquery], Bool, |args, c| is_match(args, 0, c)),
    f("ts_match_qv", &[Tsquery, Tsvector], Bool, |args, c| is_match(args, 1, c)),
    f("ts_rank", &[Tsvector, Tsquery, Int4], Float4, rank::by_frequency).optional(1),
    f("ts_rank", &[WEIGHTS, Tsvector, Tsquery, Int4], Float4, rank::by_frequency).optional(1),
    f("ts_rank_cd", &[Tsvector, Tsquery, Int4], Float4, rank::by_cover_density).optional(1),
    f("ts_rank_cd", &[WEIGHTS, Tsvector, Tsquery, Int4], Float4, rank::by_cover_density).optional(1),
    f("||", &[Tsvector, Tsvector], Tsvector, vectors::concatenate),
    f("tsvector_concat", &[Tsvector, Tsvector], Tsvector, vectors::concatenate),
    f("length", &[Tsvector], Int4, vectors::length),
    f("strip", &[Tsvector], Tsvector, vectors::strip),
    f("setweight", &[Tsvector, Char, TEXT_ARRAY], Tsvector, vectors::set_weight).optional(1),
    f("ts_delete", &[Tsvector, Text], Tsvector, vectors::delete),
    f("ts_delete", &[Tsvector, TEXT_ARRAY], Tsvector, vectors::delete),
    f("ts_filter", &[Tsvector, Char.array_of()], Tsvector, vectors::filter),
    f("tsvector_to_array", &[Tsvector], TEXT_ARRAY, vectors::to_array),
    f("array_to_tsvector", &[TEXT_ARRAY], Tsvector, vectors::from_array),
    f("&&", &[Tsquery, Tsquery], Tsquery, |args, _| queries::join(args, Operator::And)),
    f("||", &[Tsquery, Tsquery], Tsquery, |args, _| queries::join(args, Operator::Or)),
    f("<->", &[Tsquery, Tsquery], Tsquery, queries::followed_by),
    f("!!", &[Tsquery], Tsquery, queries::negate),
    f("tsquery_and", &[Tsquery, Tsquery], Tsquery, |args, _| queries::join(args, Operator::And)),
    f("tsquery_or", &[Tsquery, Tsquery], Tsquery, |args, _| queries::join(args, Operator::Or)),
    f("tsquery_phrase", &[Tsquery, Tsquery, Int4], Tsquery, queries::followed_by).optional(1),
    f("tsquery_not", &[Tsquery], Tsquery, queries::negate),
    f("@>", &[Tsquery, Tsquery], Bool, |args, _| queries::contains(args, 0)),
    f("<@", &[Tsquery, Tsquery], Bool, |args, _| queries::contains(args, 1)),
    f("numnode", &[Tsquery], Int4, queries::node_count),
    f("querytree", &[Tsquery], Text, queries::indexable),
    f(trigger::OF_COLUMNS, &[Regconfig, Text], Tsvector, trigger::of_columns).variadic().accepts_null(),
];

/// Charges the work of splitting a text into words. 54000 if it is too long.
pub(crate) fn admit<'a>(text: &'a str, budget: &mut Budget) -> Result<&'a str> {
    if text.len() > DOCUMENT_BYTES_MAX {
        let message = format!("a text to search has more than {DOCUMENT_BYTES_MAX} bytes");
        return Err(Error::limit_exceeded(message).hint("split the text, or cut it with left()"));
    }
    budget.step((text.len() / BYTES_PER_STEP) as u64)?;
    Ok(text)
}

fn check_occurrences(count: usize) -> Result<()> {
    if count <= OCCURRENCES_MAX {
        return Ok(());
    }
    Err(Error::limit_exceeded(format!(
        "the words of a query occur more than {OCCURRENCES_MAX} times in one document"
    )))
}

/// The configuration that the first argument or else the session names, and the other arguments.
fn configured<'a>(args: &'a [Value], context: &FnCtx<'_>) -> Result<(Config, &'a [Value])> {
    if let Some(config) = args.first().and_then(Value::as_packed) {
        return Ok((Config::decode(config), &args[1..]));
    }
    let name = settings::shown(context.context(), CONFIG_SETTING).unwrap_or_default();
    Ok((Config::named(&name)?, args))
}

fn stored(args: &[Value], at: usize) -> Result<&[u8]> {
    args.get(at)
        .and_then(Value::as_packed)
        .ok_or_else(|| mismatch(args))
}

/// The elements of an array, or else the value itself.
fn items(value: &Value) -> &[Value] {
    array::items(value).map_or(std::slice::from_ref(value), |items| items)
}

/// Decodes a query. A scan passes the same one for every row, so each thread caches the last.
fn query_of(stored: &[u8]) -> Rc<Option<Query>> {
    thread_local! {
        static LAST: RefCell<(Vec<u8>, Rc<Option<Query>>)> = RefCell::default();
    }
    LAST.with_borrow_mut(|last| {
        if last.0 != stored {
            *last = (stored.to_vec(), Rc::new(Query::decode(stored)));
        }
        Rc::clone(&last.1)
    })
}

/// One argument is the vector, and the other one is the query.
fn is_match(args: &[Value], vector_at: usize, context: &mut FnCtx<'_>) -> Result<Value> {
    let vector = Vector::new(stored(args, vector_at)?);
    Ok(Value::Bool(
        match &*query_of(stored(args, 1 - vector_at)?) {
            Some(query) => matching::matches(query, &vector, context.budget)?,
            None => false,
        },
    ))
}

fn text_matches(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let query = match &args[1] {
        query @ Value::Packed(_) => query.clone(),
        _ => queries::plain(&args[1..], context)?,
    };
    is_match(&[documents::of_text(args, context)?, query], 0, context)
}
