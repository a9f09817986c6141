#!/usr/bin/env bash
# What security costs: the FIFO benchmark on a plain cluster over TCP, and on a secure cluster as a
# worker's role, with TLS and row-level security. Prints the median and the range of the ratios of
# alternating pairs. The clusters are removed at the end.
#
# usage: secure-cost.sh [PAIRS]
# NODES (1) and DURATION (10s) in the environment set the size.
set -euo pipefail
pairs=${1:-5}
dbos=${DBOS:-target/release/dbos}
export XDG_DATA_HOME
XDG_DATA_HOME=$(mktemp -d -p "${TMPDIR:-/var/tmp}" dbos-secure.XXXXXX)
work=$XDG_DATA_HOME
trap '"$dbos" cluster destroy --all --yes >/dev/null; rm -rf "$work"' EXIT

"$dbos" cluster up --name plain --nodes "${NODES:-1}" >/dev/null
"$dbos" cluster up --name secure --nodes "${NODES:-1}" --secure >/dev/null
"$dbos" install --name plain >/dev/null
"$dbos" install --name secure --access-rules >/dev/null
# Unlike a worker, the benchmark checks the migrations, creates functions and deletes its tasks.
"$dbos" sql --name secure -c 'CREATE USER bench IN ROLE dbos_worker; GRANT DELETE ON task TO bench;
  GRANT SELECT ON service_migration TO bench; GRANT CREATE ON SCHEMA public TO bench;
  CREATE POLICY bench ON task FOR DELETE TO bench USING (true)' >/dev/null
url=$("$dbos" cluster cert issue bench --name secure --out "$work/bench" --json |
  sed -n 's/.*"url":"\([^"]*\)".*/\1/p')

rate() {
  "$dbos" bench sched --policy fifo --transport tcp --json --duration "$@" |
    sed -n 's/.*"throughput_per_s":\([0-9.]*\).*/\1/p'
}

# These runs warm the caches.
rate 2s --name plain >/dev/null
rate 2s --target "$url" >/dev/null
for ((pair = 1; pair <= pairs; pair++)); do
  ((pair % 2)) || secure=$(rate "${DURATION:-10s}" --target "$url")
  plain=$(rate "${DURATION:-10s}" --name plain)
  ((pair % 2 == 0)) || secure=$(rate "${DURATION:-10s}" --target "$url")
  printf 'pair %d: %.0f/s plain, %.0f/s secure\n' "$pair" "$plain" "$secure"
  awk -v plain="$plain" -v secure="$secure" 'BEGIN { print secure / plain }' >>"$work/ratios"
done
sort -g "$work/ratios" | awk '{ v[NR] = $1 } END {
  median = (v[int((NR + 1) / 2)] + v[int(NR / 2) + 1]) / 2
  printf "secure: %.2f of the plain rate (%.2f to %.2f)\n", median, v[1], v[NR] }'
