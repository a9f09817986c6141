#!/usr/bin/env bash
# Installs the applications of kernel-db/tests/clients/applications into FOLDER, each part once.
# A part is a Python application (pins/NAME.txt), `node`, `n8n`, `go`, `java`, `debian` or `gitea`.
# The default is all. Debian's packages are only unpacked, so no service starts.
# Gitea and n8n need micromamba.
#
# usage: applications.sh FOLDER [PART...]
set -euo pipefail
folder=$(realpath -m "${1:?usage: applications.sh FOLDER [PART...]}")
shift
scripts=$(dirname "$0")
pins=$(cd "$scripts/../../kernel-db/tests/clients/applications/pins" && pwd)
scenarios=$(dirname "$pins")/scenarios
uv=uv==0.14.1
gitea=gitea=1.25.5
# This release of n8n refuses to start on a newer Node.js.
n8n_node=nodejs=24
# Each program's own go.sum pins its dependencies.
goose=github.com/pressly/goose/v3/cmd/goose@v3.30.2
migrate=github.com/golang-migrate/migrate/v4/cmd/migrate@v4.20.1
miniflux=miniflux.app/v2@v2.3.6
# The system's release fixes their versions.
debian=(ruby-activerecord ruby-pg pdns-server pdns-backend-pgsql)

install_uv() {
  "$scripts/venv.sh" "$1"
  "$1/bin/pip" install --quiet --disable-pip-version-check "$uv"
}

# The first line of the pins names the version of Python.
# The environments share their files, as hard links into uv's cache.
install_python() {
  local list=$pins/${1##*/}.txt
  once uv install_uv "$uv"
  "$scripts/venv.sh" "$1" "$(sed -n '1s/^# Resolved for Python \([0-9.]*\) .*/\1/p' "$list")"
  "$folder/uv/bin/uv" pip sync --quiet --cache-dir "$folder/cache" --python "$1/bin/python" "$list"
}

# Installs the lock file in folder $2, or else that of the scenarios in JavaScript.
install_node() {
  "$scripts/needs.sh" node npm
  mkdir -p "$1"
  cp "${2:-$pins}"/package*.json "$1"
  npm ci --prefix "$1" --silent --no-audit --no-fund --no-update-notifier --ignore-scripts
}

# n8n takes xlsx from its maker's site. The pins replace it by npm's release, which no scenario calls.
install_n8n() {
  micromamba create --quiet --yes --prefix "$1" --override-channels -c conda-forge "$n8n_node"
  install_node "$1" "$pins/n8n"
}

# `make check` must not need Go or Java, so their lints run here.
install_go() {
  local scenario
  local other_drivers=no_clickhouse,no_libsql,no_mssql,no_mysql,no_sqlite3,no_vertica,no_ydb
  "$scripts/needs.sh" go
  GOBIN=$1/bin go install -tags "$other_drivers" "$goose"
  GOBIN=$1/bin go install -tags postgres "$migrate"
  GOBIN=$1/bin go install "$miniflux"
  mv "$1/bin/miniflux.app" "$1/bin/miniflux"
  cp "$pins"/go.{mod,sum} "$scenarios"/*.go "$1"
  for scenario in "$1"/use_*.go; do
    go -C "$1" build -o bin/ "$scenario" "$1/support.go"
    go -C "$1" vet "$scenario" "$1/support.go"
  done
  [ -z "$(gofmt -l "$scenarios")" ] || { gofmt -d "$scenarios" >&2; exit 1; }
}

install_java() {
  "$scripts/needs.sh" javac mvn
  mkdir "$1"
  cp "$pins/pom.xml" "$1"
  mvn --batch-mode --quiet --strict-checksums --file "$1" dependency:copy-dependencies \
    -DoutputDirectory="$1/lib"
  javac -proc:none -Xlint:all,-classfile,-path -Werror -cp "$1/lib/*" -d "$1" "$scenarios"/*.java
}

# Unpacks the packages, and those of their dependencies that the system lacks.
install_debian() {
  local package
  mkdir -p "$1/packages"
  apt-get install --simulate --reinstall --no-install-recommends "${debian[@]}" |
    awk '/^Inst/ { print $2 }' | (cd "$1/packages" && xargs apt-get download -qq)
  for package in "$1"/packages/*.deb; do
    dpkg -x "$package" "$1"
  done
  rm -r "$1/packages"
}

install_gitea() {
  micromamba create --quiet --yes --no-deps --prefix "$1" --override-channels -c conda-forge "$gitea"
}

# Installs part $1 with function $2, unless its stamp is $3. The stamp is written last.
once() {
  [ "$(cat "$folder/$1/installed" 2>/dev/null)" != "$3" ] || return 0
  echo "applications: installing $1" >&2
  rm -rf "${folder:?}/$1"
  "$2" "$folder/$1"
  echo "$3" >"$folder/$1/installed"
}

has() {
  command -v "$1" >/dev/null || { echo "applications: $part is left out: it needs $1" >&2; return 1; }
}

parts=("$@")
[ $# -gt 0 ] || mapfile -t parts < <(basename -s .txt "$pins"/*.txt node n8n debian gitea go java)
mkdir -p "$folder"
for part in "${parts[@]}"; do
  case $part in
    node) once node install_node "$(cksum <"$pins/package-lock.json")" ;;
    n8n) ! has micromamba || once n8n install_n8n "$n8n_node $(cksum <"$pins/n8n/package-lock.json")" ;;
    go)
      stamp=$(cat "$pins"/go.{mod,sum} "$scenarios"/*.go | cksum)
      once go install_go "$goose $migrate $miniflux $stamp"
      ;;
    java) once java install_java "$(cat "$pins/pom.xml" "$scenarios"/*.java | cksum)" ;;
    debian) ! has apt-get || once debian install_debian "${debian[*]}" ;;
    gitea) ! has micromamba || once gitea install_gitea "$gitea" ;;
    *)
      stamp=$(cksum <"$pins/$part.txt")
      once "$part" install_python "$stamp"
      ;;
  esac
done
