use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use kernel_base::context::Context;

fn seeded() -> ProptestConfig {
    ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        cases: 1000,
        ..ProptestConfig::default()
    }
}

fn in_zone(time_zone: &str) -> style::Scope {
    let mut context = Context::default();
    context.put("timezone", Some(time_zone.to_string()));
    style::enter(Some(&context))
}

const PIECES: &str =
    "([0-9]{1,11}|[0-9]{2}|[-+:./ T]|jan|mon|pm|bc|j|z|now|utc|Europe/Berlin|2026-03-29|é){0,8}";
const TEMPLATES: &str = "(Y,YYY|YYYY|YY|IYYY|IW|IDDD|MM|Mon|RM|DDD|DD|Day|HH|MI|SSSS|US|MS|CC|J|WW|W|BC|TZH|FM|FX|th|[- \"\\\\é]){0,6}";

fn parse_as_every_type(text: &str) {
    let _ = (
        parse_date(text, Some(0)),
        parse_time(text, Some(0)),
        parse_timetz(text, Some(0)),
    );
    let _ = (
        parse_timestamp(text, None),
        crate::interval::parse(text),
        Zone::lookup(text),
    );
    let _ = style::time_zone_setting(text);
    if let Ok(micros) = parse(text, Some(0)) {
        assert!(!is_finite(micros) || check_timestamp(micros.into()).is_ok());
    }
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn arbitrary_bytes_are_parsed_or_refused(bytes in any::<Vec<u8>>(), text in PIECES) {
        parse_as_every_type(&String::from_utf8_lossy(&bytes));
        parse_as_every_type(&text);
    }

    #[test]
    fn any_template_is_applied_or_refused(text in PIECES, template in TEMPLATES, at in any::<i64>()) {
        let _ = template::read_timestamp(&text, &template);
        let _ = template::format_timestamp(at, Zone::named("Asia/Tokyo").as_ref(), &template);
        let _ = template::format_interval((at as i32, (at >> 32) as i32, at), &template);
    }

    #[test]
    fn output_reads_back_in_another_zone(far in FIRST..=LAST, near in -(1_i64 << 52)..1 << 52) {
        for micros in [far, near] {
            let mut text = String::new();
            let scope = in_zone("Australia/Lord_Howe");
            write(&mut text, micros);
            drop(scope);
            prop_assert_eq!(parse(&text, None).unwrap(), micros);
        }
    }

    #[test]
    fn binary_input_is_refused_or_reads_back_as_text(bytes in any::<[u8; 16]>(), zeros in 0..12_usize) {
        use crate::DataType::{Date, Interval, Json, Jsonb, Time, Timestamp, Timestamptz, Timetz};
        let mut bytes = bytes;
        bytes[..zeros].fill(0);
        for to in [Date, Time, Timetz, Timestamp, Timestamptz, Interval, Json, Jsonb] {
            let values = (0..=16).filter_map(|end| crate::binary::from_binary(&bytes[..end], to).ok());
            for value in values {
                let text = crate::text::to_text(&value).unwrap();
                prop_assert_eq!(crate::text::from_text(&text, to).unwrap(), value);
            }
        }
    }

    #[test]
    fn days_convert_to_dates_and_back(days in -JULIAN_EPOCH..=LAST_DATE) {
        let date = Civil::from_days(days);
        prop_assert!(date.is_valid_date());
        prop_assert_eq!(date.days(), days);
    }
}

#[test]
fn only_a_text_that_needs_the_session_depends_on_it() {
    let independent = |text| style::if_independent(|| parse(text, None)).is_some();
    for text in [
        "2026-01-02 03:04+01",
        "2026-01-02 03:04 Europe/Berlin",
        "infinity",
        "nonsense",
    ] {
        assert!(independent(text), "{text}");
    }
    for text in ["2026-01-02 03:04", "01/02/2026 03:04+01", "now", "today"] {
        assert!(!independent(text), "{text}");
    }
}

#[test]
fn a_scope_restores_the_outer_zone() {
    let _outer = in_zone("Asia/Tokyo");
    drop(in_zone("America/New_York"));
    assert_eq!(style::zone().offset_at(0), 9 * 3600);
}
