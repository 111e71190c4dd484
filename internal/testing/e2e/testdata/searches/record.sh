#!/usr/bin/env bash
# Records a local search of a release after two of its four trials, with its runs, and the results of the whole search.
# Its job is automatic, so it depends on the release's defaults. Needs jq.
#
#   record.sh PROGRAM 7d40e9a
set -eu
program=$(realpath "$1") commit=$2 here=$(realpath "$(dirname "$0")") work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
export HOME=$work/home
mkdir want

awk 'BEGIN { print "a,b,y"; for (i = 0; i < 300; i++) print i * 37 % 101 "," i * 13 % 59 "," i * 37 % 101 - 2 * (i * 13 % 59) + i % 7 }' >rows.csv
cat >job.yaml <<'END'
name: rows
data: {train: rows.csv, target: y}
model: auto
epochs: 3
search: {method: random, trials: 4, seed: 1, halving: false, fields: {optimizer.adamw.lr: {from: 1e-4, to: 0.05, scale: log}}}
END

"$program" tune job.yaml --workers 1 --runs whole --study whole.json --out whole.yaml --json |
	jq '{best: (.best | {number, settings, result}), trials: [.trials[] | {number, settings, result}]}' >want/auto-search.json
"$program" train whole.yaml --workers 1 --runs none --out /dev/null --json | jq '{weights_sha256}' >want/auto-best.json
"$program" runs --runs whole --json | jq -s 'flatten | map(.job.weights_sha256) | unique' >want/auto-trials.json

"$program" tune job.yaml --workers 1 --runs runs --trials 2
python3 -m zipfile -c "$here/$commit.zip" rows.csv job.yaml job.study.json runs want
