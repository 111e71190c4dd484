#!/bin/sh
# Runs two whole fine-tunings with three seeds in each precision, and prints a table of their test results. The
# results are the same on every machine. Needs jq, and huggingface.co for MiniLM and SmolLM2.
#
#	whole.sh LOCKSTEP DATA WORK [PRECISION…]
#
# DATA has text/tinyshakespeare. WORK keeps the models and logs, and a run that has its log there is not repeated.
set -eu
lockstep=$1 text=$2/text/tinyshakespeare/input.txt work=$3
shift 3
[ $# -gt 0 ] || set -- float32 mixed

mkdir -p "$work"
head -n 2000 "$text" >"$work/train.txt"
tail -n 400 "$text" >"$work/test.txt"
cat >"$work/lora.yaml" <<END
name: lora
data: {format: language, train: train.txt, test: test.txt, length: 64}
model: {pretrained: "hf://HuggingFaceTB/SmolLM2-135M-Instruct", mode: lora}
epochs: 1
global_batch: 2
END

# row NAME JOB PRECISION SEED
row() {
	run=$work/$1-$3-$4
	if [ ! -e "$run.jsonl" ]; then
		"$lockstep" train "$2" --set precision="$3" --set seed="$4" --workers 1 --threads 1 --json --runs none \
			-o "$run.safetensors" >"$run.part"
		mv "$run.part" "$run.jsonl"
	fi
	printf '| %s | %s | %s | ' "$1" "$3" "$4"
	tail -1 "$run.jsonl" | jq -r '[.loss, .metrics.accuracy] | map(if . then . * 1e4 | round / 1e4 else "" end) | "\(.[0]) | \(.[1]) |"'
}

echo '| job | precision | seed | test loss | accuracy |'
echo '| --- | --- | ---: | ---: | ---: |'
for precision; do
	for seed in 1 2 3; do
		row intents "$(dirname "$0")/../../examples/intents-small/job.yaml" "$precision" $seed
	done
	for seed in 1 2 3; do
		row lora "$work/lora.yaml" "$precision" $seed
	done
done
