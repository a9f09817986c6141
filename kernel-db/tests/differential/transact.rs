//! The statement forms of DBOS Transact for Go and for Java, sent as their drivers send them.
//!
//! The libraries themselves do not run here. The scripts in `transact/` have their forms on another
//! schema. A statement may end with `\bind` and a JSON array of its arguments, and then with
//! `\fails` if it must fail. Parameter types, columns, rows, command tags and SQLSTATEs must agree.

use postgres_types::Type;
use serde_json::Value;
use testkit::raw::{Client, Reply};

use crate::script;
use crate::utility::Servers;

#[derive(Clone, Copy, PartialEq)]
enum Driver {
    /// Lets the server infer the parameters' types, and asks for binary results.
    Pgx,
    /// Declares the parameters' types, and asks for text.
    Pgjdbc,
}

fn jdbc_type(argument: &Value) -> Type {
    match argument {
        Value::Bool(_) => Type::BOOL,
        Value::Number(number) => match number.as_i64().map(i32::try_from) {
            Some(Ok(_)) => Type::INT4,
            Some(Err(_)) => Type::INT8,
            None => Type::FLOAT8,
        },
        Value::Array(_) => Type::TEXT_ARRAY,
        _ => Type::VARCHAR,
    }
}

fn text(argument: &Value) -> Option<Vec<u8>> {
    let text = match argument {
        Value::Null => return None,
        Value::String(text) => text.clone(),
        other => other.to_string().replace('[', "{").replace(']', "}"),
    };
    Some(text.into_bytes())
}

/// The name and the type of each column of a row description.
fn columns(description: &[u8]) -> String {
    let (mut rest, mut columns) = (&description[2..], Vec::new());
    while let Some(end) = rest.iter().position(|byte| *byte == 0) {
        let (name, type_id) = (&rest[..end], &rest[end + 7..end + 11]);
        columns.push(format!("{} {type_id:?}", name.escape_ascii()));
        rest = &rest[end + 19..];
    }
    columns.join(", ")
}

fn compared(reply: &Reply) -> Option<(char, String)> {
    let shown = match reply.kind {
        'S' | 'N' => return None,
        'E' => reply.field('C').expect("a SQLSTATE"),
        'T' => columns(&reply.body),
        _ => reply.body.escape_ascii().to_string(),
    };
    Some((reply.kind, shown))
}

fn send(
    client: &mut Client,
    driver: Driver,
    sql: &str,
    arguments: &[Value],
) -> Vec<(char, String)> {
    let declared = if driver == Driver::Pgjdbc {
        arguments
    } else {
        &[]
    };
    let mut parse = format!("\0{sql}\0").into_bytes();
    parse.extend((declared.len() as u16).to_be_bytes());
    parse.extend(
        declared
            .iter()
            .flat_map(|each| jdbc_type(each).oid().to_be_bytes()),
    );
    let texts: Vec<_> = arguments.iter().map(text).collect();
    let texts: Vec<_> = texts.iter().map(Option::as_deref).collect();
    client.message('P', &parse).describe('S', "");
    client.bind("", "", (0, u8::from(driver == Driver::Pgx)), &texts);
    let replies = client.execute("", 0).sync().ask();
    replies.iter().filter_map(compared).collect()
}

fn check(driver: Driver) {
    let mut both = Servers::start();
    let mut problems = Vec::new();
    for script in script::all("transact") {
        for statement in &script.statements {
            let whole = statement.sql.trim_end().trim_end_matches(';');
            let failing = whole.strip_suffix("\\fails");
            let call = failing.unwrap_or(whole);
            let (sql, arguments) = call.split_once("\\bind").unwrap_or((call, "[]"));
            let arguments: Vec<Value> = serde_json::from_str(arguments).expect(whole);
            let clients = both.clients.each_mut();
            let [kernel, postgres] = clients.map(|client| send(client, driver, sql, &arguments));
            let failed = postgres.iter().any(|(kind, _)| *kind == 'E');
            if kernel != postgres || failed != failing.is_some() {
                problems.push(format!(
                    "{whole}\n  here: {kernel:?}\n  PostgreSQL: {postgres:?}"
                ));
            }
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn transact_forms_agree_with_inferred_parameter_types() {
    check(Driver::Pgx);
}

#[test]
fn transact_forms_agree_with_declared_parameter_types() {
    check(Driver::Pgjdbc);
}
