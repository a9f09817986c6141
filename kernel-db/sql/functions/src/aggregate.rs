//! Aggregate functions. DISTINCT, FILTER and ORDER BY inside of an aggregate are the executor's: it decides which rows
//! arrive here, and in which order.

use std::cmp::Ordering;

use kernel_sql_types::numeric::Decimal;

use super::{Accumulator, OrderedSet, does_not_exist, is_collecting, resolve_collecting};
use kernel_base::error::{Error, Result};
use kernel_sql_types::compare::compare;
use kernel_sql_types::errors::float_overflow;
use kernel_sql_types::size::check_size;
use kernel_sql_types::{DataType, Value, array, interval, numeric};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AggregateKind {
    CountStar,
    Count,
    Sum,
    Avg,
    Min,
    Max,
    BoolAnd,
    BoolOr,
    StringAgg,
    ArrayAgg,
    /// An aggregate of the function registry.
    Collect,
}

/// An aggregate chosen for its arguments' types.
#[derive(Clone, Debug)]
pub struct Aggregate {
    pub kind: AggregateKind,
    /// What the caller casts the arguments to.
    pub args: Vec<DataType>,
    pub ret: DataType,
    /// The body of a `Collect` aggregate.
    body: Option<Accumulator>,
    /// Some if it is called with WITHIN GROUP.
    pub ordered_set: Option<OrderedSet>,
}

/// Whether a name is an aggregate's, whatever its arguments.
pub fn is_aggregate(name: &str) -> bool {
    kind_of(name).is_some() || is_collecting(name)
}

fn kind_of(name: &str) -> Option<AggregateKind> {
    Some(match name {
        "count" => AggregateKind::Count,
        "sum" => AggregateKind::Sum,
        "avg" => AggregateKind::Avg,
        "min" => AggregateKind::Min,
        "max" => AggregateKind::Max,
        "bool_and" | "every" => AggregateKind::BoolAnd,
        "bool_or" => AggregateKind::BoolOr,
        "string_agg" => AggregateKind::StringAgg,
        "array_agg" => AggregateKind::ArrayAgg,
        _ => return None,
    })
}

/// count(*).
pub fn count_star() -> Aggregate {
    Aggregate {
        kind: AggregateKind::CountStar,
        args: Vec::new(),
        ret: DataType::Int8,
        body: None,
        ordered_set: None,
    }
}

/// Chooses an aggregate by its lower-case name; `None` if no aggregate has the name, 42883 if none takes these arguments.
pub fn resolve_aggregate(name: &str, args: &[DataType]) -> Result<Option<Aggregate>> {
    use DataType::*;
    let kind = match (kind_of(name), args) {
        (Some(AggregateKind::ArrayAgg), [arg]) if arg.element().is_some() => {
            return collecting(name, args);
        }
        (None, _) | (Some(AggregateKind::Sum), [Float4]) => return collecting(name, args),
        (Some(kind), _) => kind,
    };
    let missing = || does_not_exist(name, args);
    let one = match args {
        [] if kind == AggregateKind::Count => {
            let message = "count(*) must be used to call a parameterless aggregate function";
            return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
        }
        [one] if kind != AggregateKind::StringAgg => *one,
        [text, separator] if kind == AggregateKind::StringAgg => {
            return string_agg(*text, *separator).map(Some).ok_or_else(missing);
        }

        _ => return Err(missing()),
    };
    let (arg, ret) = match (kind, one) {
        (AggregateKind::Count, _) => (if one == Unknown { Text } else { one }, Int8),
        (AggregateKind::Sum, Int2 | Int4) => (one, Int8),
        (AggregateKind::Sum | AggregateKind::Avg, Int8 | Numeric) => (one, Numeric),
        (AggregateKind::Avg, Int2 | Int4) => (one, Numeric),
        (AggregateKind::Sum | AggregateKind::Avg, Float4 | Float8) => (Float8, Float8),
        (AggregateKind::Sum | AggregateKind::Avg, Interval | Time) => (Interval, Interval),
        (AggregateKind::Sum | AggregateKind::Avg | AggregateKind::ArrayAgg, Unknown) => {
            return Err(Error::new(sqlstate::AMBIGUOUS_FUNCTION, format!("function {name}(unknown) is not unique"))
                .hint("Could not choose a best candidate function. You might need to add explicit type casts."));
        }
        (AggregateKind::Min | AggregateKind::Max, Cidr) => (Inet, Inet),
        (AggregateKind::ArrayAgg, element) => (element, element.array()?),
        (AggregateKind::Min | AggregateKind::Max, Unknown | Varchar | Name | Char) => (Text, Text),
        (
            AggregateKind::Min | AggregateKind::Max,
            Bool | Uuid | Bytea | Void | Record | Jsonb | Xid | Bit | Varbit | Tsvector | Tsquery,
        ) => {
            return Err(missing());
        }
        (AggregateKind::Min | AggregateKind::Max, other) if !other.is_ordered() => {
            return Err(missing());
        }
        (AggregateKind::Min | AggregateKind::Max, other) if other.is_reg() => (Oid, Oid),
        (AggregateKind::Min | AggregateKind::Max, other) => (other, other),
        (AggregateKind::BoolAnd | AggregateKind::BoolOr, Bool | Unknown) => (Bool, Bool),
        _ => return Err(missing()),
    };
    Ok(Some(Aggregate {
        kind,
        args: vec![arg],
        ret,
        body: None,
        ordered_set: None,
    }))
}

