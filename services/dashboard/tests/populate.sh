#!/usr/bin/env bash
# Fills a new cluster with one object of each kind. TEXT goes into every field that accepts it.
#
# usage: populate.sh DBOS PYTHON TEXT
set -euo pipefail
program=$1 python=$2 text=$3
dbos() { command "$program" "$@"; }
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
json=$("$python" -c 'import json, sys; print(json.dumps(sys.argv[1]))' "$text")
url=$(dbos cluster status --json | "$python" -c 'import json, sys; print(json.load(sys.stdin)["nodes"][0]["url"])')
"$python" -B "$here/application.py" "${url%/*}/shop" "$text" &
application=$!

# Job 1 succeeds, job 2 is a graph that fails, and job 3 waits for a worker that does not exist.
USER=$text dbos run --job-name "$text" -- sh -c 'echo "$0"; echo "$0" >&2' "$text"
cat >graph.json <<END
{"name": "report", "tasks": [
  {"name": "fetch", "command": ["echo", "fetched"]},
  {"name": $json, "command": ["echo", $json], "after": ["fetch"]},
  {"name": "check", "command": ["sh", "-c", "echo broken; exit 3"], "after": ["fetch"]},
  {"name": "publish", "command": ["true"], "after": [$json, "check"]}]}
END
dbos job submit --file graph.json
dbos job submit --job-name "$text" --array 1-60 --constraint absent -- true
dbos job wait 2 || true
dbos service create web --replicas 1 --wait -- sh -c 'echo "$0"; exec sleep 1000' "$text"
dbos cron add nightly '30 2 1 1 *' -- echo "$text"

for directory in /docs/deep /docs-old "/$text"; do dbos fs mkdir -p "$directory"; done
echo "$text" | dbos fs put - "/$text/$text"
printf 'abc' | dbos fs put - /docs/a.txt
printf '\0\1\2\3\4' | dbos fs put --parallel - /docs/deep/b.bin
printf 'outside' | dbos fs put - /docs-old/c.txt
dbos fs install --user "$text"
printf 'x' | dbos fs put --user "$text" - /x

dbos queue create orders
dbos queue send orders --key "$text" "$text"
dbos queue send orders "$text"
receipt=$(dbos queue receive orders --json | "$python" -c 'import json, sys; print(json.load(sys.stdin)["receipt"])')
dbos queue reject orders "$receipt" --dead --reason "$text"
dbos topic subscribe news --group reader --limit 0
dbos topic publish news --key "$text" "$text"
dbos sql -c "CREATE TABLE \"${text//\"/\"\"}\" (\"${text//\"/\"\"}\" text PRIMARY KEY)"
dbos sql -c 'CREATE TABLE observed (id int)'
dbos branch create trial
dbos branch create rehearsal
dbos sql --branch rehearsal -c 'CREATE TABLE fresh (id int)'
for side in '' --branch=rehearsal; do
    dbos sql $side -c "INSERT INTO \"${text//\"/\"\"}\" VALUES (\$q\$$text\$q\$)"
done
dbos sql --branch rehearsal -c 'TABLE observed'
dbos sql -c "INSERT INTO observed VALUES (1); SELECT dbos_guard_branch('rehearsal', false)"
dbos sql --branch trial -c "INSERT INTO \"${text//\"/\"\"}\" VALUES ('new')"
echo "$text" | dbos fs put --branch trial --force - /docs/a.txt
dbos queue send --branch trial orders "$text"
dbos sql -c "CREATE ROLE capped CONNECTION LIMIT 5; SELECT sched.set_quota(0, 'capped', 'cpus', 2)"
# The application's migrations would restart the backup.
wait $application
dbos backup create backups --pace 100 --max-age 1d --without-branches
