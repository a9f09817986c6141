#!/usr/bin/env bash
# Writes the archive of a small cluster for the upgrade test (services/dbos/tests/upgrade).
# Run it with the binary of the last release. The archive holds the cluster's folder, a
# backup of it, and `expected/` with every table as that binary printed it.
#
# usage: upgrade-fixture.sh BINARY ARCHIVE.tar.gz
set -euo pipefail
binary=$(realpath "${1:?usage: upgrade-fixture.sh BINARY ARCHIVE.tar.gz}")
archive=$(realpath "${2:?usage: upgrade-fixture.sh BINARY ARCHIVE.tar.gz}")
schema=$(realpath "$(dirname "$0")/../../services/dbos/tests/upgrade/fixture.sql")
definitions=$(dirname "$schema")/definitions.sql
# The test replaces this folder and the ports from this one on in the cluster's settings.
home=/tmp/dbos-upgrade-fixture
port=27440

# Workers store their host name, and jobs their environment. Neither may be this machine's.
if [ "${XDG_DATA_HOME:-}" != "$home" ]; then
  namespaces=(--uts --net)
  [ "$(id -u)" = 0 ] || namespaces+=(--map-root-user)
  exec env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME="$home" XDG_DATA_HOME="$home" \
    unshare "${namespaces[@]}" "$0" "$binary" "$archive"
fi
hostname fixture
ip link set lo up
mkdir "$home"
dbos() { "$home/bin/dbos" "$@"; }
as_ann() { dbos "$1" "$2" --target "postgres://ann@127.0.0.1:$port/dbos" "${@:3}"; }
two_blocks() { printf '0123456789\n%.0s' {1..9000}; }
trap 'dbos down >/dev/null 2>&1 || true; rm -rf "$home"' EXIT
install -D "$binary" "$home/bin/dbos"
[ ! -e "$binary-server" ] || install "$binary-server" "$home/bin"
cd "$home"

# The test runs at any later time, so nothing may expire.
dbos cluster up --nodes 1 --partitions 2 --port "$port"
dbos cluster down
sed -i 's/^\(# \)\?provenance_retention_s = .*/provenance_retention_s = 315360000/' \
  dbos/default/node-1/config.toml
dbos up --no-dashboard
dbos install --access-rules
dbos sql -c "UPDATE sched.pool SET keep = '10 years'"
dbos sql -f "$schema"
dbos sql -c "CREATE TABLE draft (k int4 PRIMARY KEY)"
dbos sql -c "CREATE DATABASE zoned"
dbos sql -c "ALTER DATABASE zoned SET TimeZone = 'Asia/Tokyo'"
dbos sql --target "postgres://dbos@127.0.0.1:$port/zoned" -f "$definitions"

dbos task submit --wait 60s -- true
anywhere=(--no-env --cwd /)
dbos run "${anywhere[@]}" --job-name finished -- echo "old output"
dbos service create web "${anywhere[@]}" --wait -- sleep 100000

dbos fs mkdir /docs
two_blocks | dbos fs put - /docs/digits
two_blocks | dbos fs put --parallel - /docs/parallel
as_ann fs install
echo shared | as_ann fs put - /shared
as_ann fs share bob

dbos msg send --to 1,2 --from 7 first
as_ann queue create work
as_ann queue share work bob --receive
as_ann queue send work poison
receipt=$(as_ann queue receive work | cut -f1)
as_ann queue reject work "$receipt" --dead --reason bad
as_ann queue send work waiting
dbos topic create news --retention 10years --max-messages 3
dbos topic subscribe news --group readers --limit 0
printf '%s\n' one two three | dbos topic publish news --lines
dbos topic subscribe news --group readers --limit 1

dbos provenance alert add spent --query \
  "SELECT at, user_name AS subject, 1 AS amount FROM events WHERE table_name = 'shop.customer'"
dbos governance mark shop.customer --subject id --personal mail
dbos governance purpose marketing
dbos governance opt-out 7 marketing
dbos forget 9 --yes
dbos snapshot create kept
dbos branch create sketch --expires 90d
dbos sql --target "postgres://dbos@127.0.0.1:$port/dbos@sketch" -c "INSERT INTO draft VALUES (1)"

# A clean stop flushes all of the above to state files. What follows is only in the Raft log.
dbos down
dbos cluster up
dbos sql -c "DELETE FROM item WHERE k > 35"
dbos sql -c "UPDATE item SET flag = false WHERE k % 5 = 0"
dbos msg send --to 1 --from 8 second
echo late | dbos fs put - /docs/late
dbos task submit -- 'exit 3'
first=$(dbos job submit "${anywhere[@]}" --job-name queued --array 1-2 -- echo queued)
dbos job submit "${anywhere[@]}" --job-name dependent --after "$first" -- echo dependent
dbos cron add tick '* * * * *' "${anywhere[@]}" --job-name tick -- true

mkdir expected
tables="SELECT schemaname || '.' || tablename FROM pg_tables
        WHERE schemaname NOT IN ('pg_catalog', 'information_schema', 'dbos')"
for table in $(dbos sql --csv -c "$tables" | tail -n +2); do
  dbos sql --json -c "SELECT * FROM $table" >"expected/$table.json"
done
# The command stores the backup, but may fail because that lacks the branch.
dbos backup create backup --pace 100 || dbos backup verify backup
dbos cluster kill 1

# Logs name the machine, and no node reads them. Preallocated log files become sparse.
find dbos \( -name 'LOG' -o -name 'LOG.old.*' -o -name '*.log' -path '*/logs/*' -o -name pid \) -delete
find dbos -type f -size +1M -exec fallocate --dig-holes {} \;
tar --sparse --sort=name --owner=0 --group=0 --numeric-owner -cf - dbos backup expected |
  gzip -9n >"$archive"
