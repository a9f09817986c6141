#!/usr/bin/env bash
# Whether rates and memory last: each minute's rate, the node's processor time for an operation, and its memory, on one node with
# fsync. In a round the loads run one after the other, each on a new cluster, which is removed: fifo, least-loaded, send-receive.
#
# A fifth minute is compared with a first one if the hypervisor took as much of the processors in both, to within 5 %.
#
# usage: endurance.sh [DURATION] [ROUNDS] [LOAD...]    the JSON lines go to standard output, the summaries to standard error
set -euo pipefail
duration=${1:-5m}
rounds=${2:-1}
loads=${*:3}
loads=${loads:-fifo least-loaded send-receive}
dbos=${DBOS:-target/release/dbos}
export XDG_DATA_HOME
XDG_DATA_HOME=$(mktemp -d -p "${TMPDIR:-/var/tmp}" dbos-endurance.XXXXXX)
sampler=
trap 'kill $sampler 2>/dev/null || true; "$dbos" cluster destroy --all --yes >/dev/null; rm -rf "$XDG_DATA_HOME"' EXIT

# stolen: ticks that the hypervisor took from this machine's processors, and ticks of all kinds
stolen() {
  awk '/^cpu / { for (i = 2; i <= 9; i++) all += $i; print $9, all }' /proc/stat
}

# spent PATTERN: milliseconds of processor time that the process with this command line has taken
spent() {
  awk -v hz="$(getconf CLK_TCK)" '{ printf "%.0f", ($14 + $15) * 1000 / hz }' "/proc/$(pgrep -n -f "$1")/stat"
}

# sample FILE: each minute a line: MiB of the node's memory, percentage of the processors that the hypervisor took, and milliseconds of
# processor time of the node and of the client
sample() {
  node="dbos node.*$XDG_DATA_HOME" client="dbos bench.*--name endurance"
  sleep 1 # the client starts after this sampler
  while before=$(stolen) && had=$(spent "$node") && client_had=$(spent "$client") && sleep 60; do
    memory=$("$dbos" sql --name endurance --json -c 'SELECT memory_bytes FROM dbos.nodes' |
      awk -F'[^0-9]+' '{ for (i = 1; i <= NF; i++) if ($i > 1048576) printf "%.0f", $i / 1048576 }')
    awk -v memory="$memory" -v spent="$(($(spent "$node") - had)) $(($(spent "$client") - client_had))" '
      { printf "%s %.0f %s\n", memory, 100 * ($3 - $1) / ($4 - $2), spent }' <<<"$before $(stolen)" >>"$1"
  done
}

# run WHAT ARGS...: one benchmark; the fifth minute's share of the first goes to the file WHAT, unless the hypervisor took more in one of them
run() {
  what=$1; shift
  "$dbos" cluster up --name endurance --nodes 1 >/dev/null
  samples=$(mktemp -p "$XDG_DATA_HOME")
  sample "$samples" & sampler=$!
  line=$("$dbos" bench "$@" --name endurance --in-flight 64 --duration "$duration" --json) || line=
  kill $sampler && wait $sampler 2>/dev/null || true
  sampler=
  "$dbos" cluster destroy --name endurance --yes >/dev/null
  if [ -z "$line" ]; then
    echo "$what: failed, and does not count" >&2
    return
  fi
  echo "$line"
  rates=$(sed -n 's/.*"per_minute_per_s":\[\([0-9.,]*\)\].*/\1/p' <<<"$line")
  awk -v what="$what" -v shares="$XDG_DATA_HOME/$what" -v rates="$rates" -v apart=5 '
    { memory = memory " " $1; stolen = stolen " " $2; took[NR] = $2; spent[NR] = $3; client[NR] = $4 }
    END {
      minutes = split(rates, rate, ",")
      printf "%s: operations/s of each minute", what
      for (i = 1; i <= minutes; i++) printf " %.0f", rate[i]
      if (minutes > 4) {
        share = 100 * rate[5] / rate[1]
        counts = took[1] - took[5] <= apart && took[5] - took[1] <= apart
        printf "; the fifth is %.0f %% of the first%s", share, counts ? "" : ", which does not count"
        if (counts) printf "%.0f\n", share >>shares
      }
      printf "\n  µs of the node’s processor time for an operation:"
      for (i = 1; i <= minutes; i++) printf " %.1f", spent[i] * 1000 / (rate[i] * 60)
      printf "\n  of the client’s, whose work stays the same, so that it shows the speed of the machine:"
      for (i = 1; i <= minutes; i++) printf " %.1f", client[i] * 1000 / (rate[i] * 60)
      printf "\n  at the end of each, MiB of memory:%s; %% of the processors that the hypervisor took:%s\n", memory, stolen
    }' "$samples" >&2
}

for ((round = 1; round <= rounds; round++)); do
  for load in $loads; do
    case $load in
      send-receive) run "$load" ipc --shape "$load" ;;
      *) run "$load" sched --policy "$load" --keep-rows ;;
    esac
  done
done

for what in $loads; do
  [ -f "$XDG_DATA_HOME/$what" ] || continue
  sort -n "$XDG_DATA_HOME/$what" | awk -v what="$what" '{ share[NR] = $1 }
    END { printf "%s: the fifth minute has %s %% of the first (%s to %s, %d rounds)\n", what, share[int((NR + 1) / 2)], share[1], share[NR], NR }' >&2
done
