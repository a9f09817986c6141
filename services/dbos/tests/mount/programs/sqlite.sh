#!/usr/bin/env bash
# Two processes write one SQLite database at once, each through its own mount. The database uses
# a rollback journal: WAL mode needs shared memory, which two mounts do not have.
#
# usage: sqlite.sh DIR SAME_DIR LOCAL_DIR
set -euxo pipefail
a=$1 b=$2 local=$3
transactions=200

sqlite3 -bail "$a/db" 'CREATE TABLE counter (n); INSERT INTO counter VALUES (0);
  CREATE TABLE log (n INTEGER PRIMARY KEY, payload); CREATE INDEX by_payload ON log (payload)'
{
  echo '.timeout 600000'
  seq $transactions | sed 's/.*/BEGIN IMMEDIATE; UPDATE counter SET n = n + 1;\
    INSERT INTO log SELECT n, randomblob(8000) FROM counter; COMMIT;/'
} >"$local/writer.sql"

sqlite3 -bail "$a/db" <"$local/writer.sql" &
first=$!
status=0
sqlite3 -bail "$b/db" <"$local/writer.sql" || status=$?
wait $first
[ $status = 0 ]

total=$((2 * transactions))
verify() {
  [ "$(sqlite3 "$1" 'PRAGMA integrity_check')" = ok ]
  [ "$(sqlite3 "$1" 'SELECT (SELECT n FROM counter), count(*), max(n) FROM log')" = "$total|$total|$total" ]
}
verify "$a/db"
verify "$b/db"
sqlite3 -bail "$a/db" VACUUM
verify "$b/db"
