# The functions of the transcripts that use only Slurm's commands.
# Waits until a shell line succeeds.
await() {
    for _ in $(seq 300); do
        eval "$1" >/dev/null 2>&1 && return
        sleep 0.2
    done
    return 1
}
s() { sbatch --parsable "$@"; }
is() { await "sacct -XnP -o state -j $1 | grep -q $2"; }
ended() { await '[ -z "$(squeue -h)" ]'; }
code() { "$@" >/dev/null 2>&1; printf '%s ' $?; }
