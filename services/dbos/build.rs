//! Sends the program's calls of `clock_gettime` to `src/node/early_clock.rs`.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-link-arg-bins=-Wl,--wrap=clock_gettime");
}
