//! Runs the examples that open the guides to the archive and to file tables.

use testkit::manual::Example;

use crate::fixture::Fixture;

#[test]
fn the_example_of_the_guide_to_file_tables_prints_what_it_shows() {
    let home = Fixture::start().home;
    home.dbos(&["fs", "install"]);
    Example::opening("docs/guides/file-tables.md").run(&home, home.path());
}

#[test]
fn the_example_of_the_guide_to_the_archive_prints_what_it_shows() {
    let home = Fixture::start().home;
    Example::opening("docs/guides/history.md").run(&home, home.path());
}
