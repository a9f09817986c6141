//! Runs the seeded fuzz targets under libFuzzer.
//!
//! | Variable | Effect |
//! |---|---|
//! | `FUZZ_TARGET=NAME` | fuzzes that target; the arguments are libFuzzer's |
//! | `FUZZ_SAMPLES=DIR` | writes each target's samples to `DIR/NAME`, prints the names, and exits |

#![no_main]

// A dependency on the node's crate would build RocksDB.
#[path = "../../host/src/peers/fuzz.rs"]
mod peers;

use std::path::Path;
use std::sync::OnceLock;
use std::{env, fs, io, process};

use pg_wire::fuzz::Target;

static TARGET: OnceLock<Target> = OnceLock::new();

libfuzzer_sys::fuzz_target!(init: select_target(), |bytes: &[u8]| {
    let (_, _, decode) = TARGET.get().expect("a target is selected");
    decode(bytes);
});

fn select_target() {
    let startup = vec![kernel_pg_server::fuzz::startup_packets()];
    let targets = [startup, pg_wire::fuzz::targets(), peers::targets()].concat();
    if let Some(directory) = env::var_os("FUZZ_SAMPLES") {
        write_samples(&targets, directory.as_ref()).expect("the samples are written");
        process::exit(0);
    }
    let wanted = env::var("FUZZ_TARGET").unwrap_or_default();
    let Some(target) = targets.iter().find(|(name, ..)| *name == wanted) else {
        let names: Vec<&str> = targets.iter().map(|(name, ..)| *name).collect();
        eprintln!("there is no target {wanted:?}: use {}", names.join(", "));
        process::exit(2);
    };
    TARGET.get_or_init(|| target.clone());
}

fn write_samples(targets: &[Target], directory: &Path) -> io::Result<()> {
    for (name, samples, _) in targets {
        let corpus = directory.join(name);
        fs::create_dir_all(&corpus)?;
        for (number, sample) in samples.iter().enumerate() {
            fs::write(corpus.join(format!("sample-{number}")), sample)?;
        }
        println!("{name}");
    }
    Ok(())
}
