#!/usr/bin/env bash
# What security costs: the FIFO benchmark on a plain cluster over TCP, and on a secure cluster as a
# worker's role, with TLS and row-level security. Prints the median and the range of the ratios of
# alternating pairs. The clusters are removed at the end.
#
# usage: secure-cost.sh [PAIRS]
# NODES (1) and DURATION (10s) in the environment set the size.
set -euo pipefail
source "$(dirname "$0")/pairs.sh"
use_own_clusters secure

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

plain() {
  fifo_rate --transport tcp --name plain --duration "${1:-${DURATION:-10s}}"
}

secure() {
  fifo_rate --transport tcp --target "$url" --duration "${1:-${DURATION:-10s}}"
}

# These runs warm the caches.
plain 2s >/dev/null
secure 2s >/dev/null
compare "${1:-5}" 'without security' plain secure secure
