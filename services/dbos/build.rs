//! Sends the server's calls of `clock_gettime` to `src/node/early_clock.rs`.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-link-arg-bin=dbos-server=-Wl,--wrap=clock_gettime");
}
