#!/usr/bin/env bash
# Starts one process of a Ray cluster, for submit_ray.py. tether.py sets NODE_ADDRESS and TMPDIR.
#
# usage: ray_node.sh PYTHON HEAD_HOST HEAD_PORT master | executor MEMORY_BYTES | driver FILE ARGUMENT...
set -euo pipefail
python=$1
head_host=$2
head_port=$3
role=$4
shift 4

export RAY_ADDRESS=$head_host:$head_port RAY_USAGE_STATS_ENABLED=0

# No port is fixed, so several nodes can share a machine.
start=("$python" -m ray.scripts.scripts start --block --node-ip-address "$NODE_ADDRESS"
  --temp-dir "$TMPDIR" --min-worker-port 0 --max-worker-port 0 --dashboard-agent-listen-port 0)

case $role in
  master)
    # Even without usage statistics, the head asks the clouds' metadata addresses where it runs,
    # unless its home has this file.
    export PYTHONUSERBASE=${PYTHONUSERBASE:-~/.local}
    export HOME=$TMPDIR
    echo '{}' >"$HOME/ray_bootstrap_config.yaml"
    exec "${start[@]}" --head --port "$head_port" --num-cpus 0 --num-gpus 0 \
      --object-store-memory $((512 << 20)) --include-dashboard false --no-monitor
    ;;
  executor)
    exec "${start[@]}" --address "$RAY_ADDRESS" --num-cpus "$DBOS_CPUS" --num-gpus 0 \
      --memory $(($1 / 2)) --object-store-memory $(($1 / 4))
    ;;
  driver)
    exec "$python" "$@"
    ;;
  *)
    echo "ray_node.sh: unknown role $role" >&2
    exit 2
    ;;
esac
