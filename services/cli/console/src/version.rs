//! The program's version, and whether its build is fit for measurements.

/// True in the binary of `make demo`, which is mostly unoptimised and several times slower.
pub const IS_QUICK_BUILD: bool = cfg!(quick_build);

/// What `dbos --version` prints after the program's name.
pub const VERSION: &str = if IS_QUICK_BUILD {
    concat!(env!("CARGO_PKG_VERSION"), " (quick build, not optimised)")
} else {
    env!("CARGO_PKG_VERSION")
};
