//! Corrects or refuses the functions, operators and casts of texts that DataFusion defines differently.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};

use super::conversions::{Conversion, Letters};
use super::functions::Kind;
use super::regex::Usage;
use super::{constant_text, refusal, type_of};

/// Other functions would read the bytes of a `bytea` as characters.
const TAKING_BYTES: [&str; 10] = [
    "arrow_cast",
    "arrow_typeof",
    "bit_length",
    "coalesce",
    "concat",
    "concat_ws",
    "greatest",
    "least",
    "nullif",
    "octet_length",
];

/// Returns true if it has changed the expression.
pub fn correct(expr: &mut Expr, schema: &DFSchema, letters: Letters) -> Result<bool> {
    let is_text = |own: &Expr| type_of(own, schema).is_string();
    match expr {
        Expr::Like(own) if own.case_insensitive && is_text(&own.expr) => {
            own.case_insensitive = false;
            Conversion::Lower(letters).wrap(&mut own.expr);
            Conversion::Lower(letters).wrap(&mut own.pattern);
        }
        Expr::BinaryExpr(own) if is_text(&own.left) => return Ok(correct_match(own, letters)),
        Expr::Cast(own) if is_text(&own.expr) => match own.field.data_type() {
            DataType::Date32 | DataType::Timestamp(_, None) => {
                Conversion::WithoutZone.wrap(&mut own.expr);
            }
            to if to.is_binary() => Conversion::CheckBytes.wrap(&mut own.expr),
            _ => return Ok(false),
        },
        Expr::ScalarFunction(call) => {
            let Some(corrected) = corrected_call(call, schema, letters)? else {
                return Ok(false);
            };
            *expr = corrected;
        }
        _ => return Ok(false),
    }
    Ok(true)
}

fn correct_match(binary: &mut BinaryExpr, letters: Letters) -> bool {
    use Operator::{
        ILikeMatch, LikeMatch, NotILikeMatch, NotLikeMatch, RegexIMatch, RegexMatch,
        RegexNotIMatch, RegexNotMatch,
    };
    match binary.op {
        ILikeMatch | NotILikeMatch => {
            binary.op = if binary.op == ILikeMatch {
                LikeMatch
            } else {
                NotLikeMatch
            };
            Conversion::Lower(letters).wrap(&mut binary.left);
            Conversion::Lower(letters).wrap(&mut binary.right);
        }
        RegexMatch | RegexNotMatch | RegexIMatch | RegexNotIMatch => {
            let usage = Usage {
                letters,
                ignores_case: matches!(binary.op, RegexIMatch | RegexNotIMatch),
                replaces: false,
            };
            Conversion::Regex(usage).wrap(&mut binary.right);
        }
        _ => return false,
    }
    true
}

fn corrected_call(
    call: &ScalarFunction,
    schema: &DFSchema,
    letters: Letters,
) -> Result<Option<Expr>> {
    let name = call.name();
    let has_bytes = call.args.iter().any(|own| type_of(own, schema).is_binary());
    let (conversion, mut value) = match (name, &call.args[..]) {
        ("character_length", [_]) if has_bytes => {
            return Ok(Some(Kind::Bytes.call(DataType::Binary, call.args.clone())));
        }
        _ if has_bytes && !TAKING_BYTES.contains(&name) => {
            let what = format!("{name} of a bytea");
            return Err(refusal(&what, "use it in a view of the kernel"));
        }
        ("regexp_like" | "regexp_replace", _) => return corrected_regexp(call, letters).map(Some),
        ("chr", _) => (
            Conversion::CheckCharacter,
            Expr::ScalarFunction(call.clone()),
        ),
        (_, [value]) if !type_of(value, schema).is_string() => return Ok(None),
        ("lower", [value]) => (Conversion::Lower(letters), value.clone()),
        ("upper", [value]) => (Conversion::Upper(letters), value.clone()),
        ("initcap", [value]) => (Conversion::Initcap(letters), value.clone()),
        _ => return Ok(None),
    };
    conversion.wrap(&mut value);
    Ok(Some(value))
}

fn corrected_regexp(call: &ScalarFunction, letters: Letters) -> Result<Expr> {
    let (mut call, replaces) = (call.clone(), call.name() == "regexp_replace");
    let flags = call.args.get(if replaces { 3 } else { 2 });
    let flags = flags.map_or(Some(""), constant_text);
    let Some(flags) = flags.filter(|own| own.chars().all(|flag| "gi".contains(flag))) else {
        let hint = "the flags must be a constant with g and i";
        return Err(refusal("this option of a regular expression", hint));
    };
    let usage = Usage {
        letters,
        ignores_case: flags.contains('i'),
        replaces,
    };
    if let Some(pattern) = call.args.get_mut(1) {
        Conversion::Regex(usage).wrap(pattern);
    }
    if let Some(replacement) = call.args.get_mut(2).filter(|_| replaces) {
        Conversion::CheckReplacement.wrap(replacement);
    }
    Ok(Expr::ScalarFunction(call))
}
