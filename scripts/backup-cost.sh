#!/usr/bin/env bash
# What a backup costs: the FIFO benchmark with and without a loop of full backups, in alternating
# pairs. Prints the median and the range of the pairs' ratios. The cluster is removed at the end.
#
# usage: backup-cost.sh [PAIRS]
# NODES (1), ROWS (1000000, of about 200 bytes) and DURATION (10s) in the environment set the size.
set -euo pipefail
source "$(dirname "$0")/pairs.sh"
use_own_clusters backup

"$dbos" cluster up --nodes "${NODES:-1}" >/dev/null
"$dbos" sql -c 'CREATE TABLE ballast (k int PRIMARY KEY, v text)' >/dev/null
for ((first = 0; first < ${ROWS:-1000000}; first += 20000)); do
  "$dbos" sql -c "INSERT INTO ballast SELECT n, repeat(md5(n::text), 6)
                  FROM generate_series($first, $first + 19999) n" >/dev/null
done

# Unlike the cleanup of the benchmark, this leaves no deleted rows to the next run.
remove_tasks() {
  "$dbos" sql -c 'TRUNCATE task, worker' >/dev/null
}

rate() {
  fifo_rate --keep-rows --duration "$1"
}

rate_alone() {
  remove_tasks
  rate "${DURATION:-10s}"
}

# The backup that is under way at the end is not awaited.
back_up() {
  trap 'kill $(jobs -p) 2>/dev/null; wait; exit 0' TERM
  while true; do
    rm -rf "$work/backup"
    "$dbos" backup create "$work/backup" >&2 &
    wait $!
  done
}

rate_during_backups() {
  remove_tasks
  back_up &
  local loop=$!
  rate "${DURATION:-10s}"
  kill "$loop"
  wait "$loop"
}

# The first run installs the scheduler and warms the caches.
rate 2s >/dev/null
compare "${1:-5}" alone rate_alone 'during backups' rate_during_backups
