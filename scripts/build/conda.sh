#!/usr/bin/env bash
# Installs a package of conda-forge into FOLDER, unless it is there. Fails with the reason if that
# is not possible. Each caller has a slower way that does without the package.
#
# usage: conda.sh PACKAGE FOLDER
set -euo pipefail
usage='usage: conda.sh PACKAGE FOLDER'
package=${1:?$usage} folder=${2:?$usage}
name=${package%%[=<>]*}

# Another checkout may be installing it now. The stamp is written last.
mkdir -p "$(dirname "$folder")"
exec 9>"$folder.lock"
flock 9
[ ! -e "$folder/installed" ] || exit 0

# micromamba's installer defines a shell function, and names the program in MAMBA_EXE.
if ! micromamba=$(command -v micromamba || command -v "${MAMBA_EXE:-micromamba}"); then
  echo "$name: no prebuilt package, because micromamba is not installed" >&2
  exit 1
fi
echo "$name: installing conda-forge's build" >&2
rm -rf "$folder"
if ! "$micromamba" create --quiet --yes --prefix "$folder" --override-channels \
  --channel conda-forge "$package" >&2; then
  echo "$name: no prebuilt package, because micromamba could not install it" >&2
  exit 1
fi
touch "$folder/installed"
