#!/usr/bin/env bash
# Trains on a Slurm allocation, with one worker per node. Give it a job, or any command after --:
#
#	sbatch --nodes=4 --time=4:00:00 lockstep.sbatch job.yaml [flags of lockstep submit]
#	sbatch --nodes=4 --time=4:00:00 lockstep.sbatch -- python train.py
#
# The working directory must be on a file system that all nodes share. The model of a job appears there as
# lockstep-JOBID.safetensors, unless --out names another file. It also holds the state, from which the training
# continues after a requeue, or when you submit the same line again after scancel. Shortly before its time limit,
# the job saves its state and requeues itself, unless three starts in a row have made no progress. If a node fails,
# the others go on; if it is the first, the job is requeued.
#
# LOCKSTEP names the program if it is not in PATH, and PORT the first of the ports to use.
#
#SBATCH --job-name=lockstep
#SBATCH --exclusive
#SBATCH --ntasks-per-node=1
#SBATCH --mem=0
#SBATCH --no-kill
#SBATCH --requeue
#SBATCH --open-mode=append
#SBATCH --signal=B:USR1@180
set -euo pipefail
[ $# -gt 0 ] || { echo "usage: sbatch --nodes=N lockstep.sbatch JOB [flags of lockstep submit], or -- COMMAND" >&2; exit 2; }
lockstep=$(command -v "${LOCKSTEP:-lockstep}") || { echo "lockstep is not in PATH; set LOCKSTEP to the program" >&2; exit 2; }

# The state is found by the command's arguments, so they must not contain the job's id. The model's name goes into a variable.
if [ "$1" != -- ]; then
	export LOCKSTEP_OUT=${LOCKSTEP_OUT:-lockstep-$SLURM_JOB_ID.safetensors}
	set -- -- "$lockstep" submit "$@"
fi

# One task of an array has the id of the whole array, so a task must name itself by its index.
job=${SLURM_ARRAY_JOB_ID:-$SLURM_JOB_ID}${SLURM_ARRAY_TASK_ID:+_$SLURM_ARRAY_TASK_ID}
# srun reports the worst exit code of its tasks, even that of a lost worker, so a file records that the command has succeeded.
succeeded=.lockstep-$SLURM_JOB_ID-succeeded

# Between two starts, this file holds the hash of the latest finished model, the most steps that the unfinished jobs have
# reached since then, and the number of starts in a row that have advanced neither.
progress=$PWD/.lockstep-$SLURM_JOB_ID-progress
[ ! -e "$progress" ] || read -r best_model best_steps idle_starts <"$progress" || true
rm -f "$progress"

requeue_before_time_limit() {
	# SIGTERM makes the workers hand over their state. If the file exists, lockstep then writes its progress there.
	: >"$progress"
	unset "${!SCANCEL_@}" # A default such as SCANCEL_PARTITION could make scancel skip this job.
	scancel --signal=TERM "$job"
	wait
	read -r model steps trials <"$progress" || { model=none; steps=0; trials=0; }
	rm "$progress"
	[ ! -e "$succeeded" ] || return 0

	# A start has made progress if it has finished a new model or a trial of a search, or has got further than all before it.
	if [[ $model != none && $model != "${best_model:-}" ]] || [ "$trials" -gt 0 ] || [ "$steps" -gt "${best_steps:-0}" ]; then
		best_steps=$steps idle_starts=0
		[ "$model" = none ] || best_model=$model
	else
		idle_starts=$((${idle_starts:-0} + 1))
	fi
	if [ "$idle_starts" -ge 3 ]; then
		echo "lockstep: job $job is not requeued, because its last 3 starts have made no progress." \
			"Submit it with a longer --time, and check above that each start continues the one before." >&2
		exit 1
	fi
	echo "${best_model:-none} ${best_steps:-0} $idle_starts" >"$progress"
	scontrol requeue "$job"
}
trap requeue_before_time_limit USR1
export LOCKSTEP_PROGRESS_FILE=$progress

# With --no-kill, Slurm keeps a job running even after the node of this script has failed. Another node then requeues it.
# A default such as SQUEUE_PARTITION could hide the job from squeue, which would look like such a failure.
# shellcheck disable=SC2016
[ "$SLURM_JOB_NUM_NODES" = 1 ] || srun --job-name=watchdog --overlap --nodes=1 --ntasks=1 --exclude="$SLURMD_NODENAME" bash -c '
	unset "${!SQUEUE_@}"
	until found=$(squeue --noheader --jobs "$0" --nodelist "$1") && [ -z "$found" ]; do sleep 30; done
	scontrol requeue "$0"' "$job" "$SLURMD_NODENAME" &>/dev/null &

# A site that binds tasks would give each worker a single core. A task's shell must outlast SIGTERM, or Slurm ends the task early.
# shellcheck disable=SC2016
srun --ntasks="$SLURM_JOB_NUM_NODES" --ntasks-per-node=1 --overlap --whole --cpu-bind=none --no-kill --kill-on-bad-exit=0 --wait=0 \
	bash -c 'trap : TERM; "$@" && touch "$0"' "$succeeded" \
	"$lockstep" run --first-port "${PORT:-$((20000 + SLURM_JOB_ID % 100 * 100))}" "$@" &
wait $! || code=$? # srun runs in the background, so that the signal is handled at once
rm "$succeeded" 2>/dev/null || exit "${code:-1}"
