use std::rc::Rc;

use bytes::{Buf, BytesMut};
use kernel_base::error::Result;
use kernel_sql_types::{DataType, Value};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::backend::Column;
use crate::budget::{Budget, Share};
use kernel_sql_syntax::Statement;
use kernel_sql_syntax::utility::Utility;
use kernel_sql_syntax::utility::copy::Options;

const FORMATS: [&str; 5] = [
    "",
    "(FORMAT csv)",
    "(FORMAT binary)",
    "CSV HEADER DELIMITER ';' ESCAPE '\\' NULL 'a'",
    "(DELIMITER '|', NULL '')",
];

fn options(text: &str) -> Rc<Options> {
    match kernel_sql_syntax::parse(&format!("COPY t FROM STDIN {text}")) {
        Ok(Statement::Utility(Utility::Copy(copy))) => copy.options,
        other => panic!("{text}: {other:?}"),
    }
}

fn columns() -> Rc<[Column]> {
    let column = |name: &str| Column {
        name: name.into(),
        data_type: DataType::Text,
        origin: None,
    };
    Rc::new([column("a"), column("b")])
}

/// The values that `data` loads when it arrives in pieces of `piece` bytes.
fn load(format: &str, data: &[u8], piece: usize) -> Result<Vec<Value>> {
    let held = Rc::new(Share::of(&Budget::new(0))).hold(0)?;
    let mut load = Load::new(vec!["t".into()], &columns(), options(format), held);
    let mut filled = Ok(false);
    for piece in data.chunks(piece).map(Some).chain([None]) {
        load.records.push(piece.unwrap_or_default());
        filled = filled.and_then(|_| load.fill(piece.is_none()));
    }
    match load.decoder.decode(&load.batch, None, &Default::default()) {
        decode::Rows::Values(values, ended) => ended.and(filled).map(|_| values),
        decode::Rows::Encoded(_) => panic!("there is no encoder"),
    }
}

/// The bytes of all CopyData messages that COPY TO sends for `rows`.
fn dump(format: &str, rows: Vec<Vec<Value>>) -> Vec<u8> {
    let (mut out, mut data) = (BytesMut::new(), Vec::new());
    let (mut encoder, mut rows) = (Encoder::new(&options(format), &columns()), rows.into_iter());
    encoder.put(&mut out, rows.by_ref().take(1)).unwrap();
    encoder.finish(&mut out, rows).unwrap();
    while out.has_remaining() {
        let (kind, length) = (out.get_u8(), out.get_u32() as usize);
        let body = out.split_to(length - 4);
        if kind == b'd' {
            data.extend_from_slice(&body);
        }
    }
    data
}

#[test]
fn csv_as_people_save_it_loads_like_the_clean_file() {
    let clean = load("CSV", b"1,x\n2,\"y\nz\"\n", 100).unwrap();
    assert_eq!(
        clean,
        ["1", "x", "2", "y\nz"].map(|t| Value::Text(t.into()))
    );
    for saved in [
        "1,x\r\n2,\"y\nz\"\r\n",
        "1,x\r2,\"y\nz\"\r",
        "1,x\r\n2,\"y\nz\"\n",
        "\u{feff}1,x\n2,\"y\nz\"",
        "\u{feff}\"1\",\"x\"\r\n2,\"y\nz\"\r\n\r\n\r\n",
        "1,x\n2,\"y\nz\"\n\\.\nignored",
    ] {
        for piece in [1, 2, 100] {
            let loaded = load("CSV", saved.as_bytes(), piece);
            assert_eq!(loaded.as_ref(), Ok(&clean), "{saved:?}");
        }
    }
}

#[test]
fn an_error_names_its_cause_and_its_line() {
    for (data, cause, context) in [
        (
            &b"1,x\n\n2,y\n"[..],
            "missing data for column \"b\"",
            "line 2",
        ),
        (
            b"1,\"x\ny\"\n2\n",
            "missing data for column \"b\"",
            "line 3",
        ),
        (b"1,x,y\n", "extra data", "line 1: \"1,x,y\""),
        (b"1,x\n2,\"y\n", "unterminated", "line 2"),
        (b"1,x\n2,y\rz\n", "carriage return", "line 2"),
        (b"1,caf\xe9\n", "UTF8", "line 1, column b"),
        (b"\xff\xfe1\0,\0", "UTF-16", "line 1"),
    ] {
        let error = load("CSV", data, 3).unwrap_err();
        assert!(error.message().contains(cause), "{error}");
        assert!(error.get_context().unwrap().contains(context), "{error:?}");
    }
}

#[test]
fn a_record_without_an_end_is_refused_at_the_limit() {
    let mut data = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\0\x02".to_vec();
    data.extend_from_slice(&i32::MAX.to_be_bytes());
    assert_eq!(load("BINARY", &data, 100).unwrap_err().sqlstate(), "54000");
    let unclosed = vec![b'x'; records::RECORD_BYTES_MAX + 1];
    assert_eq!(
        load("CSV", &unclosed, 1 << 20).unwrap_err().sqlstate(),
        "54000"
    );
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 2000, ..ProptestConfig::default() })]

    #[test]
    fn arbitrary_data_ends_the_same_however_it_is_split(
        format in 0..FORMATS.len(),
        data in prop::collection::vec(prop_oneof![any::<u8>(), prop::sample::select(&b"\0\x02\xff\\\".,;|\t\r\nxN7"[..])], 0..40),
        piece in 1..5usize,
    ) {
        let header = if format == 2 { [SIGNATURE, &[0; 8]].concat() } else { Vec::new() };
        let data = [header, data].concat();
        prop_assert_eq!(load(FORMATS[format], &data, piece), load(FORMATS[format], &data, 100));
    }

    #[test]
    fn what_copy_to_writes_copy_from_reads(
        format in 0..FORMATS.len() - 1,
        texts in prop::collection::vec(prop::option::of("[a\\\\\".,;|\t\r\nN\u{feff}é]{0,5}"), 4),
        piece in 1..9usize,
    ) {
        let value = |text: Option<String>| text.map_or(Value::Null, |t| Value::Text(t.into()));
        let values: Vec<Value> = texts.into_iter().map(value).collect();
        let data = dump(FORMATS[format], values.chunks(2).map(<[Value]>::to_vec).collect());
        prop_assert_eq!(load(FORMATS[format], &data, piece), Ok(values));
    }

    #[test]
    fn arbitrary_statements_do_not_panic(text in "(t|\\(|\\)|,|'|\"|\\*| from| to| stdin| csv| force| null| quote|é| ){0,12}") {
        if let Err(error) = kernel_sql_syntax::parse(&format!("COPY {text}")) {
            prop_assert_ne!(error.sqlstate(), "XX000");
        }
    }
}
