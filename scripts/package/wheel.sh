#!/usr/bin/env bash
# Builds the wheel of services/python, and prints its path. PYTHON must have pip and flit_core.
#
# usage: wheel.sh PYTHON OUT_DIR
set -euo pipefail
usage='usage: wheel.sh PYTHON OUT_DIR'
python=${1:?$usage} out=${2:?$usage}
package=$(realpath "$(dirname "$0")/../../services/python")

rm -f "$out"/dbos_cluster-*.whl
"$python" -m pip wheel --quiet --disable-pip-version-check --no-deps --no-build-isolation \
  --wheel-dir "$out" "$package"
realpath "$out"/dbos_cluster-*.whl
