#!/usr/bin/env bash
# Clones a repository, commits and repacks through two mounts in turn, and verifies every object.
#
# usage: git.sh DIR SAME_DIR LOCAL_DIR
set -euxo pipefail
a=$1 b=$2 local=$3
sources=$(cd "$(dirname "$0")/../../../../../kernel-db/sql" && pwd)
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1
export GIT_AUTHOR_NAME=test GIT_AUTHOR_EMAIL=test@example.com
export GIT_COMMITTER_NAME=test GIT_COMMITTER_EMAIL=test@example.com

cp -R "$sources" "$local/origin"
ln -s Cargo.toml "$local/origin/link"
git -C "$local/origin" init --quiet --initial-branch=main
git -C "$local/origin" add --all
git -C "$local/origin" commit --quiet --message=first

git clone --quiet --no-local "$local/origin" "$a/clone"
diff --recursive --no-dereference --exclude=.git "$local/origin" "$b/clone"
for round in 1 2 3; do
  for clone in "$a/clone" "$b/clone"; do
    changes=$(git -C "$clone" status --porcelain)
    [ -z "$changes" ]
    find "$clone/src" -name mod.rs -exec sed -i "1i // round $round" {} +
    git -C "$clone" commit --quiet --all --message="round $round"
  done
done
git -C "$a/clone" mv src moved
git -C "$b/clone" commit --quiet --message=move
git -C "$a/clone" fsck --full --strict
git -C "$a/clone" gc --quiet --prune=now
git -C "$b/clone" fsck --full --strict
[ "$(git -C "$b/clone" rev-list --count HEAD)" = 8 ]

git -C "$b/clone" checkout --quiet origin/main
diff --recursive --no-dereference --exclude=.git "$local/origin" "$a/clone"
rm -rf "$a/clone"
[ ! -e "$b/clone" ]
