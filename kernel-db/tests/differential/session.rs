//! Statements that depend on their connection's state give the same replies as on PostgreSQL,
//! warnings included. The scripts are in `session/`.

use crate::script;
use crate::utility::Servers;

#[test]
fn session_scripts_end_as_on_postgresql() {
    let mut both = Servers::start();
    for script in script::all("session") {
        for statement in &script.statements {
            both.results(&statement.sql.replace('\n', " "));
        }
    }
}

#[test]
fn letters_follow_the_locale_of_their_database() {
    let mut both = Servers::start();
    for (name, options) in [("wide", ""), ("narrow", "TEMPLATE template0 LOCALE 'C'")] {
        both.results(&format!("CREATE DATABASE {name} {options}"));
        both.reconnect(name);
        for statement in script::all("locale").iter().flat_map(|own| &own.statements) {
            both.results(&statement.sql);
        }
    }
}
