//! Tells the crate whether this is a quick build. Cargo calls a profile `debug` if it is not
//! derived from `release`.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(quick_build)");
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        println!("cargo::rustc-cfg=quick_build");
    }
}
