//! Seeded property tests of the formats of values: decoders survive any bytes, every format reads
//! back what it wrote, and keys sort as their values do.

use bytes::{Bytes, BytesMut};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use kernel_sql::codec::{self, key, row};
use kernel_sql::compare::compare;
use kernel_sql::{DataType, Value, array, binary, text};

fn config() -> Config {
    Config {
        cases: 400,
        rng_seed: RngSeed::Fixed(15),
        failure_persistence: None,
        ..Config::default()
    }
}

/// Texts that are mostly valid for a type, and often equal or close to each other.
fn texts(data_type: DataType) -> &'static str {
    use DataType::*;
    match data_type {
        Bool => "[tf]",
        Int2 | Int4 | Int8 | Oid | Xid => "-?[0-9]{1,4}",
        Float4 | Float8 | Numeric => r"-?[019]{1,3}(\.[019]{1,3})?(e-?[0-9])?|NaN|-?Infinity",
        Bytea => r"\\x(00|01|ff){0,3}",
        Date => "(1969|20[0-2][0-9])-0[12]-[01][1-9]|-?infinity",
        Time => r"[01][0-9]:0[01]:00(\.[0-9]{1,6})?",
        Timetz => "0[0-3]:00:00[+-]0[0-3]",
        Timestamp | Timestamptz => r"(1969|2000)-01-0[12] 0[01]:00:00(\.[0-9])?|-?infinity",
        Interval => "(-?[01] mons )?-?(1|30) days (-?24|0):00:00",
        Uuid => "[0f]{32}",
        Bit | Varbit => "[01]0{0,15}[01]?|x[0-9a-f]{0,5}",
        Inet => r"([01]\.[01]\.0\.[01]|[01]::(ffff:)?[01]:[01])(/(0|8|15|32))?",
        Cidr => r"1[01](\.[01])?(/(16|17|32))?|[01]:[01]::(/(32|33))?",
        Citext => r#"[aAéÉİi "]{0,3}"#,
        Tid => r"\([0-9]{1,3},[0-9]{1,3}\)|\(4294967294,1,(00|01|ff){1,3}\)",
        Json | Jsonb => r#"null|true|"[ab]?"|-?[01](\.0)?|\[([12](,"a")?)?\]|\{("[ab]":[12])?\}"#,
        Tsvector => "([abé]{1,2}(:[1-3][AB]?(,[1-3])?)? ){0,3}",
        Tsquery => r"(!?[abé](:[*A])?( (\||<->|<2>) (a|!\(a & b\))){0,2})?",
        PgLsn => "[01F]{1,8}/[01f]{1,8}",
        Regconfig => "simple|english|german|7",
        Int2Vector | OidVector => "([0-2] ){0,3}",
        _ => r#"[ab "\\{,é]{0,3}|NULL"#,
    }
}

fn scalar(data_type: DataType) -> impl Strategy<Value = Value> {
    texts(data_type).prop_map(move |written| text::from_text(&written, data_type).expect(&written))
}

fn value(data_type: DataType) -> BoxedStrategy<Value> {
    let DataType::Array(element) = data_type else {
        return scalar(data_type).boxed();
    };
    let element = element.data_type();
    let item = prop_oneof![4 => scalar(element), 1 => Just(Value::Null)];
    let parts = (prop::collection::vec(item, 0..5), any::<bool>(), 0..3);
    let build = move |(items, nests, lower): (Vec<Value>, bool, i32)| {
        let all = array::Dimension {
            lower,
            ..array::Dimension::of(items.len())
        };
        let dimensions = match nests && items.len() % 2 == 0 {
            true => vec![
                array::Dimension::of(2),
                array::Dimension {
                    length: all.length / 2,
                    lower,
                },
            ],
            false => vec![all],
        };
        array::shaped(element, items, dimensions).unwrap()
    };
    parts.prop_map(build).boxed()
}

/// A type that a column can have, and two values of it.
fn pair() -> impl Strategy<Value = (DataType, Value, Value)> {
    let nests_vectors = |t: DataType| t.scalar().element().is_some();
    // A "char" beyond ASCII is sent as the text that it prints as.
    let types = DataType::built_in()
        .filter(|t| t.is_storable() && !nests_vectors(*t) && t.scalar() != DataType::Char);
    prop::sample::select(types.collect::<Vec<_>>()).prop_flat_map(|t| (Just(t), value(t), value(t)))
}

fn sent(value: &Value) -> Vec<u8> {
    let mut out = BytesMut::new();
    binary::to_binary(value, &mut out);
    out.to_vec()
}

/// Shows what `==` would miss or get wrong: the scale of a numeric, and NaN.
fn exact(value: &Value) -> (DataType, Option<String>) {
    (value.data_type(), text::to_text(value))
}

