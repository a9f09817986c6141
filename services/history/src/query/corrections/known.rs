//! The functions that a query may call. Any other one may differ from the kernel's, and is refused.

use datafusion::error::Result;
use datafusion::logical_expr::Expr;

use super::refusal;

/// They give the kernel's result or fail, some only after a correction. The names are DataFusion's
/// own, without its aliases.
const AGREEING: &str = "coalesce greatest least nullif json_extract_path json_extract_path_text \
    abs acos acosh asin asinh atan atan2 atanh cbrt ceil cos cosh cot degrees exp factorial floor \
    gcd lcm ln log log10 pi power radians random round sin sinh sqrt tan tanh trunc \
    ascii bit_length btrim character_length chr concat concat_ws initcap left lower lpad ltrim \
    octet_length overlay regexp_like regexp_replace repeat replace reverse right rpad rtrim \
    split_part starts_with strpos substr to_hex translate upper \
    current_date date_bin date_part date_trunc make_date make_time now timezone to_char to_date \
    to_timestamp \
    any_value avg bit_and bit_or bit_xor bool_and bool_or corr count covar_pop covar_samp grouping \
    max min percentile_cont regr_avgx regr_avgy regr_count regr_intercept regr_r2 regr_slope \
    regr_sxx regr_sxy regr_syy stddev stddev_pop string_agg sum var var_pop \
    cume_dist dense_rank first_value lag last_value lead nth_value ntile percent_rank rank row_number";

/// The kernel has no function of such a name.
const OWN: &str = "approx_distinct approx_median approx_percentile_cont \
    approx_percentile_cont_with_weight arrow_cast arrow_try_cast arrow_typeof contains ends_with \
    find_in_set from_unixtime get_field isnan iszero levenshtein log2 median named_struct nanvl nvl \
    nvl2 signum substr_index to_local_time to_time to_timestamp_micros to_timestamp_millis \
    to_timestamp_nanos to_timestamp_seconds to_unixtime uuid";

pub fn check(expr: &Expr) -> Result<()> {
    let name = match expr {
        Expr::ScalarFunction(call) => call.name(),
        Expr::AggregateFunction(call) => call.func.name(),
        Expr::WindowFunction(call) => call.fun.name(),
        _ => return Ok(()),
    };
    let mut known = AGREEING.split(' ').chain(OWN.split(' '));
    if known.any(|own| own == name) {
        return Ok(());
    }
    let what = match name {
        "struct" => "a row such as (a, b)".to_owned(),
        _ => format!("the function {name}"),
    };
    Err(refusal(&what, "use it in a view of the kernel"))
}
