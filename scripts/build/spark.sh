#!/usr/bin/env bash
# Installs the pinned Spark, pgjdbc and Ray of scheduler/examples into a Python virtual environment.
# It does nothing if that is up to date.
#
# usage: spark.sh FOLDER
set -euo pipefail
folder=$(realpath -m "${1:?usage: spark.sh FOLDER}")
requirements=$(dirname "$0")/../../scheduler/examples/requirements.txt
driver=org.postgresql:postgresql:42.7.15

"$(dirname "$0")/venv.sh" "$folder"
# The stamp is written last, so an interrupted installation is repeated.
pins="$driver $(cksum <"$requirements")"
[ "$(cat "$folder/installed" 2>/dev/null)" != "$pins" ] || exit 0
"$(dirname "$0")/needs.sh" mvn

echo "spark: installing into $folder" >&2
"$folder/bin/python" -m pip install --quiet --disable-pip-version-check -r "$requirements"
jars=$("$folder/bin/python" -c 'import pyspark; print(pyspark.__path__[0])')/jars
rm -f "$jars"/postgresql-*.jar
mvn --batch-mode --quiet --strict-checksums org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy \
  -Dartifact="$driver" -DoutputDirectory="$jars"
echo "$pins" >"$folder/installed"
