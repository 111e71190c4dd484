#!/bin/sh
# Measures what a slow worker costs. Four workers get 0.45 cores each; in every second job, one of
# them gets only 0.15. The jobs need all four, so lanes can move but the slow worker cannot leave.
# Prints a table, and takes seven minutes. Needs root on Linux, for the limits, and jq.
# Arguments go to lockstep submit, for example: --set lanes=8
set -eu
cd "$(dirname "$0")/.."

groups=/sys/fs/cgroup
grep -qsw cpu "$groups/cgroup.subtree_control" || groups=$groups/cpu # version 1
if [ ! -w "$groups" ] || ! command -v jq >/dev/null; then
	echo "bench/slow.sh: needs root on Linux, the cpu controller of cgroups, and jq (apt-get install jq)" >&2
	exit 1
fi
tmp=$(mktemp -d) group=$groups/lockstep-$$ pids=
trap 'set +e; [ -z "$pids" ] || { kill $pids; wait; rmdir "$group"-*; }; rm -rf "$tmp"' EXIT
trap 'exit 1' INT TERM
go build -o "$tmp/lockstep" ./cmd/lockstep
export PATH="$tmp:$PATH" LOCKSTEP_COORDINATORS=127.0.0.1:17400 LOCKSTEP_LOG_LEVEL=error

# limit WORKER MICROSECONDS sets the CPU time that a worker gets in every 10 ms.
limit() {
	if [ -e "$group-$1/cpu.max" ]; then
		echo "$2 10000" >"$group-$1/cpu.max"
	else
		echo 10000 >"$group-$1/cpu.cfs_period_us"
		echo "$2" >"$group-$1/cpu.cfs_quota_us"
	fi
}

# measure starts a job, lets its lanes settle, and prints its steps in 20 s and the lanes of each worker.
measure() {
	job=$(lockstep submit examples/digits/job.yaml --json --set epochs=10000 --set workers.min=4 --set global_batch=1024 --set lanes=32 \
		--set 'model[0].conv2d.filters=64' --set 'model[2].conv2d.filters=64' "$@" | jq -er .job)
	sleep 20
	before=$(lockstep jobs "$job" --json | jq -e '.epoch * .steps_per_epoch + .step')
	sleep 20
	lockstep jobs "$job" --json | jq -er --argjson before "$before" \
		'"\(.epoch * .steps_per_epoch + .step - $before) | \([.members[].lanes | length] | sort | join(", "))"'
	lockstep cancel "$job" >/dev/null
}

lockstep coordinator --listen "$LOCKSTEP_COORDINATORS" --data-dir "$tmp/c" &
pids=$!
for w in w1 w2 w3 w4; do
	mkdir "$group-$w"
	limit $w 4500
	lockstep worker --id $w --listen 127.0.0.1:0 --threads 1 --data-dir "$tmp/$w" &
	pids="$pids $!"
	echo $! >"$group-$w/cgroup.procs"
done
lockstep cluster ready --workers 4 >/dev/null

printf 'Run at commit %s.\n\n' "$(bench/table/commit.sh)"
echo '| steps, equal workers | lanes | steps, one slow | lanes | throughput retained |'
echo '|---:|---|---:|---|---:|'
for _ in 1 2 3 4 5; do
	limit w4 4500
	equal=$(measure "$@")
	limit w4 1500
	slow=$(measure "$@")
	share=$((100 * ${slow%% *} / ${equal%% *}))
	echo "$share" >>"$tmp/shares"
	echo "| $equal | $slow | $share % |"
done
echo "| median | | | | $(sort -n "$tmp/shares" | sed -n 3p) % |"
