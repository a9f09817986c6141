#!/usr/bin/env bash
# Runs a Cargo command of the profile `quick` or `ci` with the RocksDB that is ready soonest:
# conda-forge's build if micromamba can install it, and otherwise that of rocksdb.sh.
# Without a command, the script only makes the library ready.
#
# conda-forge's build has no hardware checksums: never ship or measure it. It is linked statically,
# because loading the shared library would double the start-up time of each command in a test.
#
# usage: with-rocksdb.sh [COMMAND...]
set -euo pipefail
scripts=$(cd "$(dirname "$0")" && pwd)

# The crate's version is 0.19.0+11.8.1 for RocksDB 11.8.1.
version=$(sed -n '/^name = "librocksdb-sys"/{n;s/.*+\(.*\)"/\1/p}' "$scripts/../../Cargo.lock")
compiled=$("$scripts/rocksdb.sh" --where)
prebuilt=${XDG_CACHE_HOME:-$HOME/.cache}/dbos/rocksdb/conda-$version

# A machine that has compiled RocksDB needs no download.
if [ -e "$prebuilt/installed" ] ||
  { [ ! -e "$compiled/librocksdb.a" ] && "$scripts/conda.sh" "rocksdb=$version=*_default" "$prebuilt"; }; then
  # rustc-wrapper.sh adds the shared libraries that this build needs.
  export ROCKSDB_LIB_DIR=$prebuilt/lib ROCKSDB_STATIC=1 ROCKSDB_PREBUILT=1
else
  "$scripts/rocksdb.sh"
  export ROCKSDB_LIB_DIR=$compiled ROCKSDB_STATIC=1
fi

# raft-proto's build script panics on a PROTOC that is newer than 3.x.
unset PROTOC
exec "$@"
