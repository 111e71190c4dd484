#!/bin/sh
# Trains each job of this folder in float32 and in mixed precision, with three seeds, and prints a table of
# the test losses. The results are the same on every machine. Needs jq, and huggingface.co for MiniLM and SmolLM2.
#
#	accuracy.sh LOCKSTEP DATA [FLAG…]     DATA has the folders that the jobs name; flags go to lockstep train
set -eu
lockstep=$1 data=$2
shift 2
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

printf 'Run at commit %s.\n\n' "$("$(dirname "$0")/../table/commit.sh")"
echo '| job | seed | test loss, float32 | test loss, mixed | difference |'
echo '| --- | ---: | ---: | ---: | ---: |'
for job in "$(dirname "$0")"/*.yaml; do
	for seed in 1 2 3; do
		for precision in float32 mixed; do
			"$lockstep" train "$job" --data-root "$data" --set seed=$seed --set precision=$precision --json --runs none \
				-o "$tmp/model.safetensors" "$@" >"$tmp/log"
			tail -1 "$tmp/log" | jq .loss
			rm "$tmp"/*
		done
	done | paste - - | awk -v job="$(basename "$job" .yaml)" '
		function row(seed, a, b) { printf "| %s | %s | %.4f | %.4f | %+.2f %% |\n", job, seed, a, b, 100 * (b / a - 1) }
		{ row(NR, $1, $2); exact += $1; mixed += $2 }
		END { if (NR != 3) exit 1; row("mean", exact / NR, mixed / NR) }'
done
