#!/usr/bin/env bash
# Builds dbos with profile-guided optimisation, and leaves dbos and dbos-server in OUT_DIR.
#
# The script builds the kernel with counters, runs the loads of `dbos bench` on throwaway clusters,
# and builds the kernel again with the counts. Where that is not possible, it copies PLAIN_BINARY
# and the server beside it.
#
# usage: pgo.sh PLAIN_BINARY OUT_DIR
#   LLVM_PROFDATA  llvm-profdata of rustc's LLVM version; by default that of rustup's llvm-tools
set -euo pipefail
plain=${1:?usage: pgo.sh PLAIN_BINARY OUT_DIR}
out=$(realpath -m -- "${2:?usage: pgo.sh PLAIN_BINARY OUT_DIR}")
export CARGO_TARGET_DIR=$out/build
built=$CARGO_TARGET_DIR/release/dbos
tools=$(dirname "$(rustc --print target-libdir)")/bin
profdata=${LLVM_PROFDATA:-$tools/llvm-profdata}

copy_plain() {
  echo "pgo: using the build without PGO, because $1" >&2
  cp "$plain" "$plain-server" "$out"
  exit 0
}

# Cargo does not see the flag that rustc-wrapper.sh adds. Every crate that gets the flag depends on
# one of the cleaned crates.
build() {
  ${CARGO:-cargo} clean --quiet --release -p kernel-base -p pg-wire -p raft -p raft-engine
  PGO_FLAG=$1 ${CARGO:-cargo} build --release --locked --bin dbos --bin dbos-server
}

# Ignores the user's clusters and settings.
instrumented() {
  env -i PATH="$PATH" HOME="$work" XDG_DATA_HOME="$work" "$built" "$@" >/dev/null
}

train() {
  local nodes=$1 load
  instrumented up --nodes "$nodes" --no-dashboard
  for load in sched 'sched --policy least-loaded' ipc 'ipc --at-most-once' 'ipc --shape batch' \
    'ipc --shape fan-out' fs 'fs --shape write' 'fs --shape read' workflow queue \
    'txn --multi-partition 0.3 --accounts 10000' 'read --accounts 10000'; do
    echo "pgo: running dbos bench $load on $nodes node(s)" >&2
    # shellcheck disable=SC2086 # A load is a list of arguments.
    instrumented bench $load --in-flight 4 --duration 1s
  done
  # A process writes its counts when it exits.
  instrumented down
  instrumented cluster destroy --yes
}

mkdir -p "$out"
rm -rf "$out/dbos" "$out/dbos-server" "$out/counts"
if [ -n "${LLVM_PROFDATA:-}" ] && ! command -v "$profdata" >/dev/null; then
  echo "pgo: LLVM_PROFDATA names $profdata, which is not a program" >&2
  exit 1
fi
[ "$HOSTTYPE" = x86_64 ] || copy_plain "only builds for x86-64 have it"
command -v "$profdata" >/dev/null ||
  copy_plain "llvm-profdata is missing: run 'rustup component add llvm-tools', or set LLVM_PROFDATA"

echo "pgo: building with counters" >&2
build "profile-generate=$out/counts"
work=$(mktemp -d)
trap 'instrumented down 2>/dev/null || true; rm -rf "$work"' EXIT
train 1
train 3
"$profdata" merge -o "$out/dbos.profdata" "$out"/counts/*.profraw
echo "pgo: building with the counts" >&2
build "profile-use=$out/dbos.profdata"
cp "$built" "$built-server" "$out"
