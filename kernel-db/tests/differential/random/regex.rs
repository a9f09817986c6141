//! Seeded regular expressions, flags, texts and functions, on the kernel and in a PostgreSQL database
//! with a UTF-8 locale. A script is one pattern.
//!
//! The environment variable `REGEX_SEEDS` sets the number of scripts.

use crate::outcome::Outcome;
use crate::writes::grammar::Grammar;
use crate::{Kernel, Pair};

#[test]
fn random_regular_expressions_end_as_on_postgresql() {
    check(400);
}

#[test]
#[ignore = "long tier"]
fn long_random_regular_expressions_end_as_on_postgresql() {
    check(20_000);
}

fn check(seeds: usize) {
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/differential/random/regex.txt"
    );
    let grammar = Grammar::parse(&std::fs::read_to_string(path).unwrap());
    let seeds = std::env::var("REGEX_SEEDS").map_or(seeds, |count| count.parse().unwrap());
    let mut pair = Pair::new(Kernel::with_batches());
    pair.reset();
    pair.run(
        "setup",
        "CREATE TABLE texts (id int PRIMARY KEY, t text)",
        None,
    );
    let mut refused = 0;
    for seed in 0..seeds {
        let script = grammar.script(seed as u64).replace('¶', "\n");
        for sql in script.split_terminator(';') {
            let kernel = pair.kernel.run(sql).normalised(false);
            let postgres = pair.postgres.run(sql).normalised(false);
            if is_refusal(&kernel) || is_refusal(&postgres) {
                refused += 1;
                continue;
            }
            pair.statements += 1;
            pair.compare(&format!("seed {seed}"), sql, &kernel, &postgres, None);
        }
    }
    assert!(refused * 50 < pair.statements, "{refused} were refused");
    pair.finish(5 * seeds);
}

/// The kernel refuses back references, and PostgreSQL some patterns with many constraints.
fn is_refusal(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Error(state, message) => {
            state == "0A000" && message.contains("regular expression")
                || message.ends_with("regular expression is too complex")
        }
        _ => false,
    }
}
