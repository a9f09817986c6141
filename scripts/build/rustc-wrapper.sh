#!/usr/bin/env bash
# Cargo runs rustc through this script (.cargo/config.toml). It compiles test harnesses without
# optimisation, which Cargo's profiles cannot do apart from the libraries and binaries under test.
# Optimising the harnesses would take longer than running all tests.
#
# In a release build it also gives thin LTO to the crates of a call's path. Cargo's `lto` would take
# all crates, and optimise all of them again after each edit. Here the linker does it, with a cache.
# pgo.sh sets PGO_FLAG, an option of rustc for the kernel's crates among them.
#
# The script needs bash: dash drops variables such as CARGO_BIN_EXE_paper-repro from the environment.

# Transparent huge pages make rustc faster, and do not change its output. Its allocator is jemalloc.
export MALLOC_CONF=${MALLOC_CONF-thp:always,metadata_thp:always}

is_test='' is_simulator='' is_benchmark='' is_ci_profile='' release_dir='' is_optimised=''
has_other_linker=''
for argument; do
  case $argument in
    --test) is_test=1 ;;
    simulator) is_simulator=1 ;;
    */benches/*.rs) is_benchmark=1 ;;
    # Cargo writes each crate to PROFILE/build/PACKAGE/HASH/out.
    /*/ci/build/*/out) is_ci_profile=1 ;;
    /*/history/release/build/*/out) ;;
    /*/release/build/*/out) release_dir=${argument%/build/*} ;;
    opt-level=3) is_optimised=1 ;;
    *linker=* | *linker-features=* | *fuse-ld=* | --target) has_other_linker=1 ;;
  esac
done

flags=()
# The simulator stays optimised, because it instantiates the kernel's generic code and runs for hours.
# The profile `ci` builds benchmarks only to lint them.
if [[ ($is_test && ! $is_simulator) || ($is_benchmark && $is_ci_profile) ]]; then
  flags+=(-C opt-level=0 -C debug-assertions=off)
fi
# Only the toolchain's lld reads its bitcode. It is the default linker on x86-64 Linux.
lld=${1%/bin/rustc}/lib/rustlib/x86_64-unknown-linux-gnu/bin/rust-lld
if [[ $release_dir && ! $has_other_linker && $HOSTTYPE == x86_64 && -x $lld ]]; then
  case ${is_optimised:+${CARGO_CRATE_NAME-}} in
    kernel_base | kernel_host | kernel_node | kernel_pg_server | kernel_replication | \
      kernel_sql_engine | kernel_sql_plpgsql | kernel_sql_types | kernel_storage | \
      pg_wire | dbos_server | raft | raft_engine)
      flags+=(-C linker-plugin-lto ${PGO_FLAG:+-C "$PGO_FLAG"})
      ;;
    dbos_client | ipc | bytes | mio | prost | protobuf | raft_proto | tokio)
      flags+=(-C linker-plugin-lto)
      ;;
  esac
  flags+=(-C "link-arg=-Wl,--lto-O3,--thinlto-cache-dir=$release_dir/lto")
  flags+=(-C "link-arg=-Wl,--thinlto-cache-policy=cache_size_bytes=1g")
  # With counters, rustc keeps unused sections. Those of RocksDB refer to parts that are not built.
  [[ ! ${PGO_FLAG-} ]] || flags+=(-C "link-arg=-Wl,--gc-sections,-z,nostart-stop-gc")
fi
# Tests run thousands of short commands. A fixed address spares each one 360,000 relocations.
if [[ $is_ci_profile && ${CARGO_BIN_NAME-} =~ ^dbos(-server)?$ ]]; then
  flags+=(-C relocation-model=static)
fi
# A prebuilt RocksDB needs shared libraries outside the loader's path (with-rocksdb.sh).
if [[ ${ROCKSDB_PREBUILT-} ]]; then
  flags+=(-C "link-arg=-Wl,-rpath,$ROCKSDB_LIB_DIR,-L,$ROCKSDB_LIB_DIR,--as-needed")
  flags+=(-C "link-arg=-Wl,-lgflags,-lsnappy,-l:libz.so.1,-llz4,-l:libzstd.so.1")
fi
exec "$@" "${flags[@]}"
