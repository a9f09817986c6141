#!/usr/bin/env bash
# Logs in to the dashboard of a secure cluster from a second network namespace. It must run as process 1 of
# new user, network and pid namespaces, whose end stops all that it starts.
#
# usage: remote_login.sh DBOS
set -euxo pipefail
dbos=$1
PATH=$PATH:/usr/sbin:/sbin
cd "$XDG_DATA_HOME"
unshare --net sleep 600 &
browser=$!
until [ "$(readlink /proc/$browser/ns/net)" != "$(readlink /proc/self/ns/net)" ]; do sleep 0.05; done
remote() { nsenter --target $browser --net "$@"; }
ip link set lo up
ip link add cable type veth peer name eth0 netns $browser
ip address add 192.0.2.1/24 dev cable
ip link set cable up
remote ip address add 192.0.2.2/24 dev eth0
remote ip link set eth0 up

"$dbos" cluster up --secure --nodes 1
"$dbos" sql -c "CREATE USER ann PASSWORD 'secret'"
"$dbos" dashboard --listen 192.0.2.1 --port 8443 --json >address &
until [ -s address ]; do
  kill -0 $!
  sleep 0.05
done

# usage: post SCHEME ROUTE BODY [TOKEN]
post() {
  remote curl --silent --show-error --noproxy '*' --cacert dbos/default/tls/ca.crt --connect-to localhost:8443:192.0.2.1:8443 \
    --header 'content-type: application/json' --header "authorization: Bearer ${4:-}" --data "$3" "$1://localhost:8443/api/$2"
}
credentials='{"role": "ann", "password": "secret"}'
who='{"sql": "SELECT session_user"}'
post https panels/cluster/role '{}' | grep 'token'
post http login "$credentials" | grep 'needs HTTPS'
token=$(post https login "$credentials" | cut -d '"' -f 4)
post https console "$who" "$token" | grep -F '[["ann"]]'
post http console "$who" "$token" | grep 'token'
