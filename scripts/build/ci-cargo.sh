#!/usr/bin/env bash
# Runs cargo for the profile `ci`. Clippy compiles the workspace's crates, so one build serves both
# the lints and the tests.
#
# usage: ci-cargo.sh ARGUMENTS...
set -euo pipefail
RUSTC_WORKSPACE_WRAPPER=clippy-driver exec "$(dirname "$0")/with-rocksdb.sh" ${CARGO:-cargo} "$@"
