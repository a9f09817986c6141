use super::{Files, add};

#[test]
fn keys_become_columns_and_a_bad_line_is_named() {
    let files = Files::start();
    let lines = [
        r#"{"id":9007199254740993,"x":1.234,"zip":"10115","at":"2024-01-31T18:35:00+05:30"}"#,
        "  ",
        r#"{"at":"2024-02-01 09:00:00.5Z","Tags":[1,[2]],"zip":"\u00e9","x":"n/a","id":1}"#,
    ];
    files.put("/t.JSONL", format!("\u{feff}{}", lines.join("\r\n")));
    assert_eq!(
        files.add("/t.JSONL", ""),
        "id bigint, x double precision, zip text, at timestamptz, Tags text"
    );
    assert_eq!(
        files.rows(),
        [
            "1,,é,2024-02-01 09:00:00.5+00,\"[1,[2]]\"",
            "9007199254740993,1.234,10115,2024-01-31 13:05:00+00,"
        ]
    );

    files.put(
        "/t.jsonl",
        format!(r#"{{"a":{}{}}}"#, "[".repeat(50_000), "]".repeat(50_000)),
    );
    files.add("/t.jsonl", "");
    assert_eq!(files.select("SELECT length(a) FROM files.t"), ["100000"]);

    for (line, cause) in [
        (r#"[{"a":1}]"#, "it starts an array"),
        (r#"{"a":1,}"#, "trailing comma"),
        (r#"{"a":NaN}"#, "JSON has no NaN"),
        (r#"{"a":1,"a":2}"#, "appears twice"),
        (r#"{"a":1e999}"#, "does not fit"),
        (r#"{"a":"it's"}"#, r"--null='it'\''s'"),
        ("// note", "does not start with {"),
    ] {
        files.put("/t.jsonl", format!("{{\"a\":1}}\n{line}\n"));
        files.assert_refused(&add("/t.jsonl", ""), &["/t.jsonl: line 2", cause]);
    }
}
