#!/usr/bin/env bash
# Runs a command beside Debian's Slurm: the nodes n1 and n2 with 4 processors each, and accounting.
# All servers are in new network and pid namespaces, so they end with the command. It needs root.
#
# usage: with-slurm.sh PEERS COMMAND...    (PEERS is a folder from scripts/build/peers.sh)
set -euo pipefail
if [ $$ != 1 ]; then
  exec unshare --net --uts --pid --fork --kill-child --mount-proc bash "$0" "$@"
fi
peers=$1 state=$(mktemp -d)
shift
trap 'rm -rf "$state" || true' EXIT
ip link set lo up
# Slurm resolves no name on a machine that has only 127.0.0.1.
ip address add 10.0.0.1/32 dev lo
hostname localhost
libraries=$peers/usr/lib/$(uname -m)-linux-gnu
export PATH=$peers/usr/bin:$peers/usr/sbin:/usr/sbin:$PATH LD_LIBRARY_PATH=$libraries:$libraries/slurm-wlm
export SLURM_CONF=$state/slurm.conf
# The servers need their usual names, and slurmd starts slurmstepd by a fixed path.
mkdir "$state/sbin"
for name in slurmctld slurmd slurmstepd; do
  [ ! -e "$peers/usr/sbin/$name-wlm" ] || ln -s "$peers/usr/sbin/$name-wlm" "$state/sbin/$name"
done
mount -t overlay overlay -o "lowerdir=$state/sbin:$peers/usr/sbin:/usr/sbin" /usr/sbin

await() {
  while [ $SECONDS -lt 60 ]; do
    timeout 10 "$@" >/dev/null 2>&1 && return
    sleep 0.2
  done
  tail "$state"/*.log >&2
  exit 1
}
start() { "$@" >>"$state/$1.log" 2>&1 & }

common="AuthInfo=socket=$state/munge.socket
PluginDir=$libraries/slurm-wlm
SlurmUser=root"
cat >"$state/slurmdbd.conf" <<END
$common
DbdHost=localhost
PidFile=$state/slurmdbd.pid
StorageType=accounting_storage/mysql
StorageHost=127.0.0.1
StorageUser=root
END
cat >"$SLURM_CONF" <<END
$common
ClusterName=dbos
SlurmctldHost=localhost(127.0.0.1)
StateSaveLocation=$state/state
SlurmdSpoolDir=$state/spool-%n
SlurmctldPidFile=$state/slurmctld.pid
SlurmdPidFile=$state/slurmd-%n.pid
SlurmdParameters=config_overrides
ProctrackType=proctrack/linuxproc
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SchedulerParameters=batch_sched_delay=0,sched_interval=1,sched_min_interval=0
DependencyParameters=kill_invalid_depend
EnforcePartLimits=ALL
AccountingStorageType=accounting_storage/slurmdbd
AccountingStoragePass=$state/munge.socket
AccountingStoreFlags=job_comment
NodeName=n[1-2] NodeHostname=localhost NodeAddr=127.0.0.1 Port=[7001-7002] CPUs=4 RealMemory=4096
PartitionName=main Nodes=ALL Default=YES
END
head -c 1024 /dev/urandom >"$state/munge.key"
chmod 600 "$state/munge.key" "$state/slurmdbd.conf"
mkdir "$state"/{state,spool-n1,spool-n2,database}
start munged --foreground --force --key-file "$state/munge.key" --socket "$state/munge.socket" \
  --pid-file "$state/munge.pid" --seed-file "$state/munge.seed"
database=(--no-defaults --user=root --datadir="$state/database" --innodb-flush-log-at-trx-commit=0)
mariadb-install-db "${database[@]}" --force >"$state/install.log" 2>&1
start mariadbd "${database[@]}" --socket="$state/database.socket" --bind-address=127.0.0.1 --skip-grant-tables
await test -S "$state/database.socket"
start slurmdbd -D
await sacctmgr -i add cluster dbos
start slurmctld -D
start slurmd -D -N n1
start slurmd -D -N n2
await sh -c '[ "$(sinfo -h -t idle -o %D)" = 2 ]'
"$@"
