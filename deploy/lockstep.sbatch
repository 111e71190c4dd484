#!/usr/bin/env bash
# Trains a job on a Slurm allocation, with one worker per node and mutual TLS between the nodes.
#
#	sbatch --nodes=4 --time=4:00:00 lockstep.sbatch job.yaml [flags of lockstep submit]
#
# The working directory must be on a file system that all nodes share. The model appears there as
# lockstep-JOBID.safetensors. The folder lockstep-JOBID holds the coordinator's state, from which a
# requeued job continues. Shortly before its time limit, the job saves its state and requeues itself.
# If a node fails, the others go on; if it is the first, Slurm requeues the job.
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
[ $# -gt 0 ] || { echo "usage: sbatch --nodes=N lockstep.sbatch JOB [flags of lockstep submit]" >&2; exit 2; }
lockstep=$(command -v "${LOCKSTEP:-lockstep}") || { echo "lockstep is not in PATH; set LOCKSTEP to the program" >&2; exit 2; }
state=$PWD/lockstep-$SLURM_JOB_ID
port=${PORT:-$((20000 + SLURM_JOB_ID % 100 * 100))}
certs=$state/certs
(umask 077 && mkdir -p "$state")

# Each start may have other nodes, and gets certificates for them.
mapfile -t nodes < <(scontrol show hostnames "$SLURM_JOB_NODELIST")
names=()
for node in "${nodes[@]}"; do
	address=$(scontrol --oneliner show node "$node" | grep -o 'NodeAddr=[^ ]*' | cut -d= -f2)
	echo "$address" >"$state/$node.address"
	names+=("$node=$address")
done
here=$(cat "$state/$SLURMD_NODENAME.address")
rm -rf "$certs"
"$lockstep" certs --dir "$certs" "coordinator=$here" "${names[@]}" user >/dev/null
export LOCKSTEP_COORDINATORS=$here:$port LOCKSTEP_TLS_CA=$certs/ca.pem
export LOCKSTEP_TLS_CERT=$certs/user.pem LOCKSTEP_TLS_KEY=$certs/user-key.pem

coordinator=("$lockstep" coordinator --id coordinator --data-dir "$state/coordinator" --listen "0.0.0.0:$port" --advertise "$here:$port"
	--tls-cert "$certs/coordinator.pem" --tls-key "$certs/coordinator-key.pem" --log-level warn)
[ ! -d "$state/coordinator" ] || "${coordinator[@]}" --forget-others # records the new address
"${coordinator[@]}" &
coordinator_pid=$!

# A worker's directory is only a cache, so it lies on the node's own disk. A site that binds tasks would give
# the worker a single core.
# shellcheck disable=SC2016
srun --job-name=workers --ntasks="${#nodes[@]}" --ntasks-per-node=1 --whole --cpu-bind=none --no-kill --kill-on-bad-exit=0 --wait=0 bash -c '
	lockstep=$1 state=$2 port=$(($3 + 1 + SLURM_NODEID)) node=$SLURMD_NODENAME
	cache=$(mktemp -d)
	trap "rm -rf \"\$cache\"" EXIT
	trap : TERM
	"$lockstep" worker --id "$node" --data-dir "$cache" --listen "0.0.0.0:$port" --advertise "$(cat "$state/$node.address"):$port" \
		--tls-cert "$state/certs/$node.pem" --tls-key "$state/certs/$node-key.pem" --log-level warn
' worker "$lockstep" "$state" "$port" &
workers_pid=$!

# stop drains the workers, which hand their state to the coordinator, and then ends that.
stop() {
	trap - EXIT
	squeue --steps --noheader --jobs "$SLURM_JOB_ID" --format '%i %j' | awk '$2 == "workers" { print $1 }' | xargs -r scancel --signal=TERM || true
	wait "$workers_pid" || true
	kill "$coordinator_pid" 2>/dev/null && wait "$coordinator_pid" || true
}
trap stop EXIT
trap 'stop; scontrol requeue "$SLURM_JOB_ID"; exit' USR1

train() {
	local id
	until "$lockstep" nodes >/dev/null 2>&1; do
		kill -0 "$coordinator_pid" && [ $SECONDS -lt 300 ] || { echo "the coordinator did not start" >&2; return 1; }
		sleep 1
	done
	id=$("$lockstep" jobs --json | grep -o '"id": *"[^"]*"' | head -1 | cut -d'"' -f4) || true
	[ -n "$id" ] || id=$("$lockstep" submit "$@")
	# The coordinator ends with this script, and not every site kills the processes that a job leaves behind.
	"$lockstep" watch "$id" --reconnect-timeout 5m
	"$lockstep" download "$id" --reconnect-timeout 5m --out "$state.safetensors"
}
train "$@" & # in the background, so that signals are handled at once
train_pid=$!
while kill -0 "$train_pid" 2>/dev/null; do
	kill -0 "$workers_pid" 2>/dev/null || { echo "all workers have ended" >&2; exit 1; }
	kill -0 "$coordinator_pid" 2>/dev/null || { echo "the coordinator has ended" >&2; exit 1; }
	sleep 1
done
wait "$train_pid"
stop
rm -rf "$state"
