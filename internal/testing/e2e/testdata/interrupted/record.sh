#!/usr/bin/env bash
# Records trainings that a release has interrupted, and the models of the same commands without an interruption.
# Each argument after the commit has the arguments of one train, for the files of ../released/models/COMMIT.zip.
#
#   record.sh PROGRAM 3f1003a anomalies.yaml entities.yaml lora.yaml recommender.yaml
#   record.sh PROGRAM a4b5eab 'chats.jsonl --model gpt2' 'images.yaml --set optimizer=muon' lora.yaml
#   record.sh PROGRAM 1c41e24 'chats.jsonl --model gpt2' 'pandas.json --target cost' 'sales.csv --target sales --time day --by shop --horizon 3' \
#     lora.yaml outliers.yaml recommender.yaml
#   record.sh PROGRAM adcd27d texts.yaml cells.yaml 'marked.jsonl --model gpt2' 'sales.csv --target sales --time day --by shop --horizon 3'
#   record.sh PROGRAM c14f758 grown.yaml compact.yaml scans.yaml local.yaml 'spectra.csv --target y'
#   record.sh PROGRAM 14712e2 prefix.yaml cells.yaml 'chats.jsonl --model gpt2' 'words.csv --target kind --model bert' 'flats.csv --target rent'
#   record.sh PROGRAM 7d40e9a thresholds.yaml unseen.yaml regression.yaml 'chats.jsonl --model gpt2' 'flats.csv --target rent'
set -eum
program=$(realpath "$1") commit=$2 here=$(realpath "$(dirname "$0")") work=$(mktemp -d)
shift 2
trap 'rm -rf "$work"' EXIT
cd "$work"
export HOME=$work
unzip -q "$here/../released/models/$commit.zip" # Python would misread file names that are not ASCII

for job in "$@"; do
	dir=interrupted/${job%%.*}
	mkdir -p "$dir"
	echo "train $job --set epochs=12 --set checkpoint.every=1 --workers 1 --threads 1 --checkpoint-dir $dir/kept" >"$dir/command"
	read -ra command <"$dir/command"
	"$program" "${command[@]}" --runs none --out "$dir/want.safetensors"

	"$program" "${command[@]}" --runs "$dir/runs" --out unused.safetensors &
	until compgen -G "$dir/kept/*/workers/*/*/*.safetensors" >/dev/null; do
		kill -0 $!
		sleep 0.003
	done
	kill -INT $!
	wait $! || [ $? = 130 ]

	sed -i "s|$work|WORK|" "$dir"/kept/*/training.json
	find "$dir/runs" -type f ! -name job.yaml -delete
	find "$dir/kept" -name lock -delete
done
python3 -m zipfile -c "$here/$commit.zip" interrupted
