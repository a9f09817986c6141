#!/usr/bin/env bash
# Fuzzes each decoder with libFuzzer for SECONDS, or only those that are named. FOLDER keeps the
# build, the corpus and the logs, and an input that fails.
#
# usage: fuzz.sh FOLDER SECONDS [TARGET...]
set -euo pipefail
usage='usage: fuzz.sh FOLDER SECONDS [TARGET...]'
folder=${1:?$usage} seconds=${2:?$usage}
shift 2
[[ $seconds =~ ^[1-9][0-9]*$ ]] || { echo "fuzz: SECONDS must be a positive number" >&2; exit 2; }
mkdir -p "$folder"
folder=$(cd "$folder" && pwd)
cd "$(dirname "$0")/../.."

# These are the flags of `cargo fuzz -s none`, which stable Rust accepts. With --target, build
# scripts and macros do not get them.
flags='-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4'
for feature in inline-8bit-counters pc-table trace-compares; do
  flags+=" -Cllvm-args=-sanitizer-coverage-$feature"
done
host=$(rustc --print host-tuple)
cp Cargo.lock kernel-db/fuzz/Cargo.lock
RUSTFLAGS=$flags "${CARGO:-cargo}" build --manifest-path kernel-db/fuzz/Cargo.toml \
  --target "$host" --target-dir "$folder/build"
fuzzer=$folder/build/$host/debug/kernel-fuzz

all=$(FUZZ_SAMPLES=$folder/corpus "$fuzzer")
targets=${*:-$all}
for target in $targets; do
  log=$folder/$target.log
  if ! FUZZ_TARGET=$target "$fuzzer" "$folder/corpus/$target" -max_total_time="$seconds" \
    -max_len=16384 -timeout=10 -artifact_prefix="$folder/$target-" >"$log" 2>&1; then
    tail -n 40 "$log" >&2
    echo "fuzz: $target failed. To repeat one input: FUZZ_TARGET=$target $fuzzer FILE" >&2
    exit 1
  fi
  echo "$target: $(grep -w DONE "$log")"
done
