#!/usr/bin/env bash
# Security advisories of the dependencies, where their database can be reached; "not checked" elsewhere.
set -euo pipefail
cd "$(dirname "$0")/../.."
# First the cheap question: building cargo-audit takes minutes.
if ! GIT_TERMINAL_PROMPT=0 timeout 30 git ls-remote --quiet https://github.com/RustSec/advisory-db HEAD >/dev/null 2>&1; then
  echo "advisories: not checked (their database cannot be reached from here)"
  exit 0
fi
if ! cargo audit --version >/dev/null 2>&1; then
  echo "audit: installing cargo-audit (once)" >&2
  cargo install --locked --quiet cargo-audit || { echo "advisories: not checked (cargo-audit cannot be installed here)"; exit 0; }
fi
# RUSTSEC-2024-0437 (protobuf 2.x: recursion in unknown fields) and RUSTSEC-2025-0057 (fxhash unmaintained): both come with
# raft 0.7, whose messages we read only from peers of our own cluster.
cargo audit --ignore RUSTSEC-2024-0437 --ignore RUSTSEC-2025-0057
