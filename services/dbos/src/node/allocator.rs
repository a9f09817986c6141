//! Makes mimalloc return freed memory to Linux at once while the node is near its budget.
//!
//! By default mimalloc keeps freed pages for a second, because using them again is cheaper.

#![allow(unsafe_code, reason = "mimalloc's options are a C interface")]

use libc::{c_int, c_long};

/// `mi_option_purge_delay` of mimalloc.h.
const PURGE_DELAY: c_int = 15;
const DEFAULT_PURGE_DELAY_MS: c_long = 1000;

// SAFETY: these are the declarations of mimalloc.h. Any thread may call them with any value.
unsafe extern "C" {
    safe fn mi_option_set(option: c_int, value: c_long);
    safe fn mi_collect(force: bool);
}

pub fn set_frugal(is_frugal: bool) {
    if is_frugal {
        mi_option_set(PURGE_DELAY, 0);
        mi_collect(true);
    } else {
        mi_option_set(PURGE_DELAY, DEFAULT_PURGE_DELAY_MS);
    }
}
