#!/usr/bin/env bash
# Installs the pinned DuckDB of `dbos bench analytics`, with its TPC-H extension, into a Python
# virtual environment. Use it with DBOS_DUCKDB=FOLDER/bin/python. It does nothing if that is up to date.
#
# usage: duckdb.sh FOLDER
set -euo pipefail
folder=${1:?usage: duckdb.sh FOLDER}
requirements=$(dirname "$0")/../../bench/duckdb/requirements.txt

"$(dirname "$0")/venv.sh" "$folder"
# The stamp is written last, so an interrupted installation is repeated.
! cmp -s "$requirements" "$folder/installed" || exit 0
echo "duckdb: installing into $folder" >&2
"$folder/bin/python" -m pip install --quiet --disable-pip-version-check -r "$requirements"
cp "$requirements" "$folder/installed"