/// `string_agg` over text or bytea, if the arguments fit one of the two.
fn string_agg(text: DataType, separator: DataType) -> Option<Aggregate> {
    use DataType::{Bytea, Text, Unknown};
    let arg = if text == Bytea { Bytea } else { Text };
    let fits = |given: DataType| match (given, arg) {
        (Unknown, _) => true,
        (_, Bytea) => given == Bytea,
        _ => kernel_sql_types::cast::can_cast(
            given,
            Text,
            kernel_sql_types::cast::CastContext::Implicit,
        ),
    };
    (fits(text) && fits(separator)).then(|| Aggregate {
        kind: AggregateKind::StringAgg,
        args: vec![arg, arg],
        ret: arg,
        body: None,
        ordered_set: None,
    })
}

impl PartialEq for Aggregate {
    fn eq(&self, other: &Self) -> bool {
        let body = |aggregate: &Self| {
            aggregate
                .body
                .map(|body| (body.step.map(|step| step as usize), body.finish as usize))
        };
        (self.kind, &self.args, body(self)) == (other.kind, &other.args, body(other))
            && self.ordered_set == other.ordered_set
    }
}

impl Eq for Aggregate {}

fn collecting(name: &str, args: &[DataType]) -> Result<Option<Aggregate>> {
    if !is_collecting(name) {
        return Ok(None);
    }
    let (args, ret, body) = resolve_collecting(name, args)?;
    Ok(Some(Aggregate {
        kind: AggregateKind::Collect,
        args,
        ret,
        body: Some(body),
        ordered_set: OrderedSet::named(name),
    }))
}

impl Aggregate {
    /// Whether the result holds every input, in order.
    pub fn keeps_inputs(&self) -> bool {
        matches!(
            self.kind,
            AggregateKind::StringAgg | AggregateKind::ArrayAgg
        ) || self.body.is_some_and(|body| body.step.is_none())
    }

    /// The state of one group before its first row.
    pub fn start(&self) -> State {
        match (self.kind, self.ret) {
            (AggregateKind::CountStar | AggregateKind::Count, _) => State::Count(0),
            (AggregateKind::Min, _) => State::Extreme(Ordering::Less, Value::Null),
            (AggregateKind::Max, _) => State::Extreme(Ordering::Greater, Value::Null),
            (AggregateKind::BoolAnd, _) => State::Bool(true, None),
            (AggregateKind::BoolOr, _) => State::Bool(false, None),
            (AggregateKind::StringAgg, DataType::Bytea) => State::Bytes(None),
            (AggregateKind::StringAgg, _) => State::Text(None),
            (AggregateKind::ArrayAgg, _) => State::Array(Vec::new()),
            (AggregateKind::Collect, _) => State::Rows(Vec::new(), 0),
            (_, DataType::Float8) => State::Float { sum: 0.0, count: 0 },
            (_, DataType::Interval) => State::Interval {
                sum: (0, 0, 0),
                count: 0,
            },
            (_, DataType::Int8) => State::Int { sum: 0, count: 0 },
            _ if self.args.first().is_some_and(|arg| arg.is_int()) => {
                State::Int { sum: 0, count: 0 }
            }
            _ => State::Numeric {
                sum: Decimal::from(0),
                count: 0,
            },
        }
    }

