#!/usr/bin/env bash
# Checks the compilers and downloads the crates of one Cargo workspace. A build that cannot succeed
# thus stops before it compiles anything, with the name of what is missing.
#
# usage: toolchain.sh WORKSPACE [CARGO_TOOL...]
set -euo pipefail
workspace=${1:?usage: toolchain.sh WORKSPACE [CARGO_TOOL...]}
shift
# CARGO, CC and CXX may hold several words, such as `cargo +stable` or `ccache g++`.
read -ra cargo <<<"${CARGO:-cargo}"

fail() {
  echo "setup: $1" >&2
  [ -z "${2:-}" ] || echo "$2" >&2
  exit 1
}

needed=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' "$workspace/Cargo.toml")
command -v "${cargo[0]}" >/dev/null || fail "no cargo in PATH: install Rust $needed or newer (rustup.rs)"
toolchain=()
[[ ${cargo[1]:-} != +* ]] || toolchain=("${cargo[1]}")
about=$("${RUSTC:-rustc}" "${toolchain[@]}" -vV) || fail "rustc does not run: install Rust $needed or newer (rustup.rs)"
have=$(sed -n 's/^release: //p' <<<"$about")
if [ "$(printf '%s\n%s\n' "$needed" "$have" | sort -V | head -n 1)" != "$needed" ]; then
  fail "rustc $have is too old: $(realpath "$workspace") needs $needed (rustup update)"
fi
for tool; do
  "${cargo[@]}" "$tool" --version >/dev/null 2>&1 ||
    fail "cargo $tool is not installed (rustup component add ${tool/fmt/rustfmt})"
done

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
${CC:-cc} -x c - -o "$scratch/c" <<<'#include <stdlib.h>
int main(void) { return EXIT_SUCCESS; }' 2>"$scratch/errors" ||
  fail "the C compiler '${CC:-cc}' cannot build a program: install gcc, or name another in CC" \
    "$(head -n 1 "$scratch/errors")"
${CXX:-g++} -std=c++20 -x c++ - -o "$scratch/c++" <<<'#include <version>
#ifndef __cpp_using_enum
#error this compiler lacks parts of C++20
#endif
int main() {}' 2>"$scratch/errors" ||
  fail "RocksDB needs C++20, which '${CXX:-g++}' cannot build: install g++ 11 or newer, or name it in CXX" \
    "$(head -n 1 "$scratch/errors")"

fetch=(fetch --locked --target "$(sed -n 's/^host: //p' <<<"$about")" --manifest-path "$workspace/Cargo.toml")
if ! "${cargo[@]}" "${fetch[@]}" --offline 2>/dev/null; then
  echo "setup: downloading crates" >&2
  "${cargo[@]}" "${fetch[@]}" --quiet ||
    fail "cannot download the crates of Cargo.lock: the first build needs a network that reaches Cargo's registry"
fi
