#!/usr/bin/env bash
# Copies a tree in through one mount and out through the other, with tar and with rsync.
#
# usage: archive.sh DIR SAME_DIR LOCAL_DIR
set -euxo pipefail
a=$1 b=$2 local=$3
sources=$(cd "$(dirname "$0")/../../../../../kernel-db/sql" && pwd)
tree=$local/tree

cp -a "$sources" "$tree"
head -c 20000000 /dev/urandom >"$tree/large"
truncate --size=30M "$tree/sparse"
echo end >>"$tree/sparse"
echo bytes >"$tree/$(printf 'R\351sa')"
ln "$tree/Cargo.toml" "$tree/src/hard"
ln -s ../missing "$tree/src/dangling"
mkfifo "$tree/fifo"
chmod 751 "$tree/large"

# Lists the type, mode, owner, modification time, link count and link target of each entry.
list() {
  (cd "$1" && find . \( -type d -printf '%p %m %U:%G %T@\n' \) -o -printf '%p %y %m %U:%G %T@ %n %s %l\n' | LC_ALL=C sort)
}
same_as_tree() {
  diff --recursive --no-dereference --exclude=fifo "$tree" "$1"
  list "$tree" >"$local/expected"
  list "$1" | diff --text "$local/expected" -
}
tar_copy() {
  mkdir "$2"
  tar --create --format=posix --sparse --directory="$1" . | tar --extract --preserve-permissions --directory="$2"
}
# A negative window makes rsync compare the nanoseconds of times too.
rsync_copy() {
  rsync --archive --hard-links --delete --modify-window=-1 "$@"
}

tar_copy "$tree" "$a/tar"
same_as_tree "$b/tar"
tar_copy "$b/tar" "$local/tar"
same_as_tree "$local/tar"

rsync_copy --sparse "$tree/" "$a/rsync"
same_as_tree "$b/rsync"
rm -r "$tree/tests"
dd if=/dev/urandom of="$tree/large" bs=1000 seek=7000 count=300 conv=notrunc status=none
rsync_copy --inplace --no-whole-file "$tree/" "$b/rsync"
rsync_copy "$a/rsync/" "$local/rsync"
same_as_tree "$local/rsync"
