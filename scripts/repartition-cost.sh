#!/usr/bin/env bash
# What a slot move costs: the FIFO benchmark with and without a repartitioning under way, in
# alternating pairs. Prints the median and the range of the pairs' ratios. Each move is from 4 to 8
# partitions, and is cancelled after the benchmark. The cluster is removed at the end.
#
# usage: repartition-cost.sh [PAIRS]
# NODES (1), ROWS (1000000, of about 200 bytes), PACE (20) and DURATION (10s) in the environment set
# the size. The move must outlast the benchmark; the script fails if it does not.
set -euo pipefail
source "$(dirname "$0")/pairs.sh"
use_own_clusters repartition

rate() {
  fifo_rate --in-flight 64 --duration "${1:-${DURATION:-10s}}"
}

new_cluster() {
  "$dbos" cluster up --nodes "${NODES:-1}" >/dev/null
  # This installs the scheduler. Its tables are copied first, so their changes must be copied too.
  rate 2s >/dev/null
  "$dbos" sql -c 'CREATE TABLE ballast (k int PRIMARY KEY, v text)' >/dev/null
  for ((first = 0; first < ${ROWS:-1000000}; first += 20000)); do
    "$dbos" sql -c "INSERT INTO ballast SELECT n, repeat(md5(n::text), 6)
                    FROM generate_series($first, $first + 19999) n" >/dev/null
  done
}

status() {
  "$dbos" sql --json -c 'REPARTITION STATUS'
}

# The move is cancelled afterwards, so that both rates are those of 4 partitions.
rate_during_move() {
  "$dbos" cluster repartition 8 --pace "${PACE:-20}" >/dev/null 2>&1 &
  local command=$!
  until [[ $(status) =~ \"copied\":[1-9]|\"partitions\":8 ]]; do sleep 0.2; done
  rate
  if [[ $(status) != *'"goal":8'* ]]; then
    echo "the move ended before the benchmark: raise ROWS" >&2
    exit 1
  fi
  status >&2
  "$dbos" cluster repartition --cancel >/dev/null
  wait "$command" || true
}

new_cluster
compare "${1:-5}" alone rate 'during a move' rate_during_move