    /// Takes one row's arguments. NULLs are skipped, except by array_agg; string_agg takes a NULL
    /// separator as none.
    #[inline]
    pub fn update(&self, state: &mut State, args: &[Value]) -> Result<()> {
        if self.kind == AggregateKind::CountStar {
            if let State::Count(count) = state {
                *count += 1;
            }
            return Ok(());
        }
        if let State::Rows(rows, bytes) = state {
            if let Some(step) = self.body.and_then(|body| body.step) {
                return if args.iter().any(Value::is_null) {
                    Ok(())
                } else {
                    step(rows, args)
                };
            }
            *bytes += args
                .iter()
                .map(|arg| arg.bytes() + size_of::<Value>())
                .sum::<usize>();
            if *bytes > array::BYTES_MAX {
                let message = format!("an aggregate's inputs exceed {} bytes", array::BYTES_MAX);
                return Err(Error::limit_exceeded(message));
            }
            rows.extend_from_slice(args);
            return Ok(());
        }
        match args.first() {
            None => Ok(()),
            Some(Value::Null) if self.kind != AggregateKind::ArrayAgg => Ok(()),
            Some(value) => state.update(value, args.get(1)),
        }
    }

    /// The group's result.
    pub fn finish(&self, state: State) -> Result<Value> {
        let average = self.kind == AggregateKind::Avg;
        Ok(match state {
            State::Count(count) => Value::Int8(count),
            State::NonFinite(sum) => Value::NonFinite(sum),
            State::Extreme(_, value) => value,
            State::Bool(_, truth) => truth.into(),
            State::Text(text) => text.into(),
            State::Bytes(bytes) => bytes.into(),
            State::Rows(rows, _) => match self.body {
                Some(body) if body.step.is_some() || !rows.is_empty() => (body.finish)(&rows)?,
                _ => Value::Null,
            },
            State::Array(items) if items.is_empty() => Value::Null,
            State::Array(items) => array::value(self.args[0], items)?,
            State::Int { count: 0, .. }
            | State::Float { count: 0, .. }
            | State::Interval { count: 0, .. }
            | State::Numeric { count: 0, .. } => Value::Null,
            State::Int { sum, .. } if self.ret == DataType::Int8 => {
                let sum = i64::try_from(sum).map_err(|_| {
                    Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, "bigint out of range")
                })?;
                Value::Int8(sum)
            }
            State::Int { sum, count } => average_of(Decimal::from(sum), count, average)?,
            State::Numeric { sum, count } => average_of(sum, count, average)?,
            State::Float { sum, count } if average => Value::Float8(sum / count as f64),
            State::Float { sum, .. } => Value::Float8(sum),
            State::Interval { sum, count } if average => interval::divide(sum, count as f64)?,
            State::Interval {
                sum: (months, days, micros),
                ..
            } => Value::Interval {
                months,
                days,
                micros,
            },
        })
    }
}

fn average_of(sum: Decimal, count: i64, average: bool) -> Result<Value> {
    if average {
        return Ok(Value::numeric(numeric::divide(
            &sum,
            &Decimal::from(count),
        )?));
    }
    Ok(Value::numeric(sum))
}

