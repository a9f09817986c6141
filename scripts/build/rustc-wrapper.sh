#!/usr/bin/env bash
# Cargo runs rustc through this script (.cargo/config.toml). It compiles test harnesses without
# optimisation, which Cargo's profiles cannot do apart from the libraries and binaries under test.
# Optimising the harnesses would take longer than running all tests.
#
# The script needs bash: dash drops variables such as CARGO_BIN_EXE_paper-repro from the environment.

# Transparent huge pages make rustc faster, and do not change its output. Its allocator is jemalloc.
export MALLOC_CONF=${MALLOC_CONF-thp:always,metadata_thp:always}

is_test='' is_simulator='' is_benchmark='' is_ci_profile=''
for argument; do
  case $argument in
    --test) is_test=1 ;;
    simulator) is_simulator=1 ;;
    */benches/*.rs) is_benchmark=1 ;;
    */ci/deps) is_ci_profile=1 ;;
  esac
done

flags=()
# The simulator stays optimised, because it instantiates the kernel's generic code and runs for hours.
# The profile `ci` builds benchmarks only to lint them.
if [[ ($is_test && ! $is_simulator) || ($is_benchmark && $is_ci_profile) ]]; then
  flags+=(-C opt-level=0 -C debug-assertions=off)
fi
# A prebuilt RocksDB is a shared library outside the loader's path (scripts/build/with-rocksdb.sh).
if [[ ${ROCKSDB_LIB_DIR-} && ! ${ROCKSDB_STATIC-} ]]; then
  flags+=(-C "link-arg=-Wl,-rpath,$ROCKSDB_LIB_DIR")
fi
exec "$@" "${flags[@]}"
