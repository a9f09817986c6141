#!/usr/bin/env bash
# Starts one process of Spark's standalone mode, for submit_spark.py. tether.py sets NODE_ADDRESS
# and TMPDIR, and submit_spark.py sets SPARK_RUN_SECRET.
#
# usage: spark_node.sh master PORT | executor MASTER_URL MEMORY | driver SUBMIT_ARGUMENT...
set -euo pipefail
role=$1
shift

# Without these, the web interfaces would listen on every address.
export SPARK_LOCAL_IP=$NODE_ADDRESS SPARK_LOCAL_HOSTNAME=$NODE_ADDRESS
export SPARK_LOCAL_DIRS=$TMPDIR

# Every process demands the run's secret, and the web interfaces a token that is signed with it. The
# settings are in a private file, because other users can read a command line.
settings=$TMPDIR/spark.conf
defaults=${SPARK_CONF_DIR:-$SPARK_HOME/conf}/spark-defaults.conf
{
  [ ! -e "$defaults" ] || cat "$defaults"
  printf '\n%s %s\n' \
    spark.authenticate true \
    spark.authenticate.secret "$SPARK_RUN_SECRET" \
    spark.ui.filters org.apache.spark.ui.JWSFilter \
    spark.org.apache.spark.ui.JWSFilter.param.secretKey "$SPARK_RUN_SECRET"
} >"$settings"

case $role in
  master)
    # The REST server has a fixed port, and runs any program that it is sent.
    export SPARK_MASTER_OPTS="-Dspark.master.rest.enabled=false ${SPARK_MASTER_OPTS:-}"
    exec "$SPARK_HOME/bin/spark-class" org.apache.spark.deploy.master.Master \
      --host "$NODE_ADDRESS" --port "$1" --webui-port 0 --properties-file "$settings"
    ;;
  executor)
    # Spark's worker starts the executor as its child, so both belong to this task.
    exec "$SPARK_HOME/bin/spark-class" org.apache.spark.deploy.worker.Worker \
      --host "$NODE_ADDRESS" --webui-port 0 --work-dir "$TMPDIR/work" \
      --cores "$DBOS_CPUS" --memory "$2" --properties-file "$settings" "$1"
    ;;
  driver)
    # Java ignores TMPDIR. Spark splits this variable into words, with backslashes as escapes.
    escaped=${TMPDIR//\\/\\\\}
    escaped=${escaped//\"/\\\"}
    export SPARK_SUBMIT_OPTS="\"-Djava.io.tmpdir=$escaped\" ${SPARK_SUBMIT_OPTS:-}"
    exec "$SPARK_HOME/bin/spark-submit" --properties-file "$settings" "$@"
    ;;
  *)
    echo "spark_node.sh: unknown role $role" >&2
    exit 2
    ;;
esac
