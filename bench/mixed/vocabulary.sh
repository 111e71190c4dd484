#!/bin/sh
# Fine-tunes all weights of distilgpt2 on three texts with three seeds, and prints a table of the test losses. The output
# layer is in float32 in edition 14, and in int8 in edition 15. The results are the same on every machine. Needs jq, and
# huggingface.co for the model.
#
#	vocabulary.sh LOCKSTEP DATA WORK
#
# DATA has the datasets that are read below. WORK keeps the logs, and a run that has its log there is not repeated.
set -eu
lockstep=$1 data=$2 work=$3
mkdir -p "$work"
cd "$work"

echo '| Text | Seed | Test loss, float32 | Test loss, int8 |'
echo '| --- | ---: | ---: | ---: |'
for file in tinyshakespeare/input.txt ag-news/test.csv banking77/train.csv; do
	text=${file%/*}
	head -n 4000 "$data/text/$file" | head -c 100000 | iconv -c -f utf-8 -t ascii >"$text-train.txt" || true
	tail -c 4000 "$data/text/$file" | iconv -c -f utf-8 -t ascii >"$text-test.txt" || true
	cat >"$text.yaml" <<END
name: $text
data: {format: language, train: $text-train.txt, test: $text-test.txt, length: 64}
model: [pretrained: {model: "hf://distilbert/distilgpt2", mode: full}]
optimizer: {adamw: {lr: 0.0001, clip_norm: 1}}
steps: 20
global_batch: 4
lanes: 2
END
	for seed in 1 2 3; do
		printf '| %s | %s |' "$text" $seed
		for edition in 14 15; do
			run=$text-$edition-$seed
			if [ ! -e "$run.jsonl" ]; then
				"$lockstep" train "$text.yaml" --set edition=$edition --set seed=$seed --workers 1 --threads 1 --json \
					--runs none -o "$run.safetensors" >"$run.part"
				rm "$run.safetensors"
				mv "$run.part" "$run.jsonl"
			fi
			tail -1 "$run.jsonl" | jq -j '" \(.loss * 1e4 | round / 1e4) |"'
		done
		echo
	done
done
