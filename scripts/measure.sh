#!/usr/bin/env bash
# Scheduling throughput of this kernel and of PostgreSQL, interleaved in one run: medians with spread.
# A cluster of one node, one of three, and a private PostgreSQL: each is made for its turn, and removed behind it.
#
# usage: measure.sh [ROUNDS] [DURATION]    the JSON lines go to standard output, the summary to standard error
set -euo pipefail
rounds=${1:-5}
duration=${2:-10s}
dbos=${DBOS:-target/release/dbos}
lines=$(mktemp)
export XDG_DATA_HOME
XDG_DATA_HOME=$(mktemp -d -p "${TMPDIR:-/var/tmp}" dbos-measure.XXXXXX)
trap '"$dbos" cluster destroy --all --yes >/dev/null; rm -rf "$XDG_DATA_HOME" "$lines"' EXIT

# turn LABEL ARGS...: one run, its JSON line kept with the label in front
turn() {
  label=$1; shift
  echo "  $label" >&2
  # Leaders go to their preferred nodes after 3 s, and a virtual machine's disk stands still while it gives back the last turn's memory.
  sleep 6
  line=$("$dbos" bench sched --policy fifo --keep-rows --duration "$duration" --json "$@") || true
  echo "$line"
  printf '%s\t%s\n' "$label" "$line" >>"$lines"
}

# cluster_turn LABEL NODES ARGS...: as turn, on a new cluster
cluster_turn() {
  label=$1; nodes=$2; shift 2
  "$dbos" cluster up --name measure --nodes "$nodes" >/dev/null 2>&1
  turn "$label" --name measure "$@"
  "$dbos" cluster destroy --name measure --yes >/dev/null 2>&1
}
for round in $(seq "$rounds"); do
  echo "round $round" >&2
  turn 'PostgreSQL, 64 in flight on 4 connections' --target local-postgres --in-flight 64
  turn 'PostgreSQL, one on each of 16 connections' --target local-postgres --connections 16 --in-flight 16
  cluster_turn 'one node' 1 --in-flight 64
  cluster_turn 'three nodes, three replicas' 3 --in-flight 64
done
# half LABEL: of what it did, as a rate to offer
half() {
  grep "^$1" "$lines" | sed -n 's/.*"throughput_per_s":\([0-9]*\).*/\1/p' | sort -n | awk '{v[NR]=$1} END {print int(v[int((NR+1)/2)] / 2)}'
}
one=$(half 'one node')
three=$(half 'three nodes')
for round in $(seq "$rounds"); do
  cluster_turn "one node at half load, $one/s offered" 1 --in-flight 256 --rate "$one"
  cluster_turn "three nodes at half load, $three/s offered" 3 --in-flight 256 --rate "$three"
done

summary() { # label, field: median, minimum and maximum over the rounds
  grep -F "$1	" "$lines" | sed -n "s/.*\"$2\":\([0-9.]*\).*/\1/p" | sort -n |
    awk '{v[NR]=$1} END {if (NR) printf "%.0f (%.0f to %.0f)", v[int((NR+1)/2)], v[1], v[NR]}'
}
cut -f1 "$lines" | awk '!seen[$0]++' | while read -r label; do
  echo "$label: $(summary "$label" throughput_per_s)/s, p50 µs $(summary "$label" p50), p99 µs $(summary "$label" p99), fdatasync p50 µs $(summary "$label" 'fdatasync_p50_us":{"before')" >&2
done
