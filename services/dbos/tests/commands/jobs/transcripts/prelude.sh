# The functions of all transcripts.
set +e
field() { sed -n "s/.*\"$1\":\"\{0,1\}\([^\",}]*\).*/\1/p"; }
address() { echo "postgres://dbos@$(dbos cluster status --json "$@" | field sql_address)/dbos"; }
login() { dbos cluster cert issue "$1" --out "certificate-$1" --json | field url; }
URL=$(login dbos 2>/dev/null)
URL=${URL:-$(address)}
# SQL on the trunk, and in a branch. An error prints its SQLSTATE.
q() { psql "$URL" -XAtq -v VERBOSITY=sqlstate -c "$1" || true; }
b() { PGOPTIONS="-c dbos.branch=$1" q "$2"; }
quiet() { "$@" >/dev/null; }
new() { for name; do quiet dbos branch create "$name" --target "$URL"; done; }
drop() { for name; do quiet dbos branch drop "$name"; done; }
put() { echo "$2" | dbos fs put --force "${@:3}" - "$1"; }
paths() { q "SELECT string_agg(path, ' ' ORDER BY path) FROM fs.files"; }
last_job() { q 'SELECT max(job_id) FROM sched.job'; }
# Repeats a query on one connection until it returns true.
eventually() (
    coproc psql "$URL" -XAtq -v VERBOSITY=sqlstate
    for _ in {1..600}; do
        printf 'SELECT %s;\n\\echo .\n' "$1" >&"${COPROC[1]}"
        result=
        while read -r -u "${COPROC[0]}" line && [ "$line" != . ]; do result+=$line; done
        [ "$result" = t ] && return
        sleep 0.1
    done
    return 1
)
# Waits until a shell line succeeds. The pauses grow, because each try starts programs.
await() {
    local try
    for try in {1..120}; do
        eval "$1" >/dev/null 2>&1 && return
        sleep "0.$((try < 7 ? try : 7))"
    done
    return 1
}
s() { dbos job submit "$@" 2>/dev/null; }
j() { quiet dbos job "$@"; }
is() { eventually "state = '$2' FROM sched.job WHERE job_id = $1"; }
causes() { q "SELECT string_agg(cause, ' ' ORDER BY task_index, attempt) FROM sched.attempt WHERE job_id = $1"; }
# The system's Python. A version manager's wrapper takes ten times as long to start.
python3() { /usr/bin/python3 "$@"; }
# Sets an extended attribute, and prints all of a path. A value is hexadecimal.
tag() { python3 -c 'import os, sys; os.setxattr(sys.argv[1], sys.argv[2], bytes.fromhex(sys.argv[3]))' "$@"; }
tags() { python3 -c 'import os, sys; p = sys.argv[1]; print(*(n + "=" + os.getxattr(p, n).hex() for n in sorted(os.listxattr(p))))' "$1"; }
