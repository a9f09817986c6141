#!/usr/bin/env bash
# Starts one process of Spark's standalone mode, for submit_spark.py. tether.py sets NODE_ADDRESS
# and TMPDIR.
#
# usage: spark_node.sh master PORT | executor MASTER_URL MEMORY | driver SUBMIT_ARGUMENT...
set -euo pipefail
role=$1
shift

# Without these, the web interfaces would listen on every address.
export SPARK_LOCAL_IP=$NODE_ADDRESS SPARK_LOCAL_HOSTNAME=$NODE_ADDRESS
export SPARK_LOCAL_DIRS=$TMPDIR

case $role in
  master)
    # The REST server has a fixed port, and runs any program that it is sent.
    export SPARK_MASTER_OPTS="-Dspark.master.rest.enabled=false ${SPARK_MASTER_OPTS:-}"
    exec "$SPARK_HOME/bin/spark-class" org.apache.spark.deploy.master.Master \
      --host "$NODE_ADDRESS" --port "$1" --webui-port 0
    ;;
  executor)
    # Spark's worker starts the executor as its child, so both belong to this task.
    exec "$SPARK_HOME/bin/spark-class" org.apache.spark.deploy.worker.Worker \
      --host "$NODE_ADDRESS" --webui-port 0 --work-dir "$TMPDIR/work" \
      --cores "$DBOS_CPUS" --memory "$2" "$1"
    ;;
  driver)
    # Java ignores TMPDIR. Spark splits this variable into words, with backslashes as escapes.
    escaped=${TMPDIR//\\/\\\\}
    escaped=${escaped//\"/\\\"}
    export SPARK_SUBMIT_OPTS="\"-Djava.io.tmpdir=$escaped\" ${SPARK_SUBMIT_OPTS:-}"
    exec "$SPARK_HOME/bin/spark-submit" "$@"
    ;;
  *)
    echo "spark_node.sh: unknown role $role" >&2
    exit 2
    ;;
esac
