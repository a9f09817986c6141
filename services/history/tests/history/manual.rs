//! Runs the example that opens the guide to file tables.

use testkit::manual::Example;

use crate::fixture::Fixture;

#[test]
fn the_example_of_the_guide_to_file_tables_prints_what_it_shows() {
    let home = Fixture::start().home;
    home.dbos(&["fs", "install"]);
    Example::opening("docs/guides/file-tables.md").run(&home, home.path());
}
