use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::{DEPTH_MAX, canonical, compare, scan, validate};

fn seeded() -> ProptestConfig {
    ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        cases: 2000,
        ..ProptestConfig::default()
    }
}

/// Pieces of JSON in any order, so that some texts are valid and most are nearly so.
const PIECES: &str = r#"([\[\]{}:, ]|"a"|"\\u00[0-4]0"|"\\ud83d"|"é\\""|null|true|-?[01](\.[05])?(e-?[0-9]{1,4})?){0,7}"#;

fn check(text: &str) {
    if validate(text).is_ok() {
        assert!(scan::children(text).all(|child| validate(child).is_ok()));
        if let Ok(stripped) = scan::strip_nulls(text) {
            validate(&stripped).unwrap();
        }
    }
    if let Ok(once) = canonical(text) {
        validate(text).unwrap();
        assert_eq!(canonical(&once).unwrap(), once);
        assert!(compare(&once, text).is_eq());
    }
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn arbitrary_bytes_are_parsed_or_refused(bytes in any::<Vec<u8>>()) {
        check(&String::from_utf8_lossy(&bytes));
    }

    #[test]
    fn canonical_text_is_a_fixed_point(text in PIECES) {
        check(&text);
    }

    #[test]
    fn numbers_sort_by_value(a in -9999..9999_i64, b in -9999..9999_i64, shift in 0..5_u32) {
        let (left, right) = (format!("{a}e-{shift}"), format!("{b}.00e-2"));
        let expected = (a * 100).cmp(&(b * 10_i64.pow(shift)));
        prop_assert_eq!(compare(&canonical(&left).unwrap(), &canonical(&right).unwrap()), expected);
    }
}

#[test]
fn nesting_and_numbers_have_limits() {
    let nested = |depth: usize| "{\"a\":".repeat(depth) + "1" + &"}".repeat(depth);
    validate(&nested(DEPTH_MAX)).unwrap();
    assert!(compare(&canonical(&nested(DEPTH_MAX)).unwrap(), "1").is_gt());
    for text in [nested(DEPTH_MAX + 1), "[".repeat(1_000_000)] {
        assert_eq!(validate(&text).unwrap_err().sqlstate(), "54001");
        assert_eq!(canonical(&text).unwrap_err().sqlstate(), "54001");
    }
    assert_eq!(canonical("1e4299").unwrap().len(), 4300);
    for text in ["1e4300", "1e-16384", "1e99999999999", &"9".repeat(4301)] {
        assert_eq!(canonical(text).unwrap_err().sqlstate(), "22003");
    }
    let expanding = format!("[{}0]", "1e4000,".repeat(20_000));
    assert_eq!(canonical(&expanding).unwrap_err().sqlstate(), "54000");
}
