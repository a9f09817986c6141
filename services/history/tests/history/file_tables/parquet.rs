use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, Float64Array, Int32Array, ListArray, RecordBatch, StructArray,
    TimestampMillisecondArray,
};
use datafusion::arrow::datatypes::Int32Type;
use datafusion::parquet::arrow::ArrowWriter;
use datafusion::parquet::data_type::{Int96, Int96Type};
use datafusion::parquet::file::writer::SerializedFileWriter;
use datafusion::parquet::schema::parser::parse_message_type;

use super::{Files, SELECT, add};

/// A file with row groups of 10,000 rows.
fn parquet(columns: Vec<(&str, ArrayRef)>) -> Vec<u8> {
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    let mut writer = ArrowWriter::try_new(Vec::new(), batch.schema(), None).unwrap();
    for start in (0..batch.num_rows()).step_by(10_000) {
        writer
            .write(&batch.slice(start, (batch.num_rows() - start).min(10_000)))
            .unwrap();
        writer.flush().unwrap();
    }
    writer.into_inner().unwrap()
}

#[test]
fn columns_are_matched_by_name_and_never_narrowed() {
    let files = Files::start();
    files.0.home.dbos(&["fs", "mkdir", "/d"]);
    let many = parquet(vec![(
        "n",
        Arc::new(Int32Array::from_iter_values(1..=30_000)),
    )]);
    files.put("/d/a.parquet", &many);
    assert_eq!(files.add("/d", ""), "n bigint");
    assert_eq!(files.select("SELECT sum(n) FROM files.t"), ["450015000"]);
    assert_eq!(files.select("SELECT count(*) FROM files.t"), ["30000"]);

    let at = TimestampMillisecondArray::from(vec![1500]).with_timezone("+02:00");
    let list = ListArray::from_iter_primitive::<Int32Type, _, _>([Some([Some(1), None])]);
    let half: ArrayRef = Arc::new(Float64Array::from(vec![0.5]));
    files.put(
        "/d/b.parquet",
        parquet(vec![
            ("at", Arc::new(at)),
            ("l", Arc::new(list)),
            ("n", half.clone()),
        ]),
    );
    files.assert_refused(&SELECT, &["/d/b.parquet", "double precision, not bigint"]);
    files.assert_refused(
        &add("/d", ""),
        &["/d/a.parquet", "no column \"at\"", "--fill-missing"],
    );
    assert_eq!(
        files.add("/d", "--fill-missing"),
        "n double precision, at timestamptz, l text"
    );
    assert_eq!(
        files.select("SELECT * FROM files.t WHERE n < 2 ORDER BY n"),
        ["0.5,1970-01-01 00:00:01.5+00,\"[1,null]\"", "1,,"]
    );

    files.put("/d/a.parquet", &many[..many.len() / 2]);
    files.assert_refused(&SELECT, &["/d/a.parquet", "incomplete"]);
    let nested = (0..32).fold(half, |inner, _| {
        Arc::new(StructArray::try_from(vec![("s", inner)]).unwrap())
    });
    files.put("/d/a.parquet", parquet(vec![("n", nested)]));
    files.assert_refused(&SELECT, &["more than 32 levels"]);
}

#[test]
fn a_late_int96_timestamp_does_not_wrap_around() {
    let schema = parse_message_type("message m { required int96 at; }").unwrap();
    let mut writer = SerializedFileWriter::new(Vec::new(), schema.into(), Arc::default()).unwrap();
    let mut group = writer.next_row_group().unwrap();
    let mut column = group.next_column().unwrap().unwrap();
    let julian_day = Int96::from(vec![0, 0, 5_373_484]);
    column
        .typed::<Int96Type>()
        .write_batch(&[julian_day], None, None)
        .unwrap();
    column.close().unwrap();
    group.close().unwrap();
    let files = Files::start();
    files.put("/t.parquet", writer.into_inner().unwrap());
    assert_eq!(files.add("/t.parquet", ""), "at timestamp");
    assert_eq!(files.rows(), ["9999-12-31 00:00:00"]);
}
