#!/usr/bin/env bash
# Installs pinned tools for the client suite (kernel-db/tests/clients) into FOLDER: a Python virtual
# environment, and for the long tests node-postgres. It does nothing if they are up to date.
#
# usage: clients.sh check|test|long FOLDER
set -euo pipefail
usage='usage: clients.sh check|test|long FOLDER'
goal=${1:?$usage} folder=${2:?$usage}
suite=$(cd "$(dirname "$0")/../kernel-db/tests/clients" && pwd)

case $goal in
  test) requirements=requirements.txt ;;
  check | long) requirements=requirements-$goal.txt ;;
  *) echo "$usage" >&2; exit 2 ;;
esac

# The stamp is written last, so an interrupted installation is repeated.
pins=$(cat "$suite"/requirements*.txt "$suite"/package*.json | cksum)
stamp=$folder/installed-$goal
if ! "$folder/python/bin/python" -m pip --version >/dev/null 2>&1; then
  rm -f "$folder"/installed-*
  python3 -m venv --clear "$folder/python"
fi
[ "$(cat "$stamp" 2>/dev/null)" != "$pins" ] || exit 0

echo "clients: installing $requirements" >&2
"$folder/python/bin/python" -m pip install --quiet --disable-pip-version-check -r "$suite/$requirements"
if [ "$goal" = long ]; then
  mkdir -p "$folder/node"
  cp "$suite"/package*.json "$folder/node"
  npm ci --prefix "$folder/node" --silent --no-audit --no-fund --ignore-scripts
fi
echo "$pins" >"$stamp"
