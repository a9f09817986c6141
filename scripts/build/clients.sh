#!/usr/bin/env bash
# Installs pinned tools for the client suite (kernel-db/tests/clients) into FOLDER: a Python virtual
# environment; for the checks ESLint and tsc; for the long tests the Node.js packages and the source
# package with the tests of DBOS Transact. It does nothing if they are up to date.
# For the tests, services/python is installed as an editable package.
#
# usage: clients.sh check|test|long|dist FOLDER
set -Eeuo pipefail
usage='usage: clients.sh check|test|long|dist FOLDER'
goal=${1:?$usage} folder=${2:?$usage}
suite=$(cd "$(dirname "$0")/../../kernel-db/tests/clients" && pwd)
package=$(realpath "$suite/../../../services/python")
source=$suite/transact_suite/source.txt

case $goal in
  test) requirements=requirements.txt ;;
  check | long | dist) requirements=requirements-$goal.txt ;;
  *) echo "$usage" >&2; exit 2 ;;
esac

# Installs the packages that folder $1 pins into folder $2.
install_node_packages() {
  mkdir -p "$2"
  cp "$1"/package*.json "$2"
  npm ci --prefix "$(realpath "$2")" --loglevel error --no-audit --no-fund --ignore-scripts
}

# Its stamp has the path, because several checkouts may share FOLDER.
link_package() {
  [[ $goal == @(test|long) ]] || return 0
  local wanted
  wanted=$(cksum "$package/pyproject.toml")
  [ "$(cat "$folder/python/installed-package" 2>/dev/null)" != "$wanted" ] || return 0
  "$folder/python/bin/python" -m pip install --quiet --disable-pip-version-check --no-deps \
    --no-build-isolation --editable "$package"
  echo "$wanted" >"$folder/python/installed-package"
}

# The stamp is written last, so an interrupted installation is repeated.
pins=$(cat "$suite"/requirements*.txt "$suite"/{.,eslint}/package*.json "$source" | cksum)
stamp=$folder/python/installed-$goal
"$(dirname "$0")/venv.sh" "$folder/python"
[ "$(cat "$stamp" 2>/dev/null)" != "$pins" ] || { link_package; exit 0; }

echo "clients: installing $requirements" >&2
trap 'echo "clients: cannot install $requirements: pip and npm need the network" >&2' ERR
"$folder/python/bin/python" -m pip install --quiet --disable-pip-version-check -r "$suite/$requirements"
case $goal in
  check) install_node_packages "$suite/eslint" "$folder/eslint" ;;
  long)
    install_node_packages "$suite" "$folder/node"
    "$folder/python/bin/python" -m pip download --quiet --disable-pip-version-check --no-deps \
      --no-binary dbos --no-build-isolation --require-hashes -r "$source" --dest "$folder/sources"
    ;;
esac
link_package
echo "$pins" >"$stamp"
