#!/usr/bin/env bash
# Samples the threads of a running node, or of any process, with `perf` and draws them as a flame graph with `inferno`, which is
# installed into the target folder when it is first needed. There are no frame pointers: stacks are copied (`--call-graph dwarf`),
# some 10 MB a second of a busy node, and read afterwards.
#
# usage: flamegraph.sh NODE|PID [SECONDS] [FILE]    NODE: CLUSTER/NUMBER, such as default/1
set -euo pipefail
of=${1:?usage: flamegraph.sh NODE|PID [SECONDS] [FILE], such as default/1 5 node.svg}
seconds=${2:-5}
svg=${3:-flamegraph.svg}
here=$(cd "$(dirname "$0")/../.." && pwd)
target=${CARGO_TARGET_DIR:-$here/target}
dbos=${DBOS:-$target/release/dbos}
fail() { echo "flamegraph: $*" >&2; exit 1; }

perf --version >/dev/null 2>&1 || fail "perf is not installed, or not for this kernel (Debian: linux-perf)"
pid=$of
if [[ $of == */* ]]; then
  status=$("$dbos" cluster status --json --name "${of%/*}")
  pid=$(sed -n "s/.*\"node\":${of#*/},\"paused\":[a-z]*,\"pid\":\([0-9]*\).*/\1/p" <<<"$status")
fi
[[ $pid =~ ^[0-9]+$ && -d /proc/$pid ]] || fail "$of does not run"
PATH=$target/inferno/bin:$PATH
command -v inferno-flamegraph >/dev/null || ${CARGO:-cargo} install --locked --root "$target/inferno" inferno >&2

samples=$(mktemp)
trap 'rm -f "$samples"' EXIT
perf record --quiet -e cpu-clock -F 499 --call-graph dwarf -p "$pid" -o "$samples" -- sleep "$seconds" >&2 ||
  fail "perf could not look at process $pid: root may, others as kernel.perf_event_paranoid says"
perf script --no-inline -i "$samples" | inferno-collapse-perf | inferno-flamegraph --title "$of, $seconds s" >"$svg"
echo "$svg"
