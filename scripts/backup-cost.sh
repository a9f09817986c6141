#!/usr/bin/env bash
# What a backup costs: the FIFO benchmark with and without a loop of full backups, in alternating
# pairs. Prints the median and the range of the pairs' ratios. The cluster is removed at the end.
#
# usage: backup-cost.sh [PAIRS]
# NODES (1), ROWS (1000000, of about 200 bytes) and DURATION (10s) in the environment set the size.
set -euo pipefail
pairs=${1:-5}
dbos=${DBOS:-target/release/dbos}
export XDG_DATA_HOME
XDG_DATA_HOME=$(mktemp -d -p "${TMPDIR:-/var/tmp}" dbos-backup.XXXXXX)
work=$XDG_DATA_HOME
trap 'kill $(jobs -p) 2>/dev/null || true; wait
  "$dbos" cluster destroy --all --yes >/dev/null; rm -rf "$work"' EXIT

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
  "$dbos" bench sched --policy fifo --keep-rows --duration "$1" --json |
    sed -n 's/.*"throughput_per_s":\([0-9.]*\).*/\1/p'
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
  rate "${DURATION:-10s}" >"$work/during"
  kill "$loop"
  wait "$loop"
}

# The first run installs the scheduler and warms the caches.
rate 2s >/dev/null
for ((pair = 1; pair <= pairs; pair++)); do
  ((pair % 2)) || rate_during_backups
  remove_tasks
  alone=$(rate "${DURATION:-10s}")
  ((pair % 2 == 0)) || rate_during_backups
  during=$(<"$work/during")
  printf 'pair %d: %.0f/s alone, %.0f/s during backups\n' "$pair" "$alone" "$during"
  awk -v alone="$alone" -v during="$during" 'BEGIN { print during / alone }' >>"$work/ratios"
done
sort -g "$work/ratios" | awk '{ v[NR] = $1 } END {
  median = (v[int((NR + 1) / 2)] + v[int(NR / 2) + 1]) / 2
  printf "during backups: %.2f of the rate alone (%.2f to %.2f)\n", median, v[1], v[NR] }'
