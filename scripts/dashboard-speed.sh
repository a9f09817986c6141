#!/usr/bin/env bash
# Measures the dashboard on a temporary three-node cluster with a million tasks and a million files:
# the time to show each page, and what an open page costs the scheduling benchmark.
# Run `make build setup-long` first.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
target=${CARGO_TARGET_DIR:-$root/target}
dbos=${DBOS:-$target/release/dbos}
tests=$root/services/dashboard/tests
export NODE_PATH=${NODE_PATH:-$target/clients/node/node_modules}
XDG_DATA_HOME=$(mktemp -d)
export XDG_DATA_HOME
trap '"$dbos" cluster destroy --yes >/dev/null; rm -rf "$XDG_DATA_HOME"' EXIT

started=$("$dbos" up --json)
field() { node -p 'JSON.parse(process.argv[1])[process.argv[2]]' "$started" "$1"; }
for batch in {0..19}; do
  echo "filling: $((batch * 5)) %" >&2
  psql "$(field url)" -q -v ON_ERROR_STOP=1 -v batch="$batch" -f "$tests/million.sql"
done
node "$tests/speed.cjs" pages "$dbos" "$(field dashboard)"
node "$tests/speed.cjs" cost "$dbos" "$(field dashboard)"
