//! The functions that corrected expressions call. A query cannot name them.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::compute::kernels::{length::length, numeric};
use datafusion::arrow::datatypes::{
    DataType, Decimal128Type, Field, FieldRef, Float64Type, Int64Type, IntervalMonthDayNanoType,
    TimeUnit,
};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, Expr, Operator, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, Volatility,
};

use super::conversions::Conversion;
use crate::error::{SqlError, SqlState, external};
use crate::query::values::{Column, DAY_MICROS, NUMERIC, exact_decimals};
use crate::zone::{Zone, offset_in_arrow};

const LENGTH: DataType = DataType::Decimal128(38, 0);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// Integer arithmetic that fails on overflow.
    Checked(Operator),
    /// Rounds a half to the even number.
    Round,
    /// Converts text to a `numeric` without a precision, unless that would round it.
    Numeric,
    /// The nanoseconds of an interval, with 30 days in a month.
    Length,
    Convert(Conversion),
    /// The length of a `bytea`.
    Bytes,
    /// Returns its argument, unless Arrow has outdated rules for that time in its zone.
    CheckZone,
    /// The kernel's text of a value.
    Print,
    /// Returns its argument, a divisor, unless it is zero.
    CheckDivisor,
    /// Returns its argument, unless it is infinite or NaN.
    CheckFinite,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Function {
    kind: Kind,
    /// The type to which it casts its arguments.
    data_type: DataType,
    result: DataType,
    signature: Signature,
}

impl Kind {
    pub fn call(self, data_type: DataType, arguments: Vec<Expr>) -> Expr {
        let result = match self {
            Self::Numeric => NUMERIC,
            Self::Length => LENGTH,
            Self::Print => DataType::Utf8,
            Self::Bytes => DataType::Int32,
            _ => data_type.clone(),
        };
        let function = Function {
            kind: self,
            result,
            data_type,
            signature: Signature::any(arguments.len(), Volatility::Immutable),
        };
        ScalarUDF::new_from_impl(function).call(arguments)
    }
}

impl ScalarUDFImpl for Function {
    fn name(&self) -> &str {
        match self.kind {
            Kind::Checked(Operator::Plus) => "checked_add",
            Kind::Checked(Operator::Minus) => "checked_subtract",
            Kind::Checked(_) => "checked_multiply",
            Kind::Round => "round_to_integer",
            Kind::Numeric => "exact_numeric",
            Kind::Length => "interval_length",
            Kind::Convert(conversion) => conversion.name(),
            Kind::Bytes => "byte_length",
            Kind::CheckFinite => "check_finite",
            Kind::CheckZone => "check_time_zone",
            Kind::Print => "print",
            Kind::CheckDivisor => "check_divisor",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.result.clone())
    }

    /// The rewritten expression must keep its nullability.
    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let is_nullable = args.arg_fields.iter().any(|field| field.is_nullable());
        let field = Field::new(self.name(), self.result.clone(), is_nullable);
        Ok(Arc::new(field))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let cast_one = |value: &ColumnarValue| value.cast_to(&self.data_type, None);
        let values = args.args.iter().map(cast_one).collect::<Result<Vec<_>>>()?;
        let arrays = ColumnarValue::values_to_arrays(&values)?;
        let first = &arrays[0];
        let result: ArrayRef = match self.kind {
            Kind::Checked(Operator::Plus) => numeric::add(first, &arrays[1])?,
            Kind::Checked(Operator::Minus) => numeric::sub(first, &arrays[1])?,
            Kind::Checked(_) => numeric::mul(first, &arrays[1])?,
            Kind::Round => {
                let numbers = first.as_primitive::<Float64Type>();
                Arc::new(numbers.unary::<_, Float64Type>(f64::round_ties_even))
            }
            Kind::Numeric => exact_decimals(first.as_string(), &NUMERIC).map_err(external)?,
            Kind::Length => {
                let intervals = first.as_primitive::<IntervalMonthDayNanoType>();
                let lengths = intervals.unary::<_, Decimal128Type>(|own| {
                    let days = 30 * i128::from(own.months) + i128::from(own.days);
                    days * 1000 * i128::from(DAY_MICROS) + i128::from(own.nanoseconds)
                });
                Arc::new(lengths.with_data_type(LENGTH))
            }
            Kind::Convert(conversion) => {
                let texts = first.as_string::<i32>().iter();
                let texts = texts.map(|own| own.map(|text| conversion.apply(text)).transpose());
                Arc::new(texts.collect::<Result<StringArray>>()?)
            }
            Kind::Bytes => length(first)?,
            Kind::CheckFinite => check_finite(first).map(|()| first.clone())?,
            Kind::CheckZone => check_zone(first).map(|()| first.clone())?,
            Kind::Print => print(first).map_err(external)?,
            Kind::CheckDivisor => check_divisor(first).map(|()| first.clone())?,
        };
        if values
            .iter()
            .all(|value| matches!(value, ColumnarValue::Scalar(_)))
        {
            let scalar = datafusion::common::ScalarValue::try_from_array(&result, 0)?;
            return Ok(ColumnarValue::Scalar(scalar));
        }
        Ok(ColumnarValue::Array(result))
    }
}

fn print(values: &ArrayRef) -> anyhow::Result<ArrayRef> {
    let column = Column::new(values)?;
    let texts = (0..values.len()).map(|row| column.text(row));
    Ok(Arc::new(texts.collect::<anyhow::Result<StringArray>>()?))
}

fn check_divisor(divisors: &ArrayRef) -> Result<()> {
    let divisors = cast(divisors, &DataType::Float64)?;
    let mut divisors = divisors.as_primitive::<Float64Type>().iter();
    if divisors.any(|divisor| divisor == Some(0.0)) {
        let error = SqlError::new(SqlState::DIVISION_BY_ZERO, "division by zero");
        return Err(external(error));
    }
    Ok(())
}

fn check_finite(results: &ArrayRef) -> Result<()> {
    let mut results = results.as_primitive::<Float64Type>().iter().flatten();
    if results.all(f64::is_finite) {
        return Ok(());
    }
    let message = "an argument is out of its function's range, or the result is not finite";
    let state = SqlState::NUMERIC_VALUE_OUT_OF_RANGE;
    Err(external(SqlError::new(state, message)))
}

fn check_zone(times: &ArrayRef) -> Result<()> {
    let DataType::Timestamp(_, Some(name)) = times.data_type() else {
        return Ok(());
    };
    let (Some(current), Ok(in_arrow)) = (Zone::named(name), name.parse()) else {
        return Ok(());
    };
    let seconds = cast(
        times,
        &DataType::Timestamp(TimeUnit::Second, Some(name.clone())),
    )?;
    let seconds = cast(&seconds, &DataType::Int64)?;
    for second in seconds.as_primitive::<Int64Type>().iter().flatten() {
        let offsets = current
            .offset_at(second)
            .zip(offset_in_arrow(in_arrow, second));
        if offsets.is_some_and(|(own, other)| own != other) {
            let message = format!("DataFusion's rules for {name} are outdated for this time");
            let hint = "convert the time in a view of the kernel, or add an interval";
            return Err(external(SqlError::unsupported(message).hint(hint)));
        }
    }
    Ok(())
}
