//! PostgreSQL's rules for choosing among the functions of one name.

use super::overload::{Accumulator, Body, Overload};
use super::polymorphic::Binding;
use super::{Function, registry};
use kernel_base::error::{Error, Result};
use kernel_sql_types::Category;
use kernel_sql_types::DataType::{self, Text, Unknown};
use kernel_sql_types::errors::no_function;

/// An overload with the actual types of one call.
pub(super) struct Resolved {
    overload: &'static Overload,
    args: Vec<DataType>,
    ret: DataType,
}

/// The overloads that fit a call best.
pub(super) enum Choice {
    None,
    One(Resolved),
    Several,
}

impl Resolved {
    pub fn function(self) -> Result<Function> {
        let Overload {
            name,
            strict,
            volatility,
            body,
            ..
        } = *self.overload;
        let Body::Scalar(eval) = body else {
            return Err(Error::new(
                sqlstate::GROUPING_ERROR,
                "aggregate functions are not allowed here",
            ));
        };
        Ok(Function {
            name,
            args: self.args,
            ret: self.ret,
            strict,
            volatility,
            eval,
        })
    }
}

/// Whether there is a function of exactly this signature.
pub fn is_built_in(name: &str, args: &[DataType]) -> bool {
    registry::named(name)
        .iter()
        .any(|overload| overload.args == args)
}

/// Whether a name is a scalar function's, whatever its arguments.
pub fn is_function(name: &str) -> bool {
    registry::named(name)
        .iter()
        .any(|overload| matches!(overload.body, Body::Scalar(_)))
}

/// Whether a name is that of an aggregate in the registry.
pub fn is_collecting(name: &str) -> bool {
    registry::named(name)
        .iter()
        .any(|overload| matches!(overload.body, Body::Aggregate(_)))
}

/// Chooses a function by its lower-case name (`pg_catalog.` may stand before it) and its arguments' types. 42883 if there
/// is none, 42725 if several fit equally well.
pub fn resolve_function(name: &str, args: &[DataType]) -> Result<Function> {
    resolve(name.strip_prefix("pg_catalog.").unwrap_or(name), args)?.function()
}

/// Chooses an aggregate of the registry. Returns its argument types, result type and body.
pub fn resolve_collecting(
    name: &str,
    args: &[DataType],
) -> Result<(Vec<DataType>, DataType, Accumulator)> {
    let resolved = resolve(name, args)?;
    match resolved.overload.body {
        Body::Aggregate(body) => Ok((resolved.args, resolved.ret, body)),
        Body::Scalar(_) => Err(does_not_exist(name, args)),
    }
}

fn resolve(name: &str, args: &[DataType]) -> Result<Resolved> {
    resolve_among(registry::named(name), name, args)
}

