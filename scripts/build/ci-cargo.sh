#!/usr/bin/env bash
# Runs cargo for the profile `ci`. Clippy compiles the workspace's crates, so one build serves both
# the lints and the tests.
#
# RocksDB is conda-forge's build if micromamba can install it, and is built from source otherwise.
# That build is a shared library without hardware checksums: never ship or measure it.
#
# usage: ci-cargo.sh ARGUMENTS...
set -euo pipefail
scripts=$(cd "$(dirname "$0")" && pwd)

# The crate's version is 0.19.0+11.8.1 for RocksDB 11.8.1.
version=$(sed -n '/^name = "librocksdb-sys"/{n;s/.*+\(.*\)"/\1/p}' "$scripts/../../Cargo.lock")
prebuilt=${XDG_CACHE_HOME:-$HOME/.cache}/dbos/rocksdb/conda-$version

install_prebuilt() {
  [ ! -e "$prebuilt/installed" ] || return 0
  command -v micromamba >/dev/null || return 1
  echo "rocksdb: installing version $version from conda-forge" >&2
  rm -rf "$prebuilt"
  micromamba create --quiet --yes --prefix "$prebuilt" --override-channels --channel conda-forge \
    "rocksdb=$version=*_default" >&2 && touch "$prebuilt/installed"
}

mkdir -p "$(dirname "$prebuilt")"
if { flock 9 && install_prebuilt; } 9>"$prebuilt.lock"; then
  export ROCKSDB_LIB_DIR=$prebuilt/lib
  unset ROCKSDB_STATIC
else
  "$scripts/rocksdb.sh"
  ROCKSDB_LIB_DIR=$("$scripts/rocksdb.sh" --where)
  export ROCKSDB_LIB_DIR ROCKSDB_STATIC=1
fi

# raft-proto's build script panics on a PROTOC that is newer than 3.x.
unset PROTOC
RUSTC_WORKSPACE_WRAPPER=clippy-driver exec "${CARGO:-cargo}" "$@"