/// What a group has seen so far.
#[derive(Clone, Debug)]
pub enum State {
    Count(i64),
    /// Sums of integers: 2^64 rows of int8 fit.
    Int {
        sum: i128,
        count: i64,
    },
    Float {
        sum: f64,
        count: i64,
    },
    Numeric {
        sum: Decimal,
        count: i64,
    },
    Interval {
        sum: (i32, i32, i64),
        count: i64,
    },
    /// A sum of numerics that has become NaN or infinite.
    NonFinite(f64),
    /// The value that compares so to all others.
    Extreme(Ordering, Value),
    /// The neutral element, and the result if any row came.
    Bool(bool, Option<bool>),
    Text(Option<String>),
    Bytes(Option<Vec<u8>>),
    Array(Vec<Value>),
    /// The arguments of all rows and their size in bytes, or the state of a step function.
    Rows(Vec<Value>, usize),
}

impl State {
    /// True if [`State::remove`] gives the same state as leaving a row out.
    pub fn can_remove(&self) -> bool {
        matches!(self, State::Count(_) | State::Int { .. })
    }

    /// Takes back the arguments of a row that the state has seen.
    pub fn remove(&mut self, args: &[Value]) {
        match (self, args.first()) {
            (_, Some(Value::Null)) => {}
            (State::Count(count), _) => *count -= 1,
            (State::Int { sum, count }, value) => {
                *sum -= i128::from(value.and_then(Value::as_int).unwrap_or(0));
                *count -= 1;
            }
            _ => debug_assert!(false, "this state cannot remove a row"),
        }
    }

    fn update(&mut self, value: &Value, separator: Option<&Value>) -> Result<()> {
        match (self, value) {
            (State::Count(count), _) => *count += 1,
            (State::Int { sum, count }, value) => {
                *sum += i128::from(value.as_int().ok_or_else(mismatch)?);
                *count += 1;
            }
            (State::Float { sum, count }, Value::Float8(number)) => {
                let finite = sum.is_finite() && number.is_finite();
                *sum += number;
                *count += 1;
                if finite && sum.is_infinite() {
                    return Err(float_overflow());
                }
            }
            (State::NonFinite(sum), Value::NonFinite(number)) => *sum += number,
            (State::NonFinite(_), _) => {}
            (state @ State::Numeric { .. }, Value::NonFinite(number)) => {
                *state = State::NonFinite(*number)
            }
            (State::Numeric { sum, count }, Value::Numeric(number)) => {
                *sum = numeric::add(sum, number)?;
                *count += 1;
            }
            (
                State::Interval { sum, count },
                Value::Interval {
                    months,
                    days,
                    micros,
                },
            ) => {
                if let Value::Interval {
                    months,
                    days,
                    micros,
                } = interval::add(*sum, (*months, *days, *micros))?
                {
                    *sum = (months, days, micros);
                }
                *count += 1;
            }
            (State::Extreme(wanted, best), value) => {
                if best.is_null() || compare(value, best) == *wanted {
                    *best = value.clone();
                }
            }
            (State::Bool(all, truth), Value::Bool(value)) => {
                let so_far = truth.unwrap_or(*all);
                *truth = Some(if *all {
                    so_far && *value
                } else {
                    so_far || *value
                });
            }
            (State::Text(text), Value::Text(value)) => {
                let separator = separator.and_then(Value::as_str).unwrap_or("");
                join_text(text, value, separator)?;
            }
            (State::Bytes(bytes), Value::Bytea(value)) => join_bytes(bytes, value, separator)?,
            (State::Array(items), value) => items.push(value.clone()),
            _ => return Err(mismatch()),
        }
        Ok(())
    }
}

fn join_text(joined: &mut Option<String>, value: &str, separator: &str) -> Result<()> {
    match joined {
        None => *joined = Some(value.to_string()),
        Some(text) => {
            check_size(text.len() + separator.len() + value.len())?;
            text.push_str(separator);
            text.push_str(value);
        }
    }
    Ok(())
}

fn join_bytes(joined: &mut Option<Vec<u8>>, value: &[u8], separator: Option<&Value>) -> Result<()> {
    let separator: &[u8] = match separator {
        Some(Value::Bytea(separator)) => separator,
        _ => &[],
    };
    match joined {
        None => *joined = Some(value.to_vec()),
        Some(bytes) => {
            check_size(bytes.len() + separator.len() + value.len())?;
            bytes.extend_from_slice(separator);
            bytes.extend_from_slice(value);
        }
    }
    Ok(())
}

