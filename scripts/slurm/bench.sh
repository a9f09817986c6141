#!/usr/bin/env bash
# Times the `sbatch` in PATH, which may be Slurm's (with-slurm.sh) or ours, on an idle cluster.
#
# usage: bench.sh submit [JOBS]    empty jobs, submitted one after another
#        bench.sh list             200 calls of squeue and of sacct for one job
#        bench.sh store [JOBS]     copies an ended job of the default local cluster so many times
set -euo pipefail
since() { awk -v start="$1" -v end="$EPOCHREALTIME" 'BEGIN { printf "%.2f s", end - start }'; }
empty() { sbatch --parsable --output /dev/null --wrap true "$@"; }

case ${1:-} in
  submit)
    start=$EPOCHREALTIME
    for _ in $(seq "${2:-1000}"); do empty >/dev/null; done
    echo -n "submitted in $(since "$start"), "
    while [ -n "$(squeue -h -o %i)" ]; do sleep 0.2; done
    echo "finished in $(since "$start")"
    ;;
  list)
    id=$(empty --hold)
    for command in squeue sacct; do
      start=$EPOCHREALTIME
      for _ in $(seq 200); do $command -j "$id" >/dev/null; done
      echo "$command $(since "$start")"
    done
    scancel "$id"
    ;;
  store)
    id=$(empty --wait)
    for table in job step task attempt; do
      echo "storing rows of sched.$table" >&2
      columns=$(dbos sql --csv -c "TABLE sched.$table LIMIT 1" | sed -n 1p | tr -d '\r')
      for first in $(seq 1 5000 "${2:-1000000}"); do
        echo "INSERT INTO sched.$table SELECT ${columns/job_id/100000000 + n}
              FROM sched.$table, generate_series($first, $first + 4999) n WHERE pool = 0 AND job_id = $id;"
      done | dbos sql >/dev/null
    done
    ;;
  *) sed -n 's/^# \{0,1\}//; 4,6p' "$0" >&2; exit 2 ;;
esac
