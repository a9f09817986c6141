#!/usr/bin/env bash
# Writes the archive of a small cluster for the upgrade test (services/dbos/tests/upgrade).
# Run it with the binary of a release. The archive holds the cluster's folder, and `expected/`
# with every table as that binary printed it.
#
# usage: upgrade-fixture.sh BINARY ARCHIVE.tar.gz
set -euo pipefail
binary=$(realpath "${1:?usage: upgrade-fixture.sh BINARY ARCHIVE.tar.gz}")
archive=$(realpath "${2:?usage: upgrade-fixture.sh BINARY ARCHIVE.tar.gz}")
# The test replaces this folder and these ports in the cluster's settings.
export XDG_DATA_HOME=/tmp/dbos-upgrade-fixture
port=27440
dbos() { "$binary" "$@"; }
two_blocks() { printf '0123456789\n%.0s' {1..9000}; }

mkdir "$XDG_DATA_HOME"
trap 'dbos cluster down >/dev/null 2>&1 || true; rm -rf "$XDG_DATA_HOME"' EXIT
cd "$XDG_DATA_HOME"
dbos cluster up --nodes 3 --partitions 2 --port "$port"
for service in task msg fs; do dbos "$service" install; done

dbos sql <<'SQL'
CREATE TABLE item (
    k int4 PRIMARY KEY, id serial, small int2, big int8, ratio float8, flag bool DEFAULT true,
    name text NOT NULL UNIQUE, code varchar(8) CHECK (code <> ''), data bytea, at timestamptz, u uuid
);
CREATE INDEX item_by_big ON item (k, big);
CREATE TABLE note (body text);
CREATE FUNCTION rename_item(in_k int4, in_name text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE old text;
BEGIN
    SELECT name INTO old FROM item WHERE k = in_k;
    UPDATE item SET name = in_name WHERE k = in_k;
    RETURN old;
END $$;
SQL
dbos sql -c "INSERT INTO item (k, small, big, ratio, name, code, data, at, u)
    SELECT g, -g, g * 10000000000, g / 4.0, 'item ' || g, NULLIF('c' || g % 3, 'c0'), '\x00ff',
           '2024-02-29 12:00:00.5+00', '00112233-4455-6677-8899-aabbccddeeff'
    FROM generate_series(1, 40) g"
dbos sql -c "INSERT INTO note VALUES ('grüße'), (NULL), ('grüße')"
"$binary" worker &
worker=$!
dbos task submit --wait 30s -- true
kill "$worker"
wait "$worker"
dbos fs mkdir /docs
two_blocks | dbos fs put - /docs/digits
two_blocks | dbos fs put --parallel - /docs/parallel
dbos msg send --to 1,2 --from 7 first

# A clean stop flushes all of the above to state files. What follows is only in the Raft log.
dbos cluster down
dbos cluster up
dbos sql -c "DELETE FROM item WHERE k > 35"
dbos sql -c "UPDATE item SET flag = false WHERE k % 5 = 0"
dbos msg send --to 1 --from 8 second
echo late | dbos fs put - /docs/late
dbos task submit -- 'exit 3'

mkdir expected
for table in item note worker task mailbox message fs_user directory localized_file parallel_file; do
  dbos sql --json -c "SELECT * FROM $table" >"expected/$table.json"
done
for node in 1 2 3; do dbos cluster kill "$node"; done

# Logs name the machine, and no node reads them. Preallocated log files become sparse.
find dbos \( -name 'LOG' -o -name 'LOG.old.*' -o -name '*.log' -path '*/logs/*' -o -name pid \) -delete
find dbos -type f -size +1M -exec fallocate --dig-holes {} \;
tar --sparse --sort=name --owner=0 --group=0 --numeric-owner -czf "$archive" dbos expected
