#!/usr/bin/env bash
# Fails with the name of what to install if a program is missing or too old.
#
# usage: needs.sh go|java|javac|mvn|node|npm...
set -euo pipefail

for program; do
  option=--version
  case $program in
    go) name=Go needed=1.27 option=version ;;
    java | javac) name=JDK needed=25 ;;
    mvn) name=Maven needed=3.10 ;;
    node) name=Node.js needed=26 ;;
    npm) name=npm needed=11 ;;
    *) echo 'usage: needs.sh go|java|javac|mvn|node|npm...' >&2; exit 2 ;;
  esac
  about=$("$program" "$option" 2>/dev/null) || about=
  have=
  [[ ! $about =~ [0-9]+(\.[0-9]+)+|[0-9]{2,} ]] || have=${BASH_REMATCH[0]}
  if ! printf '%s\n' "$needed" "$have" | sort --version-sort --check=quiet; then
    echo "setup: $program ${have:-is missing}${have:+ is too old}: install $name $needed or newer" >&2
    exit 1
  fi
done
