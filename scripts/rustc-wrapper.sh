#!/usr/bin/env bash
# Cargo runs rustc through this script (.cargo/config.toml). It compiles test harnesses without
# optimisation, which Cargo's profiles cannot do apart from the libraries and binaries under test.
# Optimising the harnesses would take longer than running all tests.
#
# The script needs bash: dash drops variables such as CARGO_BIN_EXE_paper-repro from the environment.

# Transparent huge pages make rustc faster, and do not change its output. Its allocator is jemalloc.
export MALLOC_CONF=${MALLOC_CONF-thp:always,metadata_thp:always}

# The simulator stays optimised, because it instantiates the kernel's generic code and runs for hours.
is_test=
for argument; do
  case $argument in
    --test) is_test=1 ;;
    simulator) exec "$@" ;;
  esac
done
[ -z "$is_test" ] || exec "$@" -C opt-level=0 -C debug-assertions=off
exec "$@"