fn mismatch() -> Error {
    Error::internal("an aggregate was given a value of another type")
}

#[cfg(test)]
mod tests {
    use super::*;
    use kernel_sql_types::text::to_text;

    fn run(name: &str, data_type: DataType, values: &[Value]) -> Option<String> {
        let aggregate = resolve_aggregate(name, &[data_type]).unwrap().unwrap();
        let mut state = aggregate.start();
        for value in values {
            aggregate
                .update(&mut state, std::slice::from_ref(value))
                .unwrap();
        }
        let result = aggregate.finish(state).unwrap();
        assert!(result.is_null() || result.data_type() == aggregate.ret);
        to_text(&result)
    }

    #[test]
    fn sums_and_averages_have_postgresql_types() {
        let ints: Vec<Value> = vec![1_i32.into(), 2_i32.into(), Value::Null, 2_i32.into()];
        assert_eq!(run("sum", DataType::Int4, &ints).unwrap(), "5");
        assert_eq!(
            run("avg", DataType::Int4, &ints).unwrap(),
            "1.6666666666666667"
        );
        assert_eq!(run("count", DataType::Int4, &ints).unwrap(), "3");
        let big: Vec<Value> = vec![i64::MAX.into(), i64::MAX.into()];
        assert_eq!(
            run("sum", DataType::Int8, &big).unwrap(),
            "18446744073709551614"
        );
        let floats: Vec<Value> = vec![1.0.into(), 2.0.into()];
        assert_eq!(run("avg", DataType::Float8, &floats).unwrap(), "1.5");
        assert_eq!(run("sum", DataType::Int4, &[]), None);
        assert_eq!(run("count", DataType::Int4, &[]).unwrap(), "0");
    }

    #[test]
    fn extremes_and_truths() {
        let texts: Vec<Value> = vec!["b".into(), Value::Null, "a".into()];
        assert_eq!(run("min", DataType::Text, &texts).unwrap(), "a");
        assert_eq!(run("max", DataType::Text, &texts).unwrap(), "b");
        let truths: Vec<Value> = vec![true.into(), Value::Null, false.into()];
        assert_eq!(run("every", DataType::Bool, &truths).unwrap(), "f");
        assert_eq!(run("bool_or", DataType::Bool, &truths).unwrap(), "t");
        assert_eq!(run("bool_or", DataType::Bool, &[]), None);
    }

    #[test]
    fn strings_are_joined() {
        let aggregate = resolve_aggregate("string_agg", &[DataType::Text, DataType::Unknown])
            .unwrap()
            .unwrap();
        let mut state = aggregate.start();
        for text in [Value::from("a"), Value::Null, Value::from("b")] {
            aggregate.update(&mut state, &[text, ", ".into()]).unwrap();
        }
        assert_eq!(aggregate.finish(state).unwrap(), "a, b".into());
    }

    #[test]
    fn byte_strings_are_joined() {
        let aggregate = resolve_aggregate("string_agg", &[DataType::Bytea, DataType::Unknown])
            .unwrap()
            .unwrap();
        let mut state = aggregate.start();
        for byte in [1_u8, 2] {
            aggregate
                .update(&mut state, &[vec![byte].into(), vec![0_u8].into()])
                .unwrap();
        }
        assert_eq!(aggregate.finish(state).unwrap(), vec![1_u8, 0, 2].into());
    }

    #[test]
    fn wrong_arguments_are_refused() {
        let code = |name, args: &[DataType]| {
            resolve_aggregate(name, args)
                .unwrap_err()
                .sqlstate()
                .to_string()
        };
        assert_eq!(code("sum", &[DataType::Text]), "42883");
        assert_eq!(code("min", &[DataType::Bool]), "42883");
        assert_eq!(code("count", &[]), "42809");
        assert!(
            resolve_aggregate("lower", &[DataType::Text])
                .unwrap()
                .is_none()
        );
    }
}
