#!/usr/bin/env bash
# Builds the programs that use DBOS Transact for Go, Java and TypeScript into FOLDER/LANGUAGE: the
# examples, the applications of check_commands.py, and the Go library's benchmark and own tests. The
# default is all three languages.
#
# usage: transact.sh FOLDER [go|java|typescript...]
set -euo pipefail
usage='usage: transact.sh FOLDER [go|java|typescript...]'
folder=$(realpath -m "${1:?$usage}")
shift
workflows=$(cd "$(dirname "$0")/../../services/workflows" && pwd)
needs=$(realpath "$(dirname "$0")/needs.sh")
rate=$workflows/../../bench/transact/rate.go

# Each function runs in the example's folder, and builds into $1.
build_go() {
  "$needs" go
  go build -buildvcs=false -o "$1/checkout" .
  go build -o "$1/app" "$workflows/tests/app.go"
  go build -o "$1/rate" "$rate"
  # `make check` must not need Go, so the lints run here.
  go vet .
  go vet "$workflows/tests/app.go"
  go vet "$rate"
  [ -z "$(gofmt -l "$workflows" "$rate")" ] || { gofmt -d "$workflows" "$rate" >&2; exit 1; }
  # The library's own go.sum pins what its tests import.
  cd "$(go list -m -f '{{.Dir}}' github.com/dbos-inc/dbos-transact-golang)"
  go test -c -vet=off -o "$1/" ./dbos/...
}

build_java() {
  "$needs" javac mvn
  mvn --batch-mode --quiet --strict-checksums dependency:copy-dependencies -DoutputDirectory="$1/lib"
  javac -Xlint:all,-classfile,-path -Werror -cp "$1/lib/*" -d "$1" Checkout.java "$workflows/tests/App.java"
}

build_typescript() {
  "$needs" node npm
  cp checkout.ts tsconfig.json package*.json "$1"
  npm ci --prefix "$1" --loglevel error --no-audit --no-fund --ignore-scripts
  "$1/node_modules/.bin/tsc" --project "$1"
}

[ $# -gt 0 ] || set -- go java typescript
for language; do
  [[ $language == @(go|java|typescript) ]] || { echo "$usage" >&2; exit 2; }
  echo "transact: building for $language" >&2
  rm -rf "${folder:?}/$language"
  mkdir -p "$folder/$language"
  (cd "$workflows/examples/$language" && "build_$language" "$folder/$language")
done
