set -eu
dbos() { "$BINARY" "$@" --name "$CLUSTER"; }
