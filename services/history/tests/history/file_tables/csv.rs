//! CSV as people save it gives the clean file's table, or an error whose option resolves it.

use super::{Files, SELECT, add};

const CLEAN: &str =
    "id,name,amount,day\n1000,Zoë,1234.5,2024-01-31\n2000,\"a, b\",-0.25,2024-02-01\n";
const COLUMNS: &str = "id bigint, name text, amount double precision, day date";

fn with_days(first: &str, second: &str) -> String {
    CLEAN
        .replace("2024-01-31", first)
        .replace("2024-02-01", second)
}

#[track_caller]
fn assert_clean(files: &Files, options: &str) {
    assert_eq!(files.add("/t.csv", options), COLUMNS);
    assert_eq!(files.rows(), CLEAN.lines().skip(1).collect::<Vec<_>>());
}

#[test]
fn other_spellings_give_the_same_table() {
    let german = "ID;Name ;Amount;Day\n1.000;Zoë;1.234,5;31.01.2024\n2.000;a, b;0,25-;01.02.2024\n";
    let texts = [
        CLEAN.to_owned(),
        german.to_owned(),
        CLEAN.replace("1234.5", "１２３４．５"),
        format!("\u{feff}sep=;\n{german};;;\n").replace('\n', "\r\n"),
        german.replace(';', "\t").replace("1.234", "1\u{a0}234"),
        CLEAN.trim_end().replace('\n', "\r"),
        CLEAN.replace('\n', ",\n\n  \n"),
        CLEAN.replace(",\"", ", \"").replace("Zoë", " Zoë "),
        CLEAN
            .replace("1234.5", "\"1,234.50\"")
            .replace("-0.25", "(0.25)"),
        CLEAN
            .replace("1234.5", "1.2345E+03")
            .replace("-0.25", "−.25"),
        format!("Sales,,,\n,,,\n{CLEAN}"),
        format!("Sales, all\nExported;2024-03-01\nBy;ann\n\n{german}"),
        format!("Who,,What,\n{CLEAN}"),
        with_days("1/31/2024", "2/1/2024"),
        with_days("2024/01/31", "01-Feb-2024"),
        with_days("31 Jan 2024", "\"February 1, 2024\""),
    ];
    let little: Vec<u8> = format!("\u{feff}{CLEAN}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let files = Files::start();
    for content in texts.into_iter().map(String::into_bytes).chain([little]) {
        println!("{}", content.escape_ascii());
        files.put("/t.csv", content);
        assert_clean(&files, "");
    }
    let unmarked = Vec::from_iter(CLEAN.encode_utf16().flat_map(u16::to_be_bytes));
    files.put("/t.csv", unmarked);
    files.assert_refused(
        &add("/t.csv", ""),
        &["line 1: a NUL", "--encoding utf-16be"],
    );
    assert_clean(&files, "--encoding utf-16be");
    files.put("/t.csv", encoding_rs::WINDOWS_1252.encode(CLEAN).0);
    files.assert_refused(
        &add("/t.csv", ""),
        &[r"/t.csv: line 2: \xeb", "--encoding windows-1252"],
    );
    assert_clean(&files, "--encoding windows-1252");
}

/// The file, the start of its error, the options that resolve it, and the last row then.
#[rustfmt::skip]
const DOUBTFUL: [[&str; 4]; 23] = [
    ["d\n01/02/2024", r#"line 2, column "d": "01/02/2024" is ambiguous"#, "--date-order mdy", "2024-01-02"],
    ["d\n31/01/24", r#"line 2, column "d": "31/01/24""#, "--date-format %d/%m/%y", "2024-01-31"],
    ["d\n31/01/2024\n01/31/2024", r#"line 3, column "d": "01/31/2024""#, "--column d:text", "31/01/2024"],
    ["d\n2024-01-01\n45322", r#"line 3, column "d": "45322""#, "--date-format excel --column d:date", "2024-01-31"],
    ["d\n2024-01-01 00:00Z\n2024-07-01 1:30 PM", r#"line 3, column "d""#, "--time-zone Europe/Berlin", "2024-07-01 11:30:00+00"],
    ["d\n2024-01-01 00:00Z\n2027-01-15 12:00", r#"line 3, column "d""#, "--time-zone America/Vancouver", "2027-01-15 19:00:00+00"],
    ["k;n\na;1.234", r#"line 2, column "n": "1.234" is ambiguous"#, "--decimal comma", "a,1234"],
    ["k,n\na,\"1,234\"", r#"line 2, column "n": "1,234" is ambiguous"#, "--decimal comma", "a,1.234"],
    ["k;n\na;1,5\nb;1.5", r#"line 2, column "n": "1,5""#, "--column n:text", "b,1.5"],
    ["k,n\na,1\nb,#DIV/0!", r##"line 3, column "n": "#DIV/0!""##, "--null #DIV/0!", "b,"],
    ["k,n\na,-$1.50", r#"line 2, column "n": "-$1.50""#, "--unit $", "a,-1.5"],
    ["k,n\n,kg\na,1", r#"line 2, column "n": "kg""#, "--skip-rows 1", "a,1"],
    ["k,n\nA,1\nTotal,1", r#"line 3: "Total | 1""#, "--footer-rows 1", "A,1"],
    ["k,n\nA,1\nTotal,1", r#"line 3: "Total | 1""#, "--footer-rows 0", "Total,1"],
    ["b,1\na,2", r#"line 1: "1" looks like data"#, "--names k,n", "b,1"],
    ["k,2024\na,2", r#"line 1: "2024" looks like data"#, "--header-line 1", "a,2"],
    ["Staff, all\n\nk,n\na,x", "line 1: an empty row follows", "--header-line 3", "a,x"],
    ["k,n\n\na,x\nb,y", "line 1: an empty row follows", "--header-line 1", "b,y"],
    ["k,n\n\"a\na\",1\nb", r#"line 4: expected 2 fields, but "b" has 1"#, "--fill-missing", "b,"],
    ["n\n1,5\n2,5", r#"line 2: "1 | 5" has more fields"#, "--delimiter ;", "2.5"],
    ["k;n,m\na;1,5", r#"line 1: "k;n,m" may be separated"#, "--delimiter ;", "a,1.5"],
    ["k,n\n\"a,1\nb,2", r#"line 2: the quotation mark before "a,1"#, "--no-quotes", "b,2"],
    ["k,n\n\"a\" x,1\nb,2", r#"line 2: " x" follows"#, "--no-quotes", "b,2"],
];

#[test]
fn an_error_names_the_line_the_value_and_an_option_that_works() {
    let files = Files::start();
    for [content, error, options, row] in DOUBTFUL {
        files.put("/t.csv", content);
        let (option, _) = options.split_once(' ').unwrap_or((options, ""));
        files.assert_refused(&add("/t.csv", ""), &[error, option]);
        files.add("/t.csv", options);
        assert_eq!(files.rows().last().unwrap(), row, "{content}");
    }
}

#[test]
fn types_lose_nothing() {
    let files = Files::start();
    let row = "1,01067,+4930123456,192.168.100.200,99999999999999999999,1.234,NA";
    files.put(
        "/t.csv",
        format!(",zip,tel,ip,big,x,x,ok,n\n{row},TRUE,n/a\n2,10115,,,,,\"a\"\"b\",false,7\n"),
    );
    assert_eq!(
        files.add("/t.csv", ""),
        "column_1 bigint, zip text, tel text, ip text, big numeric(38,0), x double precision, \
         x_7 text, ok boolean, n bigint"
    );
    assert_eq!(
        files.rows(),
        [&format!("{row},t,"), "2,10115,,,,,\"a\"\"b\",f,7"]
    );

    files.put("/t.csv", "n,p,t,b\n12.0,1.25e1,1:05 PM,yes\n");
    files.add(
        "/t.csv",
        "--column N:int --column p:numeric(4,2) --column t:time --column b:bool",
    );
    assert_eq!(files.rows(), ["12,12.50,13:05:00,t"]);
    for (options, error) in [
        ("--column p:bigint", "does not fit the type bigint"),
        ("--column p:numeric(3,2)", "does not fit"),
        ("--column p:numeric(39,2)", "unknown type"),
        ("--column q:text", "no column \"q\""),
        ("--encoding morse", "unknown encoding"),
        ("--date-format dd/mm", "not a pattern"),
    ] {
        files.assert_refused(&add("/t.csv", options), &[error]);
    }
    // No value of the column had shown a decimal mark, so a query does not assume one.
    files.put("/t.csv", "n\n1\n");
    files.add("/t.csv", "");
    files.put("/t.csv", "n\n1.000\n");
    files.assert_refused(
        &SELECT,
        &[
            "/t.csv: line 2",
            "ambiguous",
            "22P02",
            "table add",
            "--decimal",
        ],
    );
}

#[test]
fn pieces_may_end_inside_a_line_end_or_a_character() {
    let files = Files::start();
    let mut text = "n,s\r\n1,".to_owned();
    text += &"x".repeat((1 << 20) - 1 - text.len());
    text += "\r\n2,";
    text += &"x".repeat((2 << 20) - 1 - text.len());
    text += &format!("é\r\n{}0.5,z\r\n", "1,y\r\n".repeat(5000));
    files.put_with("/t.csv", &text, &["--parallel"]);
    assert_eq!(files.add("/t.csv", ""), "n double precision, s text");
    assert_eq!(
        files.select("SELECT count(*), sum(n), max(right(s, 1)) FROM files.t"),
        ["5003,5003.5,é"]
    );
    files.put("/t.csv", text + "many,z\r\n");
    assert_eq!(files.select("SELECT n FROM files.t LIMIT 1"), ["1"]);
    files.assert_refused(&["sql", "-c", "SELECT sum(n) FROM files.t"], &["line 5005"]);

    files.put("/t.csv", "");
    files.assert_refused(&SELECT, &["the file is empty"]);
    files
        .0
        .home
        .dbos(&["fs", "truncate", "/t.csv", "1000000000000"]);
    files.assert_refused(&SELECT, &["line 1: a NUL character", "22P04"]);
    files.put("/t.csv", "x".repeat(9 << 20));
    files.assert_refused(&SELECT, &["line 1 has more than 8388608 bytes", "54000"]);
}

#[test]
fn each_assumption_gets_a_note() {
    let files = Files::start();
    for (path, content, note) in [
        ("/t.csv", "Sales\nk,n\na,1", "the text above line 2"),
        ("/t.csv", "n\n1.234", "with a decimal point"),
        ("/t.csv", "n\n\"1,2\"", "with a decimal comma"),
        ("/t.csv", "n;m\n1.234;0,5", "\"n\" takes its decimal mark"),
        ("/t.csv", "d,e\n1/2/2024,13/2/2024", "\"d\" takes the order"),
        ("/t.csv", "d\n45322\n45323.5", "--date-format excel"),
        ("/t.csv", "n\n", "it has no values"),
        ("/t.csv", "n\n1\na\nb", "only some of its values"),
        ("/t.jsonl", r#"{"n":"1.5"}"#, "JSON strings"),
    ] {
        files.put(path, content);
        let ended = files.0.output(&add(path, ""));
        assert!(
            ended.code == Some(0) && ended.stderr.contains(note),
            "{ended:?}"
        );
    }
    files.put("/t.csv", CLEAN);
    assert_eq!(files.0.output(&add("/t.csv", "")).stderr, "");
}
