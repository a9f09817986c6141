# The functions of the transcripts that use only Slurm's commands.
# Waits until a shell line succeeds. The pauses grow, because each try starts programs.
await() {
    local try
    for try in {1..120}; do
        eval "$1" >/dev/null 2>&1 && return
        sleep "0.$((try < 7 ? try : 7))"
    done
    return 1
}
s() { sbatch --parsable "$@"; }
is() { await "sacct -XnP -o state -j $1 | grep -q $2"; }
ended() { await '[ -z "$(squeue -h)" ]'; }
code() { "$@" >/dev/null 2>&1; printf '%s ' $?; }
