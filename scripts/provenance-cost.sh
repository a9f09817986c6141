#!/usr/bin/env bash
# What provenance costs: the FIFO benchmark on a cluster without capture and on one with it. Each has
# its own cluster, so that neither pays for the other's events. Prints the median and the range of
# the ratios of alternating pairs. The clusters are removed at the end.
#
# usage: provenance-cost.sh [PAIRS]
# LEVEL (write_data) in the environment sets the level, and NODES (1) and DURATION (10s) the size.
# RECORD=1 also records the calls for replay.
set -euo pipefail
source "$(dirname "$0")/pairs.sh"
level=${LEVEL:-write_data}
flags=(--provenance "$level")
label="with $level"
if [[ ${RECORD:-0} == 1 ]]; then
  flags+=(--record-calls)
  label+=' and calls'
fi
use_own_clusters provenance

"$dbos" cluster up --name plain --nodes "${NODES:-1}" >/dev/null
"$dbos" cluster up --name captured --nodes "${NODES:-1}" >/dev/null

plain() {
  fifo_rate --in-flight 64 --name plain --provenance off --duration "${1:-${DURATION:-10s}}"
}

captured() {
  fifo_rate --in-flight 64 --name captured "${flags[@]}" --duration "${1:-${DURATION:-10s}}"
}

# These runs warm the caches.
plain 2s >/dev/null
captured 2s >/dev/null
compare "${1:-5}" 'without capture' plain "$label" captured
