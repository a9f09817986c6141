# Runs in new user, network and PID namespaces, with no route to any other network.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin
unset DBOS_FIRST_PORT

# eventually COMMAND...: repeats the command until it succeeds, for up to two minutes.
eventually() {
  local deadline=$((SECONDS + 120))
  until "$@"; do
    [ $SECONDS -lt $deadline ] || { echo "timed out: $*" >&2; exit 1; }
    sleep 0.2
  done
}
has_own_network() { [ "$(readlink "/proc/$1/ns/net")" != "$(readlink /proc/self/ns/net)" ]; }
inside() { nsenter --net --target "${holder[$1]}" "${@:2}"; }
on() { inside "$1" env XDG_DATA_HOME="$PWD/machine-$1" "$DBOS" "${@:2}"; }
has_rows() { [ "$(on "$1" sql --csv -c 'SELECT count(*) FROM t' | tail -1)" = "$2" ]; }

ip link add switch type bridge
ip link set switch up
for n in 1 2 3; do
  unshare --net sleep infinity >/dev/null 2>&1 &
  holder[n]=$!
  eventually has_own_network $!
  ip link add "cable$n" type veth peer name eth0 netns $!
  ip link set "cable$n" master switch up
  inside $n ip address add "10.0.0.$n/24" dev eth0
  inside $n ip link set eth0 up
  inside $n ip link set lo up
done

token=$(on 1 cluster init --listen 10.0.0.1 | tail -1)
on 2 cluster join 10.0.0.1 <<<"$token"
on 3 cluster join 10.0.0.2 <<<"$token"
for n in 1 2 3; do on $n up --no-dashboard >/dev/null; done
[ "$(on 2 run -- echo hello)" = hello ]
on 3 sql -c 'CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 100)'

ip link set cable1 down
eventually on 2 sql -c 'INSERT INTO t SELECT n FROM generate_series(1, 200) n WHERE n NOT IN (SELECT k FROM t)'
ip link set cable1 up
eventually has_rows 1 200

for n in 1 2 3; do on $n down; done
for n in 3 1 2; do on $n cluster up; done
eventually has_rows 3 200
echo passed
