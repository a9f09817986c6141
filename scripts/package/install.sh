#!/usr/bin/env bash
# Installs a built dbos binary and the dbos-server beside it, stripped, with shell completions, man
# pages, systemd unit, AppArmor profile, licence, third-party notices and manual.
# The binary gets the second name dbosctl, because the DBOS Transact packages install a script named
# dbos. Such a script is never replaced or removed.
# DESTDIR, if set, is put before PREFIX. The installed files are listed in
# PREFIX/share/doc/dbos/installed-files, and --uninstall removes exactly those. Nothing goes into
# PREFIX/share/dbos: with PREFIX=~/.local, the clusters live there.
#
# usage: install.sh BINARY PREFIX
#        install.sh --uninstall PREFIX
#   HISTORY_BINARY  a built dbos-history, to install with its systemd unit
set -euo pipefail
umask 022

fail() {
  echo "install: $1" >&2
  exit "${2:-1}"
}

if [ $# != 2 ] || [ -z "$1" ] || [ -z "$2" ]; then
  fail "usage: install.sh BINARY PREFIX, or install.sh --uninstall PREFIX" 2
fi
source=$(cd "$(dirname "$0")/../.." && pwd)
prefix=$2
# The shell does not always expand the tilde in `make install PREFIX=~/.local`.
case $prefix in \~ | \~/*) prefix=$HOME${prefix#\~} ;; esac
root=$(realpath -ms -- "${DESTDIR:+$DESTDIR/}$prefix")
list=share/doc/dbos/installed-files

require_writable() {
  local existing=$root
  while [ ! -e "$existing" ]; do existing=$(dirname "$existing"); done
  if [ ! -d "$existing" ] || [ ! -w "$existing" ]; then
    fail "cannot write to $existing: run as root, or choose another prefix, such as PREFIX=\$HOME/.local"
  fi
}

is_foreign() {
  [ "$1" = bin/dbos ] && [ -f "$root/$1" ] && cmp -s -n 2 "$root/$1" <(echo '#!')
}

# Removes the files named on standard input, and the package's own folders once they are empty.
remove() {
  local file folder
  while IFS= read -r file; do is_foreign "$file" || rm -f -- "$root/$file"; done
  for folder in "$root"/{share/doc,lib}/dbos; do
    [ ! -d "$folder" ] || find "$folder" -type d -empty -delete
  done
}

# Builds the complete tree in $2, so that a failure here leaves PREFIX unchanged.
stage() {
  local binary=$1 tree=$2 name page profile unit units=(dbos)
  local share=$tree/share
  mkdir -p "$tree/bin" "$share"/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d,doc/dbos}
  "${STRIP:-strip}" -o "$tree/bin/dbos" -- "$binary"
  "${STRIP:-strip}" -o "$tree/bin/dbos-server" -- "${binary%/*}/dbos-server"
  ln "$tree/bin/dbos" "$tree/bin/dbosctl"
  # These become links to the binary.
  mkdir -p "$tree/lib/dbos/slurm"
  touch "$tree"/lib/dbos/slurm/{sacct,sacctmgr,sbatch,scancel,scontrol,sinfo,squeue,srun,sshare}
  for name in dbos dbosctl; do
    (exec -a "$name" "$binary" completions bash) >"$share/bash-completion/completions/$name"
    (exec -a "$name" "$binary" completions zsh) >"$share/zsh/site-functions/_$name"
    (exec -a "$name" "$binary" completions fish) >"$share/fish/vendor_completions.d/$name.fish"
  done
  "$binary" man "$share/man/man1"
  cp "$share/man/man1/dbos.1" "$share/man/man1/dbosctl.1"
  mkdir -p "$tree/lib/systemd/system"
  if [ -f "${HISTORY_BINARY:-}" ]; then
    "${STRIP:-strip}" -o "$tree/bin/dbos-history" -- "$HISTORY_BINARY"
    units+=(dbos-history)
  elif [ -n "${HISTORY_BINARY:-}" ]; then
    echo "install: the history service is left out, because it is not built: run make history first" >&2
  fi
  for name in "${units[@]}"; do
    unit=$(<"$source/scripts/package/systemd/$name.service")
    printf '%s\n' "${unit/@PREFIX@/"$(realpath -ms -- "$prefix")"}" >"$tree/lib/systemd/system/$name.service"
  done
  mkdir -p "$tree/lib/dbos/apparmor"
  profile=$(<"$source/scripts/package/apparmor/dbos")
  printf '%s\n' "${profile/@PREFIX@/"$(realpath -ms -- "$prefix")"}" >"$tree/lib/dbos/apparmor/dbos"
  install -D -m 644 "$source/docs/third-party-notices.txt" "$share/doc/dbos/docs/third-party-notices.txt"
  # The pages keep their relative paths, so the links between them work.
  (cd "$source" && find LICENSE ./*.md docs -type f \( -name LICENSE -o -name '*.md' -o -name '*.svg' -o -name '*.png' \)) |
    while IFS= read -r page; do install -D -m 644 "$source/$page" "$share/doc/dbos/$page"; done
}

if [ "$1" = --uninstall ]; then
  if [ ! -f "$root/$list" ]; then
    echo "install: nothing to remove, because $root/$list does not exist" >&2
    exit 0
  fi
  require_writable
  remove <"$root/$list"
  remove <<<"$list"
  echo "removed dbos from $root"
  exit 0
fi

if [ ! -f "$1" ] || [ ! -x "$1" ]; then fail "$1 is not an executable file: run make build first"; fi
require_writable
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
stage "$(realpath -- "$1")" "$work/tree"
if is_foreign bin/dbos; then
  echo "install: $root/bin/dbos belongs to another package and stays: use dbosctl" >&2
  find "$work/tree" -type f \( -name dbos -o -name _dbos -o -name dbos.fish \) -delete
fi
find "$work/tree" -type f -printf '%P\n' | sort >"$work/new"

# The list names the old and the new files first, so an interrupted run can still be uninstalled.
if [ -f "$root/$list" ]; then sort "$root/$list"; fi >"$work/old"
sort -u "$work/old" "$work/new" >"$work/both"
install -D -m 644 "$work/both" "$root/$list"
# install replaces the file instead of overwriting it, so running nodes keep their binary.
# The server comes first, so that the new dbos always finds it.
install -D -m 755 -t "$root/bin" "$work"/tree/bin/{dbos-server,dbosctl}
while IFS= read -r file; do
  case $file in
    bin/dbosctl | bin/dbos-server) ;;
    # With a hard link, dbosctl survives when another package replaces dbos.
    bin/dbos) ln -f "$root/bin/dbosctl" "$root/$file" 2>/dev/null || install -m 755 "$work/tree/$file" "$root/$file" ;;
    lib/dbos/slurm/*) install -d "$root/lib/dbos/slurm" && ln -sfn ../../../bin/dbosctl "$root/$file" ;;
    bin/*) install -m 755 "$work/tree/$file" "$root/$file" ;;
    *) install -D -m 644 "$work/tree/$file" "$root/$file" ;;
  esac
done <"$work/new"
comm -23 "$work/old" "$work/new" | remove
install -m 644 "$work/new" "$root/$list"
is_foreign bin/dbos || echo "installed ${root%/}/bin/dbos"
echo "installed ${root%/}/bin/dbosctl"
echo "installed ${root%/}/bin/dbos-server"
[ ! -f "$work/tree/bin/dbos-history" ] || echo "installed ${root%/}/bin/dbos-history"
