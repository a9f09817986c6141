#!/usr/bin/env bash
# Writes the archive of a cluster that was killed amid transfers, with protocol 13 still active, for
# services/dbos/tests/upgrade/protocol_13.rs. Run it with the binary of 26a52e5f. Node 3 never
# starts, which keeps that release from its switch.
#
# The moment of the kill decides which commits are unresolved. Repeat the script if the test finds
# too few kinds of them.
#
# usage: switch-fixture.sh BINARY ARCHIVE.tar.gz
set -euo pipefail
binary=$(realpath "${1:?usage: switch-fixture.sh BINARY ARCHIVE.tar.gz}")
archive=$(realpath "${2:?usage: switch-fixture.sh BINARY ARCHIVE.tar.gz}")
# As in upgrade-fixture.sh.
home=/tmp/dbos-upgrade-fixture
port=27440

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
sql() { psql -XAtq -v ON_ERROR_STOP=1 "postgres://dbos@127.0.0.1:$port/dbos" "$@"; }
nodes=()
trap 'kill -9 "${nodes[@]}" 2>/dev/null || true; dbos down >/dev/null 2>&1 || true; rm -rf "$home"' EXIT
install -D "$binary" "$home/bin/dbos"
[ ! -e "$binary-server" ] || install "$binary-server" "$home/bin"
cd "$home"

start_two_nodes() {
  nodes=()
  for node in 1 2; do
    "$home/bin/dbos" node --config "$home/dbos/default/node-$node/config.toml" &
    nodes+=($!)
  done
  until sql -c 'SELECT count(*) FROM dbos.versions' >/dev/null 2>&1; do sleep 0.1; done
}

# Only the settings of this cluster stay.
dbos cluster up --nodes 3 --partitions 4 --port "$port"
dbos cluster down
rm -r dbos/default/node-*/data
touch dbos/default/node-3/.dbos-new
sed -i 's/^\(# \)\?history_window_s = .*/history_window_s = 315360000/' dbos/default/node-*/config.toml

start_two_nodes
sql <<'SQL'
CREATE TABLE account (id int4 PRIMARY KEY, balance int4 NOT NULL, terms text);
CREATE TABLE transfer (id int4 PRIMARY KEY, source int4, target int4);
INSERT INTO account SELECT g, 100, repeat('x', 2000) FROM generate_series(1, 64) g;
CREATE FUNCTION pay(number int4, payer int4, payee int4) RETURNS int4 LANGUAGE sql AS $$
    UPDATE account SET balance = balance - 1 WHERE id = payer;
    UPDATE account SET balance = balance + 1 WHERE id = payee;
    INSERT INTO transfer VALUES (number, payer, payee) RETURNING id
$$;
SQL
sql -c 'SELECT clock_timestamp()' >before-transfers
sql -c 'SELECT pay(1, 1, 2)' >acknowledged

# A clean stop flushes all of the above to state files. What follows is only in the Raft log.
kill "${nodes[@]}"
wait
start_two_nodes
for payer in $(seq 1 2 31); do
  for number in $(seq "${payer}001" "${payer}999"); do
    echo "SELECT pay($number, $payer, $((payer + 1)));"
  done | sql >>acknowledged 2>/dev/null &
done
until [ "$(wc -l <acknowledged)" -gt 100 ]; do sleep 0.01; done
kill -9 "${nodes[@]}"
wait

find dbos \( -name 'LOG' -o -name 'LOG.old.*' -o -name '*.log' -path '*/logs/*' -o -name pid \) -delete
find dbos -type f -size +1M -exec fallocate --dig-holes {} \;
tar --sparse --sort=name --owner=0 --group=0 --numeric-owner -cf - dbos acknowledged before-transfers |
  gzip -9n >"$archive"
