#!/usr/bin/env bash
# Builds librocksdb.a from the sources that the crate librocksdb-sys ships, ten files to one
# compilation unit. Parsing headers is most of RocksDB's compile time, so this takes a third of what
# the crate's own build script needs. The crate links the result when
# ROCKSDB_LIB_DIR and ROCKSDB_STATIC are set (the Makefile sets them).
#
# The library is built once for all checkouts, into ~/.cache/dbos/rocksdb. With --where, the script
# only prints its directory.
#
# usage: rocksdb.sh [--where]
set -euo pipefail
here=$(cd "$(dirname "$0")/../.." && pwd)
jobs=${JOBS:-$(nproc)}
files_per_unit=10

# The library depends on the crate's version, the processor, the compiler and this script.
stamp=$({
  grep -A1 '^name = "librocksdb-sys"' "$here/Cargo.lock"
  uname -m
  "${CXX:-g++}" -dumpfullversion 2>/dev/null || true
  cat "$0"
} | sha256sum | cut -c1-32)
out=${XDG_CACHE_HOME:-$HOME/.cache}/dbos/rocksdb/$stamp
[ "${1:-}" != --where ] || { echo "$out"; exit 0; }

# Another checkout may be building it now.
mkdir -p "$(dirname "$out")"
exec 9>"$out.lock"
flock 9
[ ! -f "$out/librocksdb.a" ] || exit 0

echo "rocksdb: fetching sources" >&2
cargo fetch --locked --manifest-path "$here/Cargo.toml" >&2
manifest=$(cargo metadata --format-version 1 --locked --offline --manifest-path "$here/Cargo.toml" |
  tr ',' '\n' | sed -n 's/^"manifest_path":"\(.*librocksdb-sys-[^"]*\/Cargo\.toml\)".*/\1/p' | head -n 1)
[ -n "$manifest" ] || { echo "rocksdb: librocksdb-sys is not in Cargo.lock" >&2; exit 1; }
src=$(dirname "$manifest")

# The library goes only into programs. -fPIE lets the compiler inline functions and address
# thread-local variables directly, which -fPIC does not. Nothing reads RocksDB's I/O counters.
flags=(-std=c++20 -O2 -fPIE -DNIOSTATS_CONTEXT -include cstdint -DNDEBUG -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION
  -DOS_LINUX -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX -DROCKSDB_SCHED_GETCPU_PRESENT
  -DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT
  -I"$src" -I"$src/rocksdb/include" -I"$src/rocksdb" -w)
case $(uname -m) in
  # No -mpclmul: x86-64-v2 does not include it, and RocksDB does not check for it at run time.
  x86_64) flags+=(-march=x86-64-v2) ;;
  aarch64) flags+=(-march=armv8-a+crc+crypto) ;;
esac

rm -rf "$out.tmp"
mkdir -p "$out.tmp"
{ grep -v '^util/build_version.cc$' "$src/rocksdb_lib_sources.txt" | sed "s#^#$src/rocksdb/#"; echo "$src/build_version.cc"; } |
  sed 's/.*/#include "&"/' | split -l "$files_per_unit" -d -a 3 --additional-suffix=.cc - "$out.tmp/unit"
units=$(printf '%s\n' "$out.tmp"/unit*.cc | wc -l)
echo "rocksdb: compiling $units units with $jobs jobs (once; 8 minutes or so on two cores)" >&2
export CXX=${CXX:-g++}
printf '%s\n' "${flags[@]}" > "$out.tmp/flags"
printf '%s\n' "$out.tmp"/unit*.cc | xargs -P "$jobs" -I{} sh -c \
  '"$CXX" @"$1/flags" -c "$2" -o "$2.o" && echo "rocksdb: $(ls "$1" | grep -c "\.o$") of '"$units"'" >&2' sh "$out.tmp" {}
ar crs "$out.tmp/librocksdb.a" "$out.tmp"/unit*.o
rm -f "$out.tmp"/unit*
rm -rf "$out"
mv "$out.tmp" "$out"
