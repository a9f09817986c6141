#!/bin/sh
# Runs in the guest of systemd.sh. systemd.rs checks the lines that start with `result:`.
trap 'poweroff -f' EXIT
cd /tmp || exit
unit=/sys/fs/cgroup/system.slice/dbos.service

as_dbos() { su dbos -c "DBOS_LOG_PREFILL_BYTES=0 dbos $*"; }
value() { as_dbos "sql --csv -c \"$1\"" | tail -n 1; }
cause() {
  as_dbos "run $*" >&2
  value 'SELECT cause FROM sched.attempt ORDER BY job_id DESC LIMIT 1'
}
group() { cut -d/ -f4 "/proc/$1/cgroup"; }
node() { cat "$unit/node/cgroup.procs"; }
service() { kill -0 "$(cat web)" && cat web; }
started() { value 'SELECT started_at FROM dbos.node_health'; }
same() { if [ "$1" = "$2" ]; then echo yes; else echo no; fi; }
retry() {
  for _ in $(seq 60); do
    "$@" && return
    sleep 1
  done
  tail -n 30 /var/lib/dbos/.local/share/dbos/default/logs/*
  exit 1
}

chown dbos /var/lib/dbos
as_dbos cluster up --nodes 1 --partitions 2 && as_dbos install && as_dbos down
systemctl start dbos
retry as_dbos "service create web -- sh -c 'echo \$\$ >/tmp/web; exec sleep 100000'"
retry service
web=$(service)
first=$(started)
main=$(systemctl show --value -p MainPID dbos)
worker=$(cat /var/lib/dbos/.local/share/dbos/default/worker.pid)
echo "result: groups $(group "$main") $(group "$(node)") $(group "$worker") $(group "$web")"
echo "result: scores $(cat "/proc/$(node)/oom_score_adj") $(cat "/proc/$web/oom_score_adj")"

fill='dd if=/dev/zero of=/dev/null count=1'
echo "result: beyond the machine $(cause "-- $fill bs=1050M")"
echo "result: beyond the limit $(cause "--memory 16M -- $fill bs=64M")"
as_dbos "run --memory 16M -- sh -c 'mkdir /sys/fs/cgroup\$(cut -d: -f3 /proc/self/cgroup)/inner'"
echo "result: after a nested group $(cause "-- $fill bs=64M")"
echo "result: sandbox $(as_dbos "run --sandbox -- sh -c 'ls /var/lib/dbos || echo \$DBOS_SANDBOX'")"
echo "result: sandbox beyond the limit $(cause "--sandbox --memory 16M -- $fill bs=64M")"
as_dbos "run --sandbox --time-limit 20s -- sh -c 'f() { f | f & sleep 99; }; f 2>/dev/null'" ||
  echo "result: fork bomb failed"
echo "result: same node $(same "$first" "$(started)")"

systemctl reload dbos
# This is longer than a worker's lease.
sleep 15
retry as_dbos run -- true
echo "result: same node after the reload $(same "$first" "$(started)")"
echo "result: same service $(same "$web" "$(service)")"
echo "result: restarts of the unit $(systemctl show --value -p NRestarts dbos)"
systemctl stop dbos
echo "result: stop $(systemctl show --value -p Result dbos)"
