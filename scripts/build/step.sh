#!/usr/bin/env bash
# Announces a step of `make test`, runs it, and records its time in FOLDER for test-times.py.
# The exit code is that of the command.
#
# usage: step.sh FOLDER NAME COMMAND
set -uo pipefail
folder=${1:?usage: step.sh FOLDER NAME COMMAND}
name=${2:?usage: step.sh FOLDER NAME COMMAND}
command=${3:?usage: step.sh FOLDER NAME COMMAND}
# .config/nextest.toml asks for this report, and each run of nextest replaces it.
report=target/nextest/default/junit.xml

printf '\n== %s\n' "$name" >&2
mkdir -p "$folder"
rm -f "$report"
bash -c "$command"
status=$?
printf '%s\t%s\n' "$SECONDS" "$name" >>"$folder/steps.tsv"
[ ! -e "$report" ] || mv "$report" "$(mktemp --suffix .xml "$folder/nextest-XXXXXX")"
exit "$status"