/// Feeds the bytes to every decoder. What a client's format accepts must be printable and storable.
fn decode_as_everything(bytes: &[u8]) {
    let stored = Bytes::copy_from_slice(bytes);
    let _ = codec::value::take_all(&stored, &mut &stored[..]);
    for data_type in DataType::built_in() {
        let _ = row::decode(&stored, &[data_type]);
        let _ = codec::slot_of_key(bytes, data_type);
        let written = String::from_utf8_lossy(bytes);
        let read = [
            text::from_text(&written, data_type),
            binary::from_binary(bytes, data_type),
        ];
        for value in read.iter().flatten() {
            let _ = (text::to_text(value), sent(value), codec::slot(value));
            row::encode(std::slice::from_ref(value)).unwrap();
        }
    }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn decoders_survive_arbitrary_bytes(bytes in prop::collection::vec(prop_oneof![0..4_u8, any::<u8>()], 0..24)) {
        decode_as_everything(&bytes);
    }

    #[test]
    fn decoders_survive_damaged_values(
        (_, value, _) in pair(),
        format in 0..4_usize,
        place: prop::sample::Index,
        byte in prop_oneof![any::<u8>(), prop::sample::select(&b"{}[]\",:\\-e9\0\x7f\xff"[..])],
    ) {
        let one = std::slice::from_ref(&value);
        let formats = [text::to_text(&value).unwrap().into_bytes(), sent(&value), row::encode(one).unwrap(), key::encode(one, &[])];
        let mut bytes = formats[format].clone();
        bytes.push(0);
        let place = place.index(bytes.len());
        decode_as_everything(&bytes[..place]);
        bytes[place] = byte;
        decode_as_everything(&bytes[..bytes.len() - 1]);
    }

    #[test]
    fn every_format_reads_back_what_it_wrote((data_type, value, _) in pair()) {
        let one = std::slice::from_ref(&value);
        let stored = Bytes::from(row::encode(one).unwrap());
        prop_assert!(stored.len() <= row::length_max(one));
        let general = Bytes::from(codec::value::encode(&value));
        let read = [
            text::from_text(&text::to_text(&value).unwrap(), data_type).unwrap(),
            binary::from_binary(&sent(&value), data_type).unwrap(),
            row::decode(&stored, &[data_type]).unwrap().remove(0),
            codec::value::take(&general, &mut &general[..]).unwrap(),
        ];
        for read in read {
            prop_assert_eq!(exact(&read), exact(&value));
        }
    }

    #[test]
    fn keys_sort_as_values_and_give_their_slots((data_type, a, b) in pair()) {
        let key = |value: &Value, next: i32| key::encode(&[value.clone(), next.into()], &[]);
        let expected = compare(&a, &b);
        // The second column decides only between equal values.
        prop_assert_eq!(key(&a, 0).cmp(&key(&b, 0)), expected);
        prop_assert_eq!(key(&a, 1).cmp(&key(&b, 0)), expected.then(std::cmp::Ordering::Greater));
        prop_assert_eq!(codec::slot_of_key(&key(&a, 0), data_type).unwrap(), codec::slot(&a));
        prop_assert!(expected.is_ne() || codec::slot(&a) == codec::slot(&b));
    }
}

#[test]
fn types_are_found_by_their_oids_and_names() {
    for data_type in DataType::built_in().chain([DataType::Enum(7), DataType::Enum(7).array_of()]) {
        assert_eq!(DataType::from_oid(data_type.oid()), Some(data_type));
        let stored = serde_json::to_string(&data_type).unwrap();
        assert_eq!(
            serde_json::from_str::<DataType>(&stored).unwrap(),
            data_type
        );
    }
    let released: DataType = serde_json::from_str("\"_timestamptz\"").unwrap();
    assert_eq!(released, DataType::Timestamptz.array_of());
}

#[test]
fn a_released_response_is_still_read() {
    // Three values: the numeric 1.50, the integer array {7,NULL}, and a record of true.
    let stored =
        Bytes::from_static(b"\x03\x0b\x041.50\x0e\x17\0\0\0\x02\x04\x07\0\0\0\0\x0d\x01\x02");
    let values = codec::value::take_all(&stored, &mut &stored[..]).unwrap();
    let shown: Vec<_> = values.iter().filter_map(text::to_text).collect();
    assert_eq!(shown, ["1.50", "{7,NULL}", "(t)"]);
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn a_forged_tid_gives_a_valid_key_or_none(
        tag in 0..32_u8,
        rest in prop::collection::vec(prop_oneof![0..4_u8, any::<u8>()], 0..24),
    ) {
        use kernel_sql_types::packed::tid;
        let bytes = [&[0xff, 0xff, 0xff, 0xfe, 0, 1, 1, tag], &rest[..]].concat();
        let forged = Value::packed(DataType::Tid, bytes);
        for of in DataType::built_in().filter(|of| tid::is_readable(*of)) {
            let encoded = key::encode(&[tid::key_field(&forged, 0, of)], &[]);
            let mut left = &encoded[..];
            prop_assert!(key::skip_value(&mut left, of).is_ok() && left.is_empty());
        }
    }
}
