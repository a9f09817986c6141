# shellcheck shell=sh
# Runs the program $1 as a node until standard input closes. Then it removes the directory $SCRATCH.
# The caller gives this shell a process group of its own.
"$1" node --config "$SCRATCH/config.toml" </dev/null &
exec 2>/dev/null
trap '' ALRM HUP INT TERM
read -r _
# This signal ends the node at once. The node's pid could be another process's by now.
kill -s ALRM 0
wait
command -p rm -rf -- "$SCRATCH"
