#!/usr/bin/env bash
# Builds librocksdb.a from the sources that the crate librocksdb-sys ships. The crate links the
# result when ROCKSDB_LIB_DIR and ROCKSDB_STATIC are set (the Makefile sets them).
#
# Two things make this several times quicker than the crate's own build script. Many files share
# one compilation unit, because parsing headers is most of RocksDB's compile time. And the files
# whose paths start with a line of rocksdb-unused.txt are left out. Only functions that no program
# calls refer to them, and the linker drops those. If the linker reports an undefined symbol of
# RocksDB, remove the line that covers its file.
#
# The library is built once for all checkouts, into ~/.cache/dbos/rocksdb. With --where, the script
# only prints its directory.
#
# usage: rocksdb.sh [--where]
set -euo pipefail
here=$(cd "$(dirname "$0")/../.." && pwd)
unused=$here/scripts/build/rocksdb-unused.txt
unit_source_bytes=900000
unit_memory_kib=1600000

# The library depends on the crate's version, the processor, the compiler and this script.
stamp=$({
  grep -A1 '^name = "librocksdb-sys"' "$here/Cargo.lock"
  uname -m
  ${CXX:-g++} -dumpfullversion 2>/dev/null || true
  cat "$0" "$unused"
} | sha256sum | cut -c1-32)
out=${XDG_CACHE_HOME:-$HOME/.cache}/dbos/rocksdb/$stamp
[ "${1:-}" != --where ] || { echo "$out"; exit 0; }

# Another checkout may be building it now.
mkdir -p "$(dirname "$out")"
exec 9>"$out.lock"
flock 9
[ ! -f "$out/librocksdb.a" ] || exit 0

manifest=$(cargo metadata --format-version 1 --locked --manifest-path "$here/Cargo.toml" \
  --filter-platform "$(rustc -vV | sed -n 's/^host: //p')" |
  tr ',' '\n' | sed -n 's/^"manifest_path":"\(.*librocksdb-sys-[^"]*\/Cargo\.toml\)".*/\1/p' | head -n 1)
[ -n "$manifest" ] || { echo "rocksdb: librocksdb-sys is not in Cargo.lock" >&2; exit 1; }
src=$(dirname "$manifest")

# The library goes only into programs. -fPIE lets the compiler inline functions and address
# thread-local variables directly, which -fPIC does not. Nothing reads RocksDB's I/O counters.
# A guess at the target of a virtual call could name a function of a file that is left out.
flags=(-std=c++20 -O2 -fPIE -ffunction-sections -fdata-sections -fno-devirtualize-speculatively
  -DNIOSTATS_CONTEXT -include cstdint -DNDEBUG -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION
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
# The crate has a build_version.cc of its own.
{
  grep -v -e '^util/build_version.cc$' -f <(sed 's/^/^/' "$unused") "$src/rocksdb_lib_sources.txt" |
    while read -r file; do echo "$src/rocksdb/$file"; done
  echo "$src/build_version.cc"
} | {
  bytes=0
  while read -r file; do
    echo "#include \"$file\"" >>"$out.tmp/unit$((bytes / unit_source_bytes)).cc"
    bytes=$((bytes + $(stat -c %s "$file")))
  done
}
units=$(printf '%s\n' "$out.tmp"/unit*.cc | wc -l)
jobs_in_memory=$(($(awk '/^MemAvailable:/ { print $2 }' /proc/meminfo) / unit_memory_kib))
jobs=${JOBS:-$((jobs_in_memory < 1 ? 1 : jobs_in_memory < $(nproc) ? jobs_in_memory : $(nproc)))}
echo "rocksdb: compiling $units units with $jobs jobs, once for all checkouts" >&2
export CXX=${CXX:-g++}
printf '"%s"\n' "${flags[@]}" > "$out.tmp/flags"
printf '%s\0' "$out.tmp"/unit*.cc | xargs -0 -P "$jobs" -I{} sh -c \
  '$CXX @"$1/flags" -c "$2" -o "$2.o" && echo "rocksdb: $(ls "$1" | grep -c "\.o$") of '"$units"'" >&2' sh "$out.tmp" {}
ar crs "$out.tmp/librocksdb.a" "$out.tmp"/unit*.o
rm -f "$out.tmp"/unit*
# The linker searches this directory first, and so links the C++ library statically. The programs
# then also run on a system whose libstdc++ is older than the compiler's.
runtime=$($CXX -print-file-name=libstdc++.a)
[ ! -f "$runtime" ] || cp "$runtime" "$out.tmp"
rm -rf "$out"
mv "$out.tmp" "$out"
