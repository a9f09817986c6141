//! The grammar of the attributes in ALTER FUNCTION, ALTER PROCEDURE and ALTER ROUTINE.

use sqlparser::ast::{FunctionBehavior, FunctionParallel};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::parse::setting_action;
use super::{Action, Attribute};
use crate::ddl::tokens::{Parsed, eat, sees};

/// None if no attribute comes next, or if SUPPORT is among them.
pub(super) fn attributes(p: &mut Parser<'_>) -> Parsed<Option<Action>> {
    let mut all = Vec::new();
    while let Some(next) = attribute(p)? {
        all.push(next);
    }
    if all.is_empty() || sees(p, "support") {
        return Ok(None);
    }
    eat(p, "restrict");
    Ok(Some(Action::Attributes(all)))
}

fn attribute(p: &mut Parser<'_>) -> Parsed<Option<Attribute>> {
    use Attribute::{Leakproof, Parallel, SecurityDefiner, Strict, Volatility};
    let fixed = [
        ("immutable", Volatility(FunctionBehavior::Immutable)),
        ("stable", Volatility(FunctionBehavior::Stable)),
        ("volatile", Volatility(FunctionBehavior::Volatile)),
        ("strict", Strict(true)),
        ("returns null on null input", Strict(true)),
        ("called on null input", Strict(false)),
        ("security definer", SecurityDefiner(true)),
        ("security invoker", SecurityDefiner(false)),
        ("external security definer", SecurityDefiner(true)),
        ("external security invoker", SecurityDefiner(false)),
        ("leakproof", Leakproof(true)),
        ("not leakproof", Leakproof(false)),
        ("parallel safe", Parallel(FunctionParallel::Safe)),
        (
            "parallel restricted",
            Parallel(FunctionParallel::Restricted),
        ),
        ("parallel unsafe", Parallel(FunctionParallel::Unsafe)),
    ];
    if let Some((_, found)) = fixed.into_iter().find(|(words, _)| eat(p, words)) {
        Ok(Some(found))
    } else if eat(p, "cost") {
        Ok(Some(Attribute::Cost(number(p)?)))
    } else if eat(p, "rows") {
        Ok(Some(Attribute::Rows(number(p)?)))
    } else {
        Ok(setting_action(p)?.map(Attribute::Setting))
    }
}

fn number(p: &mut Parser<'_>) -> Parsed<f64> {
    let is_negative = !p.consume_token(&Token::Plus) && p.consume_token(&Token::Minus);
    let token = p.next_token();
    if let Token::Number(digits, _) = &token.token
        && let Ok(number) = digits.parse::<f64>()
    {
        return Ok(if is_negative { -number } else { number });
    }
    p.expected("a number", token)
}