pub(super) fn resolve_among(
    named: &[&'static Overload],
    name: &str,
    args: &[DataType],
) -> Result<Resolved> {
    match select_among(named, args)? {
        Choice::One(resolved) => Ok(resolved),
        Choice::None => Err(super::missing::unknown_overload(name, args)),
        Choice::Several => Err(not_unique(name, args)),
    }
}

/// The overloads of a name that take so many arguments, and their parameter types.
fn candidates(
    named: &[&'static Overload],
    count: usize,
) -> (Vec<&'static Overload>, Vec<Vec<DataType>>) {
    let all = named.iter();
    all.filter_map(|overload| Some((*overload, overload.parameters(count)?)))
        .unzip()
}

pub(super) fn select(name: &str, args: &[DataType]) -> Result<Choice> {
    select_among(registry::named(name), args)
}

fn select_among(named: &[&'static Overload], args: &[DataType]) -> Result<Choice> {
    let (overloads, signatures) = candidates(named, args.len());
    let mut best = choose(&signatures, args);
    // Bit strings do not make a released call such as `get_bit($1, 0)` ambiguous.
    if best.len() == 2
        && best
            .iter()
            .any(|at| signatures[*at].contains(&DataType::Bytea))
    {
        best.retain(|at| !signatures[*at].contains(&DataType::Bit));
    }
    let (overload, parameters) = match best[..] {
        [] => return Ok(Choice::None),
        [one] => (overloads[one], &signatures[one]),
        _ => return Ok(Choice::Several),
    };
    let Some(binding) = Binding::of(parameters, args) else {
        return Ok(Choice::None);
    };
    let pairs = parameters.iter().zip(args);
    let args = pairs.map(|(declared, given)| binding.actual(*declared, *given));
    Ok(Choice::One(Resolved {
        overload,
        args: args.collect::<Result<_>>()?,
        ret: binding.actual(overload.ret, Unknown)?,
    }))
}

/// 42883 for a call that fits no function, in PostgreSQL's words.
pub fn does_not_exist(name: &str, args: &[DataType]) -> Error {
    no_function(&signature(name, args)).hint(
        "No function matches the given name and argument types. You might need to add explicit type casts.",
    )
}

fn not_unique(name: &str, args: &[DataType]) -> Error {
    let message = format!("function {} is not unique", signature(name, args));
    Error::new(sqlstate::AMBIGUOUS_FUNCTION, message).hint(
        "Could not choose a best candidate function. You might need to add explicit type casts.",
    )
}

pub(super) fn signature(name: &str, args: &[DataType]) -> String {
    let types: Vec<&str> = args.iter().map(|arg| arg.name()).collect();
    format!("{name}({})", types.join(", "))
}

/// The user's function that a call means, as its place in `own`: the types of the arguments given, for each that takes so
/// many. None if a built-in function of that name is meant, or nothing fits; 42725 if several fit equally well.
pub fn choose_own(name: &str, own: &[Vec<DataType>], args: &[DataType]) -> Result<Option<usize>> {
    // A user's function may have the name of a polymorphic one. It then comes first.
    let (_, mut built_in) = candidates(registry::named(name), args.len());
    built_in.retain(|types| !types.iter().any(|t| matches!(t, DataType::Any(_))));
    // So does one that was created before a built-in function with its signature existed.
    built_in.retain(|types| !own.contains(types));
    let signatures = [own, &built_in].concat();
    match choose(&signatures, args)[..] {
        [] => Ok(None),
        [one] => Ok((one < own.len()).then_some(one)),
        _ => Err(not_unique(name, args)),
    }
}

/// One of several signatures, and its place among them.
#[derive(Clone, Copy)]
struct Candidate<'a> {
    at: usize,
    args: &'a [DataType],
}

/// PostgreSQL's func_select_candidate: what remains after each rule, until one is left. Empty if nothing fits.
fn choose(signatures: &[Vec<DataType>], args: &[DataType]) -> Vec<usize> {
    let all = signatures.iter().enumerate();
    let mut left: Vec<Candidate<'_>> = all.map(|(at, args)| Candidate { at, args }).collect();
    if left.iter().any(|candidate| candidate.args == args) {
        left.retain(|candidate| candidate.args == args);
        return places(&left);
    }
    left.retain(|candidate| Binding::of(candidate.args, args).is_some());
    // Varchar counts as text: it is the same representation.
    let base: Vec<DataType> = args
        .iter()
        .map(|arg| {
            if *arg == DataType::Varchar {
                Text
            } else {
                *arg
            }
        })
        .collect();
    keep_most(&mut left, |candidate| {
        base.iter()
            .zip(candidate.args)
            .filter(|(from, to)| **from != Unknown && from == to)
            .count()
    });
    keep_most(&mut left, |candidate| {
        let exact_or_preferred = |(from, to): &(&DataType, &DataType)| {
            **from != Unknown
                && (from == to || to.is_preferred() && from.category() == to.category())
        };
        base.iter()
            .zip(candidate.args)
            .filter(exact_or_preferred)
            .count()
    });
    if left.len() > 1 {
        settle_unknowns(&mut left, &base);
    }
    places(&left)
}

fn places(left: &[Candidate<'_>]) -> Vec<usize> {
    left.iter().map(|candidate| candidate.at).collect()
}

fn keep_most(left: &mut Vec<Candidate<'_>>, score: impl Fn(&Candidate<'_>) -> usize) {
    let best = left.iter().map(&score).max().unwrap_or(0);
    left.retain(|candidate| score(candidate) == best);
}

/// For literals of unknown type: the category the candidates agree on, strings above all, and its preferred type; then
/// the type that all known arguments share.
fn settle_unknowns(left: &mut Vec<Candidate<'_>>, args: &[DataType]) {
    let unknown: Vec<usize> = (0..args.len()).filter(|at| args[*at] == Unknown).collect();
    let saved = left.clone();
    for &at in &unknown {
        let category_of = |candidate: &Candidate<'_>| candidate.args[at].category();
        let first = left.first().map(category_of);
        let category = if left.iter().any(|c| category_of(c) == Category::String) {
            Some(Category::String)
        } else if left.iter().all(|c| Some(category_of(c)) == first) {
            first
        } else {
            None
        };
        let Some(category) = category else {
            *left = saved;
            break;
        };
        left.retain(|candidate| category_of(candidate) == category);
        if left
            .iter()
            .any(|candidate| candidate.args[at].is_preferred())
        {
            left.retain(|candidate| candidate.args[at].is_preferred());
        }
    }
    if left.len() <= 1 || unknown.is_empty() {
        return;
    }
    let known: Vec<DataType> = args.iter().copied().filter(|arg| *arg != Unknown).collect();
    let Some(first) = known.first() else { return };
    if known.iter().all(|arg| arg == first) {
        let assumed = vec![*first; args.len()];
        let same: Vec<Candidate<'_>> = left
            .iter()
            .copied()
            .filter(|candidate| Binding::of(candidate.args, &assumed).is_some())
            .collect();
        if same.len() == 1 {
            *left = same;
        }
    }
}
