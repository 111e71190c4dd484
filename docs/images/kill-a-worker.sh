#!/usr/bin/env bash
# The session that make.sh records, on its cluster of three workers. $1 is the process id of w2.
set -euo pipefail

# show COMMAND [COMMENT] types a command and runs it.
show() {
	printf '\033[32m$\033[0m '
	for word in $1; do
		printf '\033[1m%s\033[0m ' "$word"
		sleep 0.12
	done
	printf '\033[33m%s\033[0m\n' "${2:+  # $2}"
	sleep 0.5
	eval "$1" 2>&1 | cat # without a terminal, the commands draw no progress bars
	sleep 1
}

show 'lockstep submit examples/digits/job.yaml' 'to a cluster of three workers'
until lockstep logs digits-1 | grep durable >/dev/null; do sleep 0.2; done
show 'lockstep jobs'
show "kill -KILL $1; lockstep watch digits-1" 'worker w2 dies while it trains'
show 'lockstep train examples/digits/job.yaml --workers 1 2>&1 | grep sha256' 'the same job, alone'
for _ in 1 2 3 4 5 6; do # the last frame stays for a while
	printf '\033[0m'
	sleep 1
done
