# shellcheck shell=bash
# What the scripts that measure a cost in alternating pairs share. They source this file.

dbos=${DBOS:-target/release/dbos}

# use_own_clusters NAME: keeps clusters in a new directory $work, and removes them at the exit.
use_own_clusters() {
  work=$(mktemp -d -p "${TMPDIR:-/var/tmp}" "dbos-$1.XXXXXX")
  export XDG_DATA_HOME=$work
  trap 'kill $(jobs -p) 2>/dev/null || true; wait
    "$dbos" cluster destroy --all --yes >/dev/null; rm -rf "$work"' EXIT
}

# fifo_rate ARGS...: prints the calls per second of the FIFO benchmark.
fifo_rate() {
  "$dbos" bench sched --policy fifo --json "$@" |
    sed -n 's/.*"throughput_per_s":\([0-9.]*\).*/\1/p'
}

# compare PAIRS BASE_LABEL BASE OTHER_LABEL OTHER: runs two commands that each print a rate, in an
# order that alternates. Prints each pair, then the median and the range of the pairs' ratios.
compare() {
  local pair base other
  for ((pair = 1; pair <= $1; pair++)); do
    ((pair % 2)) || "$5" >"$work/other"
    "$3" >"$work/base"
    ((pair % 2 == 0)) || "$5" >"$work/other"
    base=$(<"$work/base") other=$(<"$work/other")
    printf 'pair %d: %.0f/s %s, %.0f/s %s\n' "$pair" "$base" "$2" "$other" "$4"
    awk -v base="$base" -v other="$other" 'BEGIN { print other / base }' >>"$work/ratios"
  done
  sort -g "$work/ratios" | awk -v base="$2" -v other="$4" '{ v[NR] = $1 } END {
    median = (v[int((NR + 1) / 2)] + v[int(NR / 2) + 1]) / 2
    printf "%s: %.2f of the rate %s (%.2f to %.2f)\n", other, median, base, v[1], v[NR] }'
}
