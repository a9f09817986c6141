#!/usr/bin/env bash
# Makes FOLDER a Python virtual environment, unless it is a working one of that version. Any other
# environment there is emptied, so callers keep their stamps inside it.
# The default version is that of .python-version: the newest for which DuckDB's TPC-H extension and
# Ray have builds.
#
# usage: venv.sh FOLDER [VERSION]
set -euo pipefail
folder=${1:?usage: venv.sh FOLDER [VERSION]}
version=${2:-$(<"$(dirname "$0")/../../.python-version")}

have=$("$folder/bin/python" -c 'import pip, sysconfig; print(sysconfig.get_python_version())' 2>/dev/null) || true
[ "$have" != "$version" ] || exit 0
if ! "python$version" -c 'import ensurepip' 2>/dev/null; then
  echo "setup: missing: python$version. Install Python $version with its venv module, and put it in PATH." >&2
  exit 1
fi
# FOLDER is the user's argument, so only an environment is emptied.
clear=()
[ ! -e "$folder/pyvenv.cfg" ] || clear=(--clear)
"python$version" -m venv "${clear[@]}" "$folder"
