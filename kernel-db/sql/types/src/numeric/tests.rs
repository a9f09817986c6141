//! PostgreSQL's results, and the agreement of both forms.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::Value;
use crate::codec::{key, value};

fn n(text: &str) -> Decimal {
    parse(text).unwrap()
}

#[test]
fn reads_and_prints_with_scale() {
    for (input, output) in [
        ("1", "1"),
        ("-1.50", "-1.50"),
        ("  +.5 ", "0.5"),
        ("5.", "5"),
        ("1e3", "1000"),
        ("1.5e-3", "0.0015"),
        ("-0.00", "0.00"),
        ("12.345e1", "123.45"),
        ("0e5", "0"),
    ] {
        assert_eq!(format(&n(input)), output, "{input}");
    }
    for bad in ["", "abc", "1e", "1 2", "--1", ".", "1e+"] {
        assert_eq!(parse(bad).unwrap_err().sqlstate(), "22P02", "{bad}");
    }
    assert_eq!(parse("1e999999999").unwrap_err().sqlstate(), "22003");
    assert_eq!(parse("NaN").unwrap_err().sqlstate(), "22P02");
}

#[test]
fn quotients_have_postgresql_scales() {
    for (a, b, quotient) in [
        ("1", "3", "0.33333333333333333333"),
        ("10", "4", "2.5000000000000000"),
        ("2", "3", "0.66666666666666666667"),
        ("6", "2", "3.0000000000000000"),
        ("100000", "3", "33333.333333333333"),
        ("1", "30000", "0.000033333333333333333333"),
        ("-7", "2", "-3.5000000000000000"),
        ("0", "5", "0.00000000000000000000"),
    ] {
        assert_eq!(format(&divide(&n(a), &n(b)).unwrap()), quotient, "{a}/{b}");
    }
    assert_eq!(divide(&n("1"), &n("0.0")).unwrap_err().sqlstate(), "22012");
}

#[test]
fn rounds_away_from_zero() {
    for (number, scale, result) in [
        ("2.5", 0, "3"),
        ("-2.5", 0, "-3"),
        ("2.45", 1, "2.5"),
        ("1234.5", -2, "1200"),
        ("1250", -2, "1300"),
        ("1.2", 3, "1.200"),
    ] {
        assert_eq!(format(&round(&n(number), scale).unwrap()), result);
    }
    assert_eq!(format(&floor(&n("-1.5")).unwrap()), "-2");
    assert_eq!(format(&ceil(&n("1.2")).unwrap()), "2");
    assert_eq!(format(&modulo(&n("-7.5"), &n("2")).unwrap()), "-1.5");
}

#[test]
fn roots_and_conversions() {
    assert_eq!(format(&sqrt(&n("2")).unwrap()), "1.414213562373095");
    assert_eq!(format(&sqrt(&n("144")).unwrap()), "12.000000000000000");
    assert_eq!(to_i64(&n("2.5")), Some(3));
    assert_eq!(to_i64(&n("9223372036854775808")), None);
    assert_eq!(format(&from_f64(0.1).unwrap()), "0.1");
    assert_eq!(format(&from_f64(1e20).unwrap()), "100000000000000000000");
    assert_eq!(canonical(&n("1.500")), canonical(&n("1.5")));
    assert_eq!(canonical(&n("100")), (BigInt::from(1), -2));
}

/// Numbers of every length around the bounds of 64 and 128 bits, with many halves and carries.
fn numbers() -> impl Strategy<Value = BigDecimal> {
    let digits = prop_oneof![
        "[0-9]{1,6}",
        "[0-9]{1,41}",
        "[059]{1,3}",
        "9{36,39}",
        "[15]0{0,39}"
    ];
    let scale = prop_oneof![0..4_i64, 0..42_i64, 70..80_i64];
    (digits, any::<bool>(), scale).prop_map(|(digits, is_negative, scale)| {
        let digits: BigInt = digits.parse().unwrap();
        BigDecimal::new(if is_negative { -digits } else { digits }, scale)
    })
}

/// The key of a number, as released data has it.
fn released_key(number: &BigDecimal) -> Vec<u8> {
    let (digits, scale) = big::canonical(number);
    if digits == BigInt::ZERO {
        return vec![2];
    }
    let text = digits.magnitude().to_string();
    let weight = ((text.len() as i64 - scale) ^ i64::MIN).to_be_bytes();
    let rest = weight.into_iter().chain(text.bytes()).chain([0]);
    let (sign, mask) = if digits < BigInt::ZERO {
        (1, 0xff)
    } else {
        (3, 0)
    };
    [sign].into_iter().chain(rest.map(|b| b ^ mask)).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 20_000, rng_seed: RngSeed::Fixed(38), ..ProptestConfig::default() })]

    #[test]
    fn both_forms_compute_the_same(x in numbers(), y in numbers(), scale in -3..45_i64) {
        let (a, b) = (Decimal::from(x.clone()), Decimal::from(y.clone()));
        let pairs = [
            ("+", add(&a, &b), big::add(&x, &y)),
            ("-", subtract(&a, &b), big::subtract(&x, &y)),
            ("*", multiply(&a, &b), big::multiply(&x, &y)),
            ("/", divide(&a, &b), big::divide(&x, &y)),
            ("%", modulo(&a, &b), big::modulo(&x, &y)),
            ("round", round(&a, scale), big::round(&x, scale)),
            ("trunc", truncate(&a, scale), big::truncate(&x, scale)),
            ("floor", floor(&a), big::floor(&x)),
            ("ceil", ceil(&a), big::ceil(&x)),
            ("negate", Ok(negate(&a)), Ok(big::negate(&x))),
            ("abs", Ok(abs(&a)), Ok(x.abs())),
            ("parse", parse(&big::format(&x)), Ok(x.clone())),
        ];
        for (name, found, expected) in pairs {
            let found = found.map(|own| format(&own)).map_err(|e| e.to_string());
            let expected = expected.map(|own| big::format(&own)).map_err(|e| e.to_string());
            prop_assert_eq!(found, expected, "{}", name);
        }
        prop_assert_eq!(compare(&a, &b), x.cmp(&y));
        prop_assert_eq!(&a, &Decimal::from(x.with_scale(90)));
        prop_assert_eq!(to_i64(&a), big::to_i64(&x));
        prop_assert_eq!(to_f64(&a), big::to_f64(&x));
        prop_assert_eq!(a.length(), x.digits() as i64);
        prop_assert_eq!(a.bits(), x.as_bigint_and_scale().0.bits());
        prop_assert_eq!(a.scaled().is_some(), a.length() <= 38 && a.scale() <= 76);
    }

    #[test]
    fn both_forms_are_stored_as_released(x in numbers()) {
        let mut row = Vec::new();
        value::put_all(&mut row, &[Value::numeric(x.clone().into())]);
        prop_assert_eq!(&row[3..], x.to_plain_string().into_bytes());
        for same in [x.clone(), x.with_scale(90)] {
            let mut bytes = Vec::new();
            key::encode_value(&mut bytes, &Value::numeric(same.into()), false);
            prop_assert_eq!(&bytes[1..], released_key(&x));
        }
    }
}
