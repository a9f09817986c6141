//! Seeded documents and queries, on the kernel and in a PostgreSQL database with a UTF-8 locale.
//!
//! The environment variable `SEARCH_SEEDS` sets the number of scripts.

use crate::writes::grammar::Grammar;
use crate::{Kernel, Pair};

#[test]
fn random_searches_end_as_on_postgresql() {
    check(100);
}

#[test]
#[ignore = "long tier"]
fn long_random_searches_end_as_on_postgresql() {
    check(400);
}

fn check(seeds: u64) {
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/differential/random/text_search.txt"
    );
    let grammar = Grammar::parse(&std::fs::read_to_string(path).unwrap());
    let seeds = std::env::var("SEARCH_SEEDS").map_or(seeds, |count| count.parse().unwrap());
    let mut pair = Pair::new(Kernel::new());
    pair.reset();
    pair.run("setup", "CREATE EXTENSION pg_trgm", None);
    for seed in 0..seeds {
        for sql in grammar.script(seed).lines() {
            pair.run(&format!("seed {seed}"), sql, None);
        }
    }
    pair.finish(10 * seeds as usize);
}
