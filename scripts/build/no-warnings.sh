#!/usr/bin/env bash
# Runs a cargo build, and fails if the compiler or clippy has warned. Cargo repeats the warnings of
# crates that are already built. Unlike `-D warnings`, this changes no flag and so rebuilds nothing.
#
# usage: no-warnings.sh COMMAND...
set -euo pipefail
log=$(mktemp)
trap 'rm -f "$log"' EXIT
CARGO_TERM_COLOR=never "$@" 2>&1 | tee "$log" >&2
if grep -qE '^warning: .* generated [0-9]+ warning' "$log"; then
  echo "no-warnings: the build has warnings; see above" >&2
  exit 1
fi
